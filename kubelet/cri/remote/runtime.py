"""Implements the runtime service over CRI gRPC. All persistent state is in the runtime's labels."""

import asyncio
import contextlib
import logging
import math
import os
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.kubelet import criapi, sysctls
from minik8s.kubelet.cri import apparmor, cdi, hostprograms, keyrings
from minik8s.kubelet.cri.events import EventHub
from minik8s.kubelet.cri.native.cgroups import POD_LIMITS, Cgroups, detect, detect_delegated
from minik8s.kubelet.cri.pins import Pins
from minik8s.kubelet.cri.portforward import connect
from minik8s.kubelet.cri.remote import crio, messages, verbose
from minik8s.kubelet.cri.remote.connection import Connection, Deadline, Unimplemented
from minik8s.kubelet.cri.remote.events import Seen, watch
from minik8s.kubelet.cri.remote.images import PAUSE, RemoteImages
from minik8s.kubelet.cri.remote.logs import LogRotation
from minik8s.kubelet.cri.remote.network import RemoteNetwork
from minik8s.kubelet.cri.remote.proto import cri_pb2 as pb
from minik8s.kubelet.cri.remote.streaming import StreamingSession, stream
from minik8s.kubelet.cri.shim import paths
from minik8s.kubelet.criapi import ContainerState, NamespaceMode, NotFound
from minik8s.util import wait
from minik8s.util.linux import cgroups, syscalls
from minik8s.util.linux.privileges import has_root, other_users

logger = logging.getLogger(__name__)

_REQUEST_TIMEOUT = 120.0  # seconds, added to a call's own timeout


