"""The kubelet's gRPC services for device plugins and for monitoring agents."""

import logging
import os
import socket
from collections.abc import Awaitable, Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Protocol, runtime_checkable

from google.protobuf.message import DecodeError, Message

from minik8s.apimachinery import meta, v1
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import unixsocket
from minik8s.kubelet.cm.cpus.manager import CPUManager
from minik8s.kubelet.cm.devices.manager import DeviceManager
from minik8s.kubelet.cm.devices.proto import devices_pb2 as pb
from minik8s.kubelet.cm.dra.manager import DRAManager
from minik8s.kubelet.container import spec
from minik8s.kubelet.criapi import RuntimeService
from minik8s.kubelet.plugins.handler import PluginError, PluginInfo
from minik8s.kubelet.pods.podworkers import PodWorkers
from minik8s.net.grpc.calls import ServerStream, Unary
from minik8s.net.grpc.server import Server, ServerConnection
from minik8s.net.grpc.status import Code, RpcError

log = logging.getLogger(__name__)

type _Method = Callable[[bytes], Awaitable[Message]]


async def _serve(listener: socket.socket, service: str, methods: dict[str, _Method]) -> None:
    async def call(method: _Method, data: bytes, _: ServerStream) -> bytes:
        try:
            return (await method(data)).SerializeToString()
        except DecodeError as error:
            raise RpcError(Code.INVALID_ARGUMENT, str(error)) from None

    handlers = {f"/{service}/{name}": Unary(partial(call, method)) for name, method in methods.items()}
    server = Server(handlers, max_message=1 << 20)
    try:
        await unixsocket.accept(listener, lambda: ServerConnection(server))
    finally:
        await server.stop(0)


@runtime_checkable
class _ChangesOwners(Protocol):
    """A runtime whose containers may be root's although the kubelet is not, as with Docker."""

    async def chown_to_kubelet(self, file: Path) -> None: ...


@dataclass
class Registration:
    """Registers the plugins that have their sockets in ``folder``."""

    manager: DeviceManager
    folder: Path
    runtime: RuntimeService

    async def serve(self, listener: socket.socket) -> None:
        await _serve(listener, "v1beta1.Registration", {"Register": self._register})

    async def _register(self, data: bytes) -> Message:
        request = pb.RegisterRequest.FromString(data)
        endpoint = self.folder / request.endpoint.lstrip("/")
        info = PluginInfo("DevicePlugin", request.resource_name, str(endpoint), (request.version,))
        try:
            if self.folder not in endpoint.resolve().parents:
                raise PluginError(f'the endpoint "{request.endpoint}" is not a socket in {self.folder.name}')
            is_forbidden = endpoint.is_socket() and not os.access(endpoint, os.W_OK)
            # A pod could replace a subdirectory with a symlink, which the runtime would follow.
            if is_forbidden and endpoint.parent == self.folder and isinstance(self.runtime, _ChangesOwners):
                await self.runtime.chown_to_kubelet(endpoint)
            await self.manager.register_plugin(info)
        except (PluginError, RuntimeServiceError, OSError, ValueError) as error:
            log.warning("the device plugin of %s is not registered: %s", info.name, error)
            raise RpcError(Code.UNKNOWN, str(error)) from None
        return pb.Empty()


@dataclass
class PodResourcesLister:
    """Tells which devices, resource claims and exclusive CPUs each container has."""

    manager: DeviceManager
    workers: PodWorkers
    claims: DRAManager
    cpus: CPUManager | None

    async def serve(self, listener: socket.socket) -> None:
        await _serve(
            listener,
            "v1.PodResourcesLister",
            {"List": self._list, "Get": self._get, "GetAllocatableResources": self._allocatable},
        )

    async def _list(self, data: bytes) -> Message:
        return pb.ListPodResourcesResponse(pod_resources=map(self._pod, self.workers.active_pods()))

    async def _get(self, data: bytes) -> Message:
        request = pb.GetPodResourcesRequest.FromString(data)
        for pod in self.workers.active_pods():
            if meta.name(pod) == request.pod_name and meta.namespace(pod) == request.pod_namespace:
                return pb.GetPodResourcesResponse(pod_resources=self._pod(pod))
        raise RpcError(Code.UNKNOWN, f"pod {request.pod_name} in namespace {request.pod_namespace} not found")

    async def _allocatable(self, data: bytes) -> Message:
        response = pb.AllocatableResourcesResponse(cpu_ids=sorted(self.cpus.allocatable if self.cpus else ()))
        for name, endpoint in self.manager.endpoints.items():
            response.devices.extend(self._devices(name, endpoint.healthy))
        return response

    def _pod(self, pod: v1.Pod) -> pb.PodResources:
        lasting = (*filter(spec.is_sidecar, spec.init_containers(pod)), *spec.containers(pod))
        containers = [self._container(pod, container) for container in lasting]
        return pb.PodResources(name=meta.name(pod), namespace=meta.namespace(pod), containers=containers)

    def _container(self, pod: v1.Pod, container: v1.Container) -> pb.ContainerResources:
        cpus = self.cpus.exclusive(meta.uid(pod), container["name"]) if self.cpus else ()
        message = pb.ContainerResources(name=container["name"], cpu_ids=sorted(cpus))
        for name, resource in self.manager.resources.items():
            if allocation := resource.pods.get(meta.uid(pod), {}).get(container["name"]):
                message.devices.extend(self._devices(name, allocation.ids))
        for claim in self.claims.of_container(pod, container):
            entry = message.dynamic_resources.add(claim_name=claim.name, claim_namespace=claim.namespace)
            for driver, devices in claim.drivers.items():
                for device in devices:
                    entry.claim_resources.add(
                        cdi_devices=[pb.CDIDevice(name=name) for name in device.cdi],
                        driver_name=driver,
                        pool_name=device.pool,
                        device_name=device.name,
                        share_id=device.share or None,
                    )
        return message

    def _devices(self, name: str, ids: Iterable[str]) -> Iterator[pb.ContainerDevices]:
        """Yield an entry for each device and NUMA node, as upstream does."""
        for device in sorted(ids):
            nodes = self.manager.resources[name].devices.get(device, ())
            if not nodes:
                yield pb.ContainerDevices(resource_name=name, device_ids=[device])
            for node in nodes:
                topology = pb.TopologyInfo(nodes=[pb.NUMANode(id=node)])
                yield pb.ContainerDevices(resource_name=name, device_ids=[device], topology=topology)
