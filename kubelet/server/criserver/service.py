"""CRI's ``RuntimeService`` and ``ImageService`` over the native runtime. Other calls answer ``Unimplemented``.

The method ``list_containers`` serves the call ``ListContainers``, and takes a ``ListContainersRequest``.
"""

import asyncio
import socket
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

import orjson
from google.protobuf.message import DecodeError

from minik8s.componentbase.process import first_failure
from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.kubelet import criapi, unixsocket
from minik8s.kubelet.cri.native.runtime import NativeRuntime
from minik8s.kubelet.cri.remote.proto import cri_pb2 as pb
from minik8s.kubelet.kuberuntime.runtimeclass import HANDLERS
from minik8s.kubelet.server import streams
from minik8s.kubelet.server.criserver import messages
from minik8s.kubelet.server.criserver.streaming import StreamingServer
from minik8s.kubelet.streaming.remotecommand import StreamOptions
from minik8s.net.grpc.calls import ServerStream, Unary
from minik8s.net.grpc.server import Server, ServerConnection
from minik8s.net.grpc.status import Code, RpcError
from minik8s.util.host import du

_MAX_MESSAGE = 16 << 20  # as upstream's clients


async def run(listener: socket.socket, runtime: criapi.RuntimeService, images: criapi.ImageService) -> None:
    """Serve the connections of a listening Unix socket until cancelled."""
    assert isinstance(runtime, NativeRuntime)
    streaming = StreamingServer()
    methods = _methods(RuntimeService(runtime, streaming)) | _methods(ImageService(images, runtime.image_directory))
    server = Server(methods, max_message=_MAX_MESSAGE)
    try:
        await first_failure(streaming.run(), unixsocket.accept(listener, lambda: ServerConnection(server)))
    finally:
        await server.stop(0)


def _methods(service: object) -> dict[str, Unary]:
    """Return a service's public methods by their gRPC paths."""
    methods = {}
    for name in vars(type(service)):
        if not name.startswith("_"):
            call = name.title().replace("_", "")
            handler = partial(_call, getattr(service, name), getattr(pb, f"{call}Request"))
            methods[f"/runtime.v1.{type(service).__name__}/{call}"] = Unary(handler)
    return methods


async def _call(method: Callable[[Any], Awaitable[Any]], request_type: Any, data: bytes, _: ServerStream) -> bytes:
    """Run one call. It goes on if its client leaves, so that no container is left half started or half removed."""
    try:
        response = await asyncio.shield(method(request_type.FromString(data)))
    except DecodeError as error:
        raise RpcError(Code.INVALID_ARGUMENT, str(error)) from None
    except (criapi.NotFound, ImageNotFound) as error:
        raise RpcError(Code.NOT_FOUND, str(error)) from None
    except RuntimeServiceError as error:
        raise RpcError(Code.UNKNOWN, str(error)) from None
    except TimeoutError as error:
        raise RpcError(Code.DEADLINE_EXCEEDED, str(error)) from None
    return bytes(response.SerializeToString())


def _by_prefix[Listed: (criapi.PodSandbox, criapi.Container)](
    listed: Iterable[Listed], prefix: str, noun: str
) -> Listed:
    """Return the one entry whose id starts with ``prefix``. Raises NotFound, or RpcError if there are several."""
    found = [each for each in listed if prefix and each.id.startswith(prefix)]
    if len(found) > 1:
        raise RpcError(Code.INVALID_ARGUMENT, f"{len(found)} ids start with {prefix!r}: give more of the {noun}'s id")
    if not found:
        raise criapi.NotFound(f"{noun} {prefix!r} not found")
    return found[0]


def _matches(listed: criapi.PodSandbox | criapi.Container, prefix: str, labels: Mapping[str, str]) -> bool:
    return listed.id.startswith(prefix) and all(listed.labels.get(key) == value for key, value in labels.items())


def _info(**fields: object) -> dict[str, str]:
    """Return the ``info`` of a verbose status."""
    return {"info": orjson.dumps(fields).decode()}