class RemoteRuntime:
    """The :class:`kubelet.criapi.RuntimeService` of a remote CRI runtime.

    ``node`` labels its containers and names its cgroups.
    """

    def __init__(
        self,
        connection: Connection,
        images: RemoteImages,
        state_dir: Path,
        *,
        node: str,
        pod_cidr: str,
        log_limits: criapi.LogLimits | None = None,
        hide: tuple[str, ...] = (),
    ) -> None:
        self._connection = connection
        self._images = images
        self._pod_cidr = pod_cidr
        self._state_dir = state_dir
        self._node = node
        self._network = RemoteNetwork(self._state_dir, self._ready_sandbox_ids)
        self._uses_our_plugin = False  # whether the runtime uses our CNI plugin
        self._supports_cdi = False
        self._moves_sandboxes = False  # whether sandboxes are moved out of other plugins' networks
        self._node_labels = {messages.NODE: self._node}
        self._cgroups = Cgroups(detect_delegated() if other_users() else detect(), self._node)
        # Where the node's cgroups are, as the runtime names it: without root, below the unit that systemd delegates.
        unit = self._cgroups.hierarchies.mounts.get("", "").removeprefix(cgroups.mounted().mounts.get("", ""))
        self._cgroup_root = f"{unit}/{self._cgroups.root}"
        self._systemd = False
        self._version = ("", "")
        self._lowest_oom_score: int | None = None
        self._features = criapi.RuntimeFeatures()
        self._hide = hide
        self._pins = Pins(connection.endpoint)
        self._events = EventHub()
        self._logs = LogRotation(connection, self._node, log_limits or criapi.LogLimits())
        self._tasks: list[asyncio.Task[None]] = []

    # The runtime itself

    @property
    def _is_crio(self) -> bool:
        return self._version[0] == crio.NAME

    async def start(self) -> None:
        """Connect, detect the runtime's network plugin, features and cgroup driver, and start the background tasks."""
        self._connection.open()
        self._state_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
        response = await self._connection.call(pb.VersionRequest(version="v1"))
        self._version = (response.runtime_name, response.runtime_version)
        status = await self._connection.call(pb.StatusRequest(verbose=True))
        self._uses_our_plugin = verbose.uses_our_cni_plugin(status.info)
        try:
            runtime_namespace = await asyncio.to_thread(self._connection.network_namespace)
            self._moves_sandboxes = not self._uses_our_plugin and _is_other_network_namespace(runtime_namespace)
            self._lowest_oom_score = await asyncio.to_thread(self._connection.lowest_oom_score)
        except (ConnectionError, FileNotFoundError, ProcessLookupError) as error:
            raise RuntimeServiceError(f"the container runtime has just exited: {error}") from error
        if self._lowest_oom_score is not None:
            logger.info("the runtime lacks CAP_SYS_RESOURCE: no oom_score_adj is below %d", self._lowest_oom_score)
        self._supports_cdi = _supports_cdi(*self._version, verbose.config(status.info))
        default = next((h.features for h in status.runtime_handlers if not h.name), pb.RuntimeHandlerFeatures())
        self._features = criapi.RuntimeFeatures(
            recursive_read_only_mounts=default.recursive_read_only_mounts,
            supplemental_groups_policy=status.features.supplemental_groups_policy,
            unenforced_limits=self._cgroups.unenforced_limits() if other_users() else (),
        )
        if self._uses_our_plugin or verbose.names_image(status.info, PAUSE):
            await self._images.ensure_pause()
        try:
            driver = (await self._connection.call(pb.RuntimeConfigRequest())).linux.cgroup_driver
            self._systemd = driver == pb.SYSTEMD
        except Unimplemented:
            self._systemd = messages.uses_systemd_cgroups(verbose.config(status.info))
        unenforced = POD_LIMITS if self._systemd else self._cgroups.unenforced_pod_limits()
        self._features = replace(self._features, unenforced_pod_limits=unenforced)
        if self._pod_cidr:
            await self.update_runtime_config(self._pod_cidr)
        await self._network.start()
        self._start_task(watch(self._connection, self._list_states, self._events), "runtime events")
        name, version = self._version
        if name == "containerd" and messages.release(version) == (1, 7):
            # It sends each event to only one of its subscribers, which may be another node.
            self._start_task(watch(self._connection, self._list_states, self._events, stream=False), "relist")
        self._start_task(self._logs.run(), "log rotation")

    def _start_task(self, work: Coroutine[Any, Any, None], name: str) -> None:
        self._tasks.append(asyncio.create_task(work, name=name))

    async def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self._pins.close()
        self._network.close()
        self._events.close()
        await self._connection.close()

    async def version(self) -> tuple[str, str]:
        return self._version

    async def features(self) -> criapi.RuntimeFeatures:
        return self._features

    async def status(self) -> dict[str, tuple[bool, str]]:
        try:
            response = await self._connection.call(pb.StatusRequest())
        except RuntimeServiceError as error:
            return {"RuntimeReady": (False, str(error)), "NetworkReady": (False, str(error))}
        conditions = {c.type: (c.status, "" if c.status else c.message or c.reason) for c in response.status.conditions}
        if (self._uses_our_plugin or self._moves_sandboxes) and not self._network.pod_cidr:
            conditions["NetworkReady"] = (False, "the node has no podCIDR yet")
        return conditions

    async def update_runtime_config(self, pod_cidr: str) -> None:
        self._network.pod_cidr = pod_cidr
        if self._moves_sandboxes:
            await self._network.joined()  # it knows the addresses of pods that an earlier kubelet has started
        network = pb.NetworkConfig(pod_cidr=pod_cidr)
        await self._connection.call(
            pb.UpdateRuntimeConfigRequest(runtime_config=pb.RuntimeConfig(network_config=network))
        )

    def events(self) -> AsyncIterator[criapi.ContainerEvent]:
        return self._events.subscribe()

    async def _list_states(self) -> Seen:
        sandboxes, containers = await asyncio.gather(self.list_pod_sandbox(), self.list_containers())
        states = {s.id: (s.id, s.state.value) for s in sandboxes}
        return states | {c.id: (c.pod_sandbox_id, c.state.value) for c in containers}

    async def _ready_sandbox_ids(self) -> set[str]:
        return {s.id for s in await self.list_pod_sandbox() if s.state is criapi.SandboxState.READY}

    # Sandboxes

    async def run_pod_sandbox(self, config: criapi.PodSandboxConfig) -> str:
        """Create the pod's cgroup and sandbox, and move it to our pod network if other plugins have attached it."""
        if not config.host_users:
            raise RuntimeServiceError(criapi.NO_USER_NAMESPACES)
        private_namespaces = [
            kind for kind, mode in (("net", config.network), ("ipc", config.ipc)) if mode is not NamespaceMode.NODE
        ]
        try:
            sysctls.namespaced_paths(config.sysctls, private_namespaces)
        except ValueError as error:
            raise RuntimeServiceError(str(error)) from error
        if config.log_directory:
            os.makedirs(config.log_directory, mode=0o755, exist_ok=True)
        move_network = self._moves_sandboxes and config.network is not NamespaceMode.NODE
        runtime_config = replace(config, port_mappings=[]) if move_network else config
        request = pb.RunPodSandboxRequest(config=self._sandbox_config(runtime_config))
        if (config.pids_limit or config.cpu_shares) and self._cgroups.available and not self._systemd:
            self._cgroups.create_for_pod(self._cgroup(config.metadata.uid), config)
        try:
            sandbox_id = await self._run_sandbox(request)
        except BaseException:
            await self._remove_cgroup(config.metadata.uid)
            raise
        if move_network:
            try:
                async with self.sandbox_network(sandbox_id) as namespace:
                    await self._network.take(sandbox_id, namespace, config.port_mappings)
            except BaseException:
                await self.remove_pod_sandbox(sandbox_id)
                raise
        self._events.publish(sandbox_id, sandbox_id, "CONTAINER_STARTED_EVENT")
        return sandbox_id

    async def _run_sandbox(self, request: Any) -> str:
        try:
            response = await self._connection.call(request)
        except RuntimeServiceError as error:
            if PAUSE not in str(error):
                raise
            await self._images.ensure_pause()  # the runtime is configured for our pause image and lacks it
            response = await self._connection.call(request)
        return str(response.pod_sandbox_id)

    @contextlib.asynccontextmanager
    async def sandbox_network(self, pod_sandbox_id: str) -> AsyncIterator[str]:
        """Provide a path of a running sandbox's network namespace."""
        response = await self._connection.call(pb.PodSandboxStatusRequest(pod_sandbox_id=pod_sandbox_id, verbose=True))
        if response.status.state != pb.SANDBOX_READY:
            raise RuntimeServiceError(f"sandbox {pod_sandbox_id[:12]} is not running")
        if pid := verbose.pid(response.info):
            yield f"/proc/{pid}/ns/net"
            return
        runtime = await asyncio.to_thread(self._connection.process_directory)
        if not runtime:
            raise RuntimeServiceError("the container runtime's process is not visible, nor the sandbox's network")
        if response.status.linux.namespaces.options.network == pb.NODE:
            yield f"{runtime}/ns/net"
            return
        pinned = verbose.pinned_network_namespace(response.info)
        try:
            descriptor = paths.inside(f"{runtime}/root", pinned)  # the kubelet may have other mounts
        except OSError as error:
            raise RuntimeServiceError(f"cannot open the sandbox's network at {pinned}: {error.strerror}") from None
        try:
            yield paths.by_descriptor(descriptor)
        finally:
            os.close(descriptor)

    def _sandbox_config(self, config: criapi.PodSandboxConfig) -> Any:
        # A slice of our own would stay active after the last pod.
        parent = "system.slice" if self._systemd else f"{self._cgroup_root}/{self._cgroup(config.metadata.uid)}"
        return messages.sandbox_config(config, self._node, parent, self._network.socket)

    @staticmethod
    def _cgroup(uid: str) -> str:
        if "/" in uid or uid in (".", ".."):
            raise RuntimeServiceError(f"{uid!r} is not a valid uid")
        return f"pod{uid}"

    async def stop_pod_sandbox(self, pod_sandbox_id: str) -> None:
        if self._moves_sandboxes:
            await self._network.leave(pod_sandbox_id)
        if self._is_crio:
            await self._connection.kill_containers(pod_sandbox_id=pod_sandbox_id)
        await self._call_ignoring_not_found(pb.StopPodSandboxRequest(pod_sandbox_id=pod_sandbox_id))
        self._events.publish(pod_sandbox_id, pod_sandbox_id, "CONTAINER_STOPPED_EVENT")

    async def remove_pod_sandbox(self, pod_sandbox_id: str) -> None:
        try:
            uid = (await self.pod_sandbox_status(pod_sandbox_id)).metadata.uid
        except NotFound:
            return
        await self.stop_pod_sandbox(pod_sandbox_id)
        await self._call_ignoring_not_found(pb.RemovePodSandboxRequest(pod_sandbox_id=pod_sandbox_id))
        await self._remove_cgroup(uid)
        self._events.publish(pod_sandbox_id, pod_sandbox_id, "CONTAINER_DELETED_EVENT")

    async def _remove_cgroup(self, uid: str) -> None:
        """Remove a pod's cgroup once its last sandbox is gone; runtimes remove only container cgroups."""
        if not any(sandbox.metadata.uid == uid for sandbox in await self.list_pod_sandbox()):
            with contextlib.suppress(OSError):  # a process may take a moment to end; purge finds what is left
                self._cgroups.remove(self._cgroup(uid))

    async def _call_ignoring_not_found(self, request: Any, seconds: float = 0.0) -> None:
        """Send a stop or remove request, treating NotFound as success."""
        with contextlib.suppress(NotFound):
            await self._connection.call(request, seconds + _REQUEST_TIMEOUT)

    async def pod_sandbox_status(self, pod_sandbox_id: str) -> criapi.PodSandboxStatus:
        response = await self._connection.call(pb.PodSandboxStatusRequest(pod_sandbox_id=pod_sandbox_id))
        self._check_owner(response.status)
        status = messages.sandbox_status(response.status)
        if self._moves_sandboxes:
            status.ips = self._network.addresses_of(pod_sandbox_id)
        return status

    def _check_owner(self, status: Any) -> None:
        """Raise :class:`NotFound` for another node's object, because a kubelet kills pods that it does not know."""
        if status.labels.get(messages.NODE) != self._node:
            raise NotFound(f"{status.id} is not of this node")

    async def list_pod_sandbox(self) -> list[criapi.PodSandbox]:
        response = await self._connection.call(
            pb.ListPodSandboxRequest(filter=pb.PodSandboxFilter(label_selector=self._node_labels))
        )
        return [messages.sandbox(item) for item in response.items]

    # Containers

    async def create_container(
        self, pod_sandbox_id: str, config: criapi.ContainerConfig, sandbox_config: criapi.PodSandboxConfig
    ) -> str:
        """Create a container with its CDI devices, pinned subPaths and any host programs that its image needs."""
        image = await self._images.image_status(config.image)
        if image is None:
            raise ImageNotFound(f"image {config.image} is not on this node")
        if apparmor.names_profile(config.security) and (other_users() or not apparmor.is_enabled()):
            raise apparmor.refusal(config.security, "AppArmor is not enabled for the runtime")  # CRI-O would go on
        if config.security.strict_groups and not self._features.supplemental_groups_policy:
            raise RuntimeServiceError(f"{' '.join(self._version)} does not know supplementalGroupsPolicy: Strict")
        if any(mount.image for mount in config.mounts) and not messages.supports_image_volumes(*self._version):
            raise RuntimeServiceError(f"{' '.join(self._version)} does not know image volumes")
        if config.log_path:
            log = os.path.join(sandbox_config.log_directory, config.log_path)
            os.makedirs(os.path.dirname(log), mode=0o755, exist_ok=True)
        if config.cdi_devices and not self._supports_cdi:
            config = cdi.inject(config)
        config = keyrings.as_localhost(config, self._state_dir)
        if config.devices and not has_root():
            config = bind_renamed_devices(config)
        own_paths = await self._images.own_program_paths(image)
        program_mounts = []
        if own_paths is not None:
            recursive = self._features.recursive_read_only_mounts
            excluded = [*own_paths, *self._hide]
            program_mounts = await hostprograms.mounts(config.mounts, excluded, self._state_dir, recursive=recursive)

        async def create(mounts: list[criapi.Mount]) -> str:
            final_config = replace(config, mounts=[*program_mounts, *mounts])
            request = pb.CreateContainerRequest(
                pod_sandbox_id=pod_sandbox_id,
                config=messages.container_config(final_config, pod_sandbox_id, sandbox_config, self._node, image),
                sandbox_config=self._sandbox_config(sandbox_config),
            )
            resources = request.config.linux.resources
            self._kill_as_group(resources)
            if self._lowest_oom_score is not None:  # runc would not start the container
                resources.oom_score_adj = max(resources.oom_score_adj, self._lowest_oom_score)
            return (await self._connection.call(request)).container_id

        container_id = await self._pins.around(create, config.mounts)
        self._events.publish(pod_sandbox_id, container_id, "CONTAINER_CREATED_EVENT")
        return container_id

    def _kill_as_group(self, resources: Any) -> None:
        """Set ``memory.oom.group`` in the CRI message ``resources`` on cgroup v2, so that an OOM kill terminates all of
        the container's processes, as upstream's kubelet does.
        """
        with contextlib.suppress(FileNotFoundError):  # cgroup v1
            if "memory" in Path("/sys/fs/cgroup/cgroup.controllers").read_text().split():
                resources.unified["memory.oom.group"] = "1"

    async def start_container(self, container_id: str) -> None:
        try:
            await self._connection.call(pb.StartContainerRequest(container_id=container_id))
        finally:
            await self._pins.release(container_id)
        await self._publish_event(container_id, "CONTAINER_STARTED_EVENT")

    async def _publish_event(self, container_id: str, kind: str) -> None:
        self._events.publish((await self.container_status(container_id)).pod_sandbox_id, container_id, kind)

    async def stop_container(self, container_id: str, timeout: float) -> None:
        try:
            if timeout > 0 and await self._send_custom_stop_signal(container_id, timeout):
                timeout = 0
            await self._call_ignoring_not_found(
                pb.StopContainerRequest(container_id=container_id, timeout=math.ceil(timeout)), timeout
            )
            await self._publish_event(container_id, "CONTAINER_STOPPED_EVENT")
        except NotFound:
            pass

    async def _send_custom_stop_signal(self, container_id: str, seconds: float) -> bool:
        """If a running container has a custom stop signal, send it, wait up to ``seconds`` for the exit and return
        True. Otherwise return False.

        The kubelet sends this signal itself because runtimes know only the image's stop signal.
        """
        response = await self._connection.call(pb.ContainerStatusRequest(container_id=container_id, verbose=True))
        name = response.status.annotations.get(messages.STOP_SIGNAL)
        if not name or response.status.state != pb.CONTAINER_RUNNING:
            return False
        pid = verbose.pid(response.info)
        if not pid:
            logger.warning("cannot send %s to container %s: the runtime shows no process", name, container_id[:12])
            return False
        process = syscalls.pidfd_open(pid)
        try:
            syscalls.pidfd_send_signal(process, signal.Signals[name])
            ended = asyncio.Event()
            asyncio.get_running_loop().add_reader(process, ended.set)
            try:
                await wait.for_event(ended, seconds)
            finally:
                asyncio.get_running_loop().remove_reader(process)
        finally:
            os.close(process)
        return True

    async def remove_container(self, container_id: str) -> None:
        if self._is_crio:
            await self._connection.kill_containers(id=container_id)
        await self._call_ignoring_not_found(pb.RemoveContainerRequest(container_id=container_id))
        await self._pins.release(container_id)

    async def list_containers(self) -> list[criapi.Container]:
        response = await self._connection.call(
            pb.ListContainersRequest(filter=pb.ContainerFilter(label_selector=self._node_labels))
        )
        return [messages.container(item) for item in response.containers]

    async def container_status(self, container_id: str) -> criapi.ContainerStatus:
        response = await self._connection.call(pb.ContainerStatusRequest(container_id=container_id))
        self._check_owner(response.status)
        return messages.container_status(response.status)

    async def update_container_resources(self, container_id: str, resources: criapi.LinuxResources) -> None:
        request = pb.UpdateContainerResourcesRequest(container_id=container_id, linux=messages.resources(resources))
        await self._connection.call(request)

    # Inside containers

    async def exec_sync(self, container_id: str, command: list[str], timeout: float) -> tuple[bytes, bytes, int]:
        request = pb.ExecSyncRequest(container_id=container_id, cmd=command, timeout=math.ceil(timeout))
        try:
            response = await self._connection.call(request, timeout + _REQUEST_TIMEOUT if timeout else None)
        except Deadline:
            raise TimeoutError(f"command {command!r} timed out after {timeout:g} s") from None
        return response.stdout, response.stderr, response.exit_code

    async def exec(self, container_id: str, command: list[str], *, stdin: bool, tty: bool) -> StreamingSession:
        request = pb.ExecRequest(
            container_id=container_id, cmd=command, tty=tty, stdin=stdin, stdout=True, stderr=not tty
        )
        return await self._stream(request, stdin=stdin, tty=tty)

    async def attach(self, container_id: str, *, stdin: bool, tty: bool) -> StreamingSession:
        async def ended() -> int:
            while (status := await self.container_status(container_id)).state is ContainerState.RUNNING:
                await asyncio.sleep(0.05)  # its output has ended already, so this is rare and short
            return status.exit_code

        request = pb.AttachRequest(container_id=container_id, stdin=stdin, tty=tty, stdout=True, stderr=not tty)
        return await self._stream(request, stdin=stdin, tty=tty, ended=ended)

    async def _stream(
        self, request: Any, *, stdin: bool, tty: bool, ended: Callable[[], Awaitable[int]] | None = None
    ) -> StreamingSession:
        url = (await self._connection.call(request)).url
        names = ["stdout", *(["stdin"] if stdin else []), "resize" if tty else "stderr"]
        return await stream(self._connection, url, names, ended)

    async def port_forward(self, pod_sandbox_id: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        async with self.sandbox_network(pod_sandbox_id) as namespace:
            return await connect(port, namespace=namespace)

    async def container_pid(self, container_id: str) -> int:
        """Return the pid of a container's main process; 0 if it is not running."""
        response = await self._connection.call(pb.ContainerStatusRequest(container_id=container_id, verbose=True))
        running = response.status.state == pb.CONTAINER_RUNNING
        return verbose.pid(response.info) if running else 0

    async def writable_layer_usage(self, container_id: str, *, inodes: bool = False) -> int:
        """Return the bytes or inodes in a container's writable layer, as of the runtime's last measurement."""
        request = pb.ListContainerStatsRequest(filter=pb.ContainerStatsFilter(id=container_id))
        layers = [stats.writable_layer for stats in (await self._connection.call(request)).stats]
        return sum(layer.inodes_used.value if inodes else layer.used_bytes.value for layer in layers)

    async def list_container_stats(self) -> list[criapi.ContainerStats]:
        request = pb.ListContainerStatsRequest(filter=pb.ContainerStatsFilter(label_selector=self._node_labels))
        return [messages.stats(stats) for stats in (await self._connection.call(request)).stats]


def _is_other_network_namespace(path: str) -> bool:
    return bool(path) and not os.path.samefile(path, "/proc/thread-self/ns/net")


def _supports_cdi(name: str, version: str, settings: Mapping[str, Any]) -> bool:
    """Return whether the runtime resolves CDI devices: CRI-O always, containerd 1.7 if enabled, 2.0 by default."""
    if name != "containerd":
        return name == "cri-o"
    newer = messages.release(version) >= (2, 0)
    return bool(settings.get("enableCDI", newer))


def bind_renamed_devices(config: criapi.ContainerConfig) -> criapi.ContainerConfig:
    """Turn renamed devices into mounts: without root, runc looks for a device's container path on the host."""
    renamed = [device for device in config.devices if device.container_path != device.host_path]
    mounts = [*config.mounts, *(criapi.Mount(device.container_path, device.host_path) for device in renamed)]
    return replace(config, mounts=mounts, devices=[device for device in config.devices if device not in renamed])