def _stream_options(request: pb.ExecRequest | pb.AttachRequest) -> StreamOptions:
    if not (request.stdin or request.stdout or request.stderr):
        raise RpcError(Code.INVALID_ARGUMENT, "one of stdin, stdout, or stderr must be set")
    if request.tty and request.stderr:
        raise RpcError(Code.INVALID_ARGUMENT, "tty and stderr cannot both be true")
    return StreamOptions(request.stdin, request.stdout, request.stderr, request.tty)


async def _disk_usage(folders: Collection[Path]) -> dict[Path, pb.FilesystemUsage]:
    sizes = await du.used(folders)
    inodes = await du.used(folders, inodes=True)
    return {
        folder: pb.FilesystemUsage(
            timestamp=time.time_ns(),
            fs_id=pb.FilesystemIdentifier(mountpoint=str(folder)),
            used_bytes=pb.UInt64Value(value=sizes.get(folder, 0)),
            inodes_used=pb.UInt64Value(value=inodes.get(folder, 0)),
        )
        for folder in folders
    }


class RuntimeService:
    """``runtime.v1.RuntimeService``. As with containerd, an id may be shortened while it stays unique."""

    def __init__(self, runtime: NativeRuntime, streaming: StreamingServer) -> None:
        self._runtime = runtime
        self._streaming = streaming

    async def _sandbox(self, prefix: str) -> str:
        return _by_prefix(await self._runtime.list_pod_sandbox(), prefix, "sandbox").id

    async def _container(self, prefix: str) -> str:
        return _by_prefix(await self._runtime.list_containers(), prefix, "container").id

    # The runtime itself

    async def version(self, request: pb.VersionRequest) -> pb.VersionResponse:
        name, version = await self._runtime.version()
        return pb.VersionResponse(version="0.1.0", runtime_name=name, runtime_version=version, runtime_api_version="v1")

    async def status(self, request: pb.StatusRequest) -> pb.StatusResponse:
        conditions = [
            pb.RuntimeCondition(type=name, status=holds, message=message)
            for name, (holds, message) in (await self._runtime.status()).items()
        ]
        # No user namespaces: in CRI the caller chooses their ids.
        supported = await self._runtime.features()
        features = pb.RuntimeHandlerFeatures(recursive_read_only_mounts=supported.recursive_read_only_mounts)
        return pb.StatusResponse(
            status=pb.RuntimeStatus(conditions=conditions),
            runtime_handlers=[pb.RuntimeHandler(features=features)],
            features=pb.RuntimeFeatures(supplemental_groups_policy=True),
        )

    async def runtime_config(self, request: pb.RuntimeConfigRequest) -> pb.RuntimeConfigResponse:
        return pb.RuntimeConfigResponse(linux=pb.LinuxRuntimeConfiguration(cgroup_driver=pb.CGROUPFS))

    # Sandboxes

    async def run_pod_sandbox(self, request: pb.RunPodSandboxRequest) -> pb.RunPodSandboxResponse:
        if request.runtime_handler not in HANDLERS:
            raise RpcError(Code.INVALID_ARGUMENT, f"no runtime for {request.runtime_handler!r} is configured")
        config = messages.sandbox_config(request.config)
        return pb.RunPodSandboxResponse(pod_sandbox_id=await self._runtime.run_pod_sandbox(config))

    async def stop_pod_sandbox(self, request: pb.StopPodSandboxRequest) -> pb.StopPodSandboxResponse:
        with suppress(criapi.NotFound):
            await self._runtime.stop_pod_sandbox(await self._sandbox(request.pod_sandbox_id))
        return pb.StopPodSandboxResponse()

    async def remove_pod_sandbox(self, request: pb.RemovePodSandboxRequest) -> pb.RemovePodSandboxResponse:
        with suppress(criapi.NotFound):
            await self._runtime.remove_pod_sandbox(await self._sandbox(request.pod_sandbox_id))
        return pb.RemovePodSandboxResponse()

    async def pod_sandbox_status(self, request: pb.PodSandboxStatusRequest) -> pb.PodSandboxStatusResponse:
        status = await self._runtime.pod_sandbox_status(await self._sandbox(request.pod_sandbox_id))
        record = self._runtime.sandbox_record(status.id)
        pid = record.pid if status.state is criapi.SandboxState.READY else 0
        return pb.PodSandboxStatusResponse(
            status=messages.sandbox_status(status, record.config),
            info=_info(pid=pid, runtimeType="native", config=asdict(record.config)) if request.verbose else None,
        )

    async def list_pod_sandbox(self, request: pb.ListPodSandboxRequest) -> pb.ListPodSandboxResponse:
        wanted = request.filter
        listed = await self._runtime.list_pod_sandbox()
        items = [messages.sandbox(each) for each in listed if _matches(each, wanted.id, wanted.label_selector)]
        if wanted.HasField("state"):
            items = [item for item in items if item.state == wanted.state.state]
        return pb.ListPodSandboxResponse(items=items)

    # Containers

    async def create_container(self, request: pb.CreateContainerRequest) -> pb.CreateContainerResponse:
        sandbox = self._runtime.sandbox_record(await self._sandbox(request.pod_sandbox_id))
        config = messages.container_config(request.config)
        if config.security.privileged and not sandbox.config.privileged:
            raise RpcError(Code.INVALID_ARGUMENT, "no privileged container allowed in sandbox")
        container_id = await self._runtime.create_container(sandbox.id, config, sandbox.config)
        return pb.CreateContainerResponse(container_id=container_id)

    async def start_container(self, request: pb.StartContainerRequest) -> pb.StartContainerResponse:
        await self._runtime.start_container(await self._container(request.container_id))
        return pb.StartContainerResponse()

    async def stop_container(self, request: pb.StopContainerRequest) -> pb.StopContainerResponse:
        with suppress(criapi.NotFound):
            await self._runtime.stop_container(await self._container(request.container_id), request.timeout)
        return pb.StopContainerResponse()

    async def remove_container(self, request: pb.RemoveContainerRequest) -> pb.RemoveContainerResponse:
        with suppress(criapi.NotFound):
            await self._runtime.remove_container(await self._container(request.container_id))
        return pb.RemoveContainerResponse()

    async def _select(self, wanted: pb.ContainerFilter | pb.ContainerStatsFilter) -> list[criapi.Container]:
        return [
            each
            for each in await self._runtime.list_containers()
            if _matches(each, wanted.id, wanted.label_selector)
            and each.pod_sandbox_id.startswith(wanted.pod_sandbox_id)
        ]

    async def list_containers(self, request: pb.ListContainersRequest) -> pb.ListContainersResponse:
        items = [messages.container(each) for each in await self._select(request.filter)]
        if request.filter.HasField("state"):
            items = [item for item in items if item.state == request.filter.state.state]
        return pb.ListContainersResponse(containers=items)

    async def container_status(self, request: pb.ContainerStatusRequest) -> pb.ContainerStatusResponse:
        status = await self._runtime.container_status(await self._container(request.container_id))
        config = self._runtime.container_record(status.id).config
        pid = await self._runtime.container_pid(status.id)
        info = _info(sandboxID=status.pod_sandbox_id, pid=pid, runtimeType="native", config=asdict(config))
        return pb.ContainerStatusResponse(
            status=messages.container_status(status, config), info=info if request.verbose else None
        )

    async def update_container_resources(
        self, request: pb.UpdateContainerResourcesRequest
    ) -> pb.UpdateContainerResourcesResponse:
        container_id = await self._container(request.container_id)
        await self._runtime.update_container_resources(container_id, messages.resources(request.linux))
        return pb.UpdateContainerResourcesResponse()

    async def reopen_container_log(self, request: pb.ReopenContainerLogRequest) -> pb.ReopenContainerLogResponse:
        await self._runtime.reopen_container_log(await self._container(request.container_id))
        return pb.ReopenContainerLogResponse()

    # Usage

    async def _stats(self, wanted: pb.ContainerStatsFilter) -> list[pb.ContainerStats]:
        selected = {each.id: each for each in await self._select(wanted)}
        usages = [usage for usage in await self._runtime.list_container_stats() if usage.id in selected]
        layers = await _disk_usage([Path(usage.writable_layer) for usage in usages])
        return [messages.stats(usage, selected[usage.id], layers[Path(usage.writable_layer)]) for usage in usages]

    async def container_stats(self, request: pb.ContainerStatsRequest) -> pb.ContainerStatsResponse:
        container_id = await self._container(request.container_id)
        found = await self._stats(pb.ContainerStatsFilter(id=container_id))
        if not found:
            raise RpcError(Code.FAILED_PRECONDITION, f"container {container_id[:12]} is not running")
        return pb.ContainerStatsResponse(stats=found[0])

    async def list_container_stats(self, request: pb.ListContainerStatsRequest) -> pb.ListContainerStatsResponse:
        return pb.ListContainerStatsResponse(stats=await self._stats(request.filter))

    # Inside containers

    async def exec_sync(self, request: pb.ExecSyncRequest) -> pb.ExecSyncResponse:
        container_id = await self._container(request.container_id)
        stdout, stderr, code = await self._runtime.exec_sync(container_id, _command(request), request.timeout)
        return pb.ExecSyncResponse(stdout=stdout, stderr=stderr, exit_code=code)

    async def exec(self, request: pb.ExecRequest) -> pb.ExecResponse:
        container_id = await self._container(request.container_id)
        command = _command(request)

        async def open_session(options: StreamOptions) -> criapi.ExecSession:
            return await self._runtime.exec(container_id, command, stdin=options.stdin, tty=options.tty)

        handler = partial(streams.serve_session, options=_stream_options(request), open_session=open_session)
        return pb.ExecResponse(url=self._streaming.url("exec", handler))

    async def attach(self, request: pb.AttachRequest) -> pb.AttachResponse:
        container_id = await self._container(request.container_id)

        async def open_session(options: StreamOptions) -> criapi.ExecSession:
            return await self._runtime.attach(container_id, stdin=options.stdin, tty=options.tty)

        options = _stream_options(request)
        handler = partial(streams.serve_session, options=options, open_session=open_session, exit_code=False)
        return pb.AttachResponse(url=self._streaming.url("attach", handler))

    async def port_forward(self, request: pb.PortForwardRequest) -> pb.PortForwardResponse:
        connect = partial(self._runtime.port_forward, await self._sandbox(request.pod_sandbox_id))
        handler = partial(streams.serve_ports, connect=connect)
        return pb.PortForwardResponse(url=self._streaming.url("portforward", handler))


def _command(request: pb.ExecRequest | pb.ExecSyncRequest) -> list[str]:
    if not request.cmd:
        raise RpcError(Code.INVALID_ARGUMENT, "cmd must not be empty")
    return list(request.cmd)


class ImageService:
    """``runtime.v1.ImageService``. ``directory`` is the image store's."""

    def __init__(self, images: criapi.ImageService, directory: Path) -> None:
        self._images = images
        self._directory = directory

    async def list_images(self, request: pb.ListImagesRequest) -> pb.ListImagesResponse:
        name = request.filter.image.image
        found = [await self._images.image_status(name)] if name else await self._images.list_images()
        return pb.ListImagesResponse(images=[messages.image(image) for image in found if image])

    async def image_status(self, request: pb.ImageStatusRequest) -> pb.ImageStatusResponse:
        image = await self._images.image_status(request.image.image)
        return pb.ImageStatusResponse(image=messages.image(image) if image else None)

    async def pull_image(self, request: pb.PullImageRequest) -> pb.PullImageResponse:
        image_ref = await self._images.pull_image(request.image.image, messages.login(request.auth))
        return pb.PullImageResponse(image_ref=image_ref)

    async def remove_image(self, request: pb.RemoveImageRequest) -> pb.RemoveImageResponse:
        await self._images.remove_image(request.image.image)
        return pb.RemoveImageResponse()

    async def image_fs_info(self, request: pb.ImageFsInfoRequest) -> pb.ImageFsInfoResponse:
        return pb.ImageFsInfoResponse(image_filesystems=(await _disk_usage([self._directory])).values())
