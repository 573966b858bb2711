"""Implements the CRI runtime service on a Docker engine. All persistent state is in the containers' labels."""

import asyncio
import contextlib
import logging
import os
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import orjson

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import containerized, criapi
from minik8s.kubelet.cri import apparmor, cdi, hostprograms, keyrings
from minik8s.kubelet.cri.docker import objects, sessions
from minik8s.kubelet.cri.docker.containers import Containers
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.docker.groups import ImageGroups
from minik8s.kubelet.cri.docker.images import DockerImages
from minik8s.kubelet.cri.docker.pauseimages import PauseImages
from minik8s.kubelet.cri.docker.podcgroups import PodCgroups
from minik8s.kubelet.cri.docker.sandboxes import Sandboxes
from minik8s.kubelet.cri.docker.sessions import DockerSession
from minik8s.kubelet.cri.docker.watcher import Watcher
from minik8s.kubelet.cri.events import EventHub
from minik8s.kubelet.cri.execsync import finish
from minik8s.kubelet.cri.pins import Pins
from minik8s.kubelet.cri.portforward import connect
from minik8s.kubelet.criapi import ContainerState, NotFound
from minik8s.kubelet.images import hostimage, replaced
from minik8s.kubelet.network.factory import network
from minik8s.kubelet.network.interface import Plugins
from minik8s.util.linux import cgroups
from minik8s.util.linux.privileges import has_root

logger = logging.getLogger(__name__)


class DockerRuntime:
    """The :class:`kubelet.criapi.RuntimeService` backed by a Docker engine."""

    def __init__(
        self,
        engine: Engine,
        images: DockerImages,
        *,
        node_name: str,
        root_dir: str,
        pod_cidr: str,
        pause_image: str,
        log_limits: criapi.LogLimits | None = None,
        cni: Plugins | None = None,
        hide: tuple[str, ...] = (),
    ) -> None:
        self._engine = engine
        self._images = images
        self._state_dir = Path(os.path.realpath(root_dir)) / "docker"
        self._pod_cidr = pod_cidr
        self._cni = cni
        self._hide = hide
        node_labels = {objects.NODE: node_name, objects.ROOT_DIR: os.path.realpath(root_dir)}
        self._containers = Containers(engine, node_labels, PauseImages(engine, images, pause_image))
        self._groups = ImageGroups(engine, self._containers)
        self._events = EventHub()
        self._watcher = Watcher(
            engine, self._containers, self._events, log_limits or criapi.LogLimits(), self._state_dir
        )
        self._sandboxes = Sandboxes(engine, self._containers, self._events, self._state_dir)
        self._pins = Pins(engine.endpoint)
        self._pod_cgroups = PodCgroups(root_dir)
        self._start_errors: dict[str, str] = {}  # by container; Podman does not record them
        #: By container, its image's id and ``imageID``. Inspecting an image is slow.
        self._image_ids: dict[str, tuple[str, str]] = {}

    # The runtime itself

    async def start(self) -> None:
        """Connect to the engine, resume copying logs, watch events, and take over an earlier kubelet's sandboxes."""
        await self._engine.start()
        self._state_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
        if has_root() or containerized.is_enabled():  # a rootless engine's containers share its user namespace
            if self._sandboxes.network is None:  # else this is another attempt
                await self._pod_cgroups.start(self._engine)
                self._sandboxes.network = network(self._state_dir / "network", self._cni)
        else:
            logger.warning("not root: pods are on the engine's own bridge network")
        await self._watcher.start()
        await self._sandboxes.resume(self._pod_cidr, has_cni=bool(self._cni))

    async def close(self) -> None:
        await self._watcher.close()
        await self._pins.close()
        if self._sandboxes.network is not None:
            self._sandboxes.network.close()
        self._events.close()
        self._engine.close()

    async def version(self) -> tuple[str, str]:
        return "podman" if self._engine.is_podman else "docker", self._engine.version

    async def features(self) -> criapi.RuntimeFeatures:
        info = await self._engine.info()
        # An engine discards a limit that it cannot apply.
        applies = {"cpu": info.get("CpuCfsQuota", True), "memory": info.get("MemoryLimit", True)}
        # Podman's answer about CPU is always that for cgroup v1. It runs as root on this machine, so look there.
        if self._engine.is_podman and (hierarchies := cgroups.mounted()).version == 2:
            applies["cpu"] = "cpu" not in hierarchies.missing()
        return criapi.RuntimeFeatures(
            recursive_read_only_mounts=self._engine.recursive_read_only,
            unenforced_limits=tuple(name for name in applies if not applies[name]),
            unenforced_pod_limits=self._pod_cgroups.unenforced_limits(),
            limits_container_pids=True,
            limits_huge_pages=False,
        )

    async def status(self) -> dict[str, tuple[bool, str]]:
        try:
            await self._engine.call("ping")
            runtime = (True, "")
        except RuntimeServiceError as error:
            runtime = (False, str(error))
        network = self._sandboxes.network.ready if self._sandboxes.network is not None else (True, "")
        return {"RuntimeReady": runtime, "NetworkReady": network}

    async def update_runtime_config(self, pod_cidr: str) -> None:
        await self._sandboxes.apply_pod_cidr(pod_cidr)

    def events(self) -> AsyncIterator[criapi.ContainerEvent]:
        return self._events.subscribe()

    async def chown_to_kubelet(self, file: Path) -> None:
        """Give a file the owner of its directory, from a container that can write nowhere else."""
        await self._images.image_status(hostimage.NAME)  # this loads it
        programs = hostimage.program_mounts([], [], recursive=False)
        binds = [f"{mount.host_path}:{mount.container_path}:ro" for mount in programs]
        host_config = {
            "Binds": binds,
            "Mounts": [{"Type": "bind", "Source": str(file.parent), "Target": "/directory"}],
            "NetworkMode": "none",
            "CapDrop": ["ALL"],
            "CapAdd": ["CHOWN", "DAC_OVERRIDE"],
            "SecurityOpt": ["label=disable"],
        }
        command = ["chown", "--no-dereference", "--reference=/directory", f"/directory/{file.name}"]
        await self._containers.run_once({"Image": hostimage.NAME, "Cmd": command, "HostConfig": host_config}, 30)

    # Sandboxes

    async def run_pod_sandbox(self, config: criapi.PodSandboxConfig) -> str:
        """Start a pause container and attach it to the pod network. It is removed again if any step fails."""
        sandbox_id = await self._sandboxes.create(config, self._pod_cgroups.host_config(config))
        try:
            await self._pod_cgroups.create(config)
            await self._sandboxes.start(sandbox_id, config)
        except BaseException:
            await self.remove_pod_sandbox(sandbox_id)
            raise
        return sandbox_id

    async def stop_pod_sandbox(self, pod_sandbox_id: str) -> None:
        inside = await self._containers_in(pod_sandbox_id)
        await asyncio.gather(*(self._containers.kill(c.id) for c in inside if c.state is ContainerState.RUNNING))
        if self._sandboxes.network is not None:
            await self._sandboxes.network.detach(pod_sandbox_id)
        await self._containers.kill(pod_sandbox_id)

    async def remove_pod_sandbox(self, pod_sandbox_id: str) -> None:
        """Remove a sandbox and its containers by force, which kills those that still run."""
        inside = [c.id for c in await self._containers_in(pod_sandbox_id)]
        refused = []
        for container in inside:
            try:
                await self.remove_container(container)
            except RuntimeServiceError:  # Podman keeps the target of an ephemeral container until that one is gone
                refused.append(container)
        for container in refused:
            await self.remove_container(container)
        if self._sandboxes.network is not None:
            await self._sandboxes.network.detach(pod_sandbox_id)
        await self._remove_pause_container(pod_sandbox_id)
        self._sandboxes.remove_files(pod_sandbox_id)

    async def _remove_pause_container(self, pod_sandbox_id: str) -> None:
        """Remove a pause container, and with a pod's last one the pod's cgroup."""
        try:
            details = await self._engine.inspect(pod_sandbox_id)
        except NotFound:
            return
        await self._containers.remove(pod_sandbox_id)
        if not details["HostConfig"].get("CgroupParent"):
            return
        labels = details["Config"]["Labels"]
        uid = orjson.loads(labels[objects.METADATA])["uid"]
        is_labelled = labels.get(objects.POD_UID) == uid  # crictl's sandboxes need not be
        of_this_pod = [f"{objects.POD_UID}={uid}"] if is_labelled else []
        listed = map(objects.sandbox, await self._containers.of_type("podsandbox", *of_this_pod))
        if not any(other.metadata.uid == uid and other.id != pod_sandbox_id for other in listed):
            await self._pod_cgroups.remove(uid)

    async def _containers_in(self, pod_sandbox_id: str) -> list[criapi.Container]:
        listed = await self._containers.of_type("container", f"{objects.SANDBOX_ID}={pod_sandbox_id}")
        return [objects.container(entry) for entry in listed]

    async def pod_sandbox_status(self, pod_sandbox_id: str) -> criapi.PodSandboxStatus:
        return await self._sandboxes.status(pod_sandbox_id)

    async def list_pod_sandbox(self) -> list[criapi.PodSandbox]:
        return [objects.sandbox(entry) for entry in await self._containers.of_type("podsandbox")]

    # Containers

    async def create_container(
        self, pod_sandbox_id: str, config: criapi.ContainerConfig, sandbox_config: criapi.PodSandboxConfig
    ) -> str:
        """Create a container with its CDI devices, pinned subPaths and any host programs that its image needs."""
        if apparmor.names_profile(config.security) and not await self._engine.has_apparmor():
            raise apparmor.refusal(config.security, "AppArmor is not enabled for the engine")
        if config.cdi_devices:  # most nodes have none
            config = cdi.inject(config)
        config = keyrings.as_localhost(config, self._state_dir)

        image = await self._images.for_container(config.image)
        security = config.security
        if image.id and security.run_as_group is not None and not security.strict_groups:
            found = await self._groups.of(image.id, objects.user(security, image.config.get("User") or ""))
            groups = sorted({*security.supplemental_groups, *found})
            config = replace(config, security=replace(security, supplemental_groups=groups))
        own_paths = image.own_program_paths
        programs = []
        if own_paths is not None:
            recursive = self._engine.recursive_read_only
            excluded = [*own_paths, *self._hide]
            programs = await hostprograms.mounts(config.mounts, excluded, self._state_dir, recursive=recursive)
        if config.image in hostimage.NAMES and not config.command and not config.args:
            config = replace(config, args=["/bin/sh"])  # a stand-in image has another default

        async def create(mounts: list[criapi.Mount]) -> str:
            mounted = replace(config, mounts=[*programs, *await self._images.with_distinct_sources(mounts)])
            return await self._create_container(pod_sandbox_id, mounted, sandbox_config, image.config)

        may_pin = self._sandboxes.network is not None and bool(config.mounts)
        sandbox_pid = await self.container_pid(pod_sandbox_id) if may_pin else 0
        container_id = await self._pins.around(create, config.mounts, sandbox_pid=sandbox_pid)
        self._image_ids[container_id] = (image.id, image.pullable_id)
        return container_id

    async def _create_container(
        self,
        pod_sandbox_id: str,
        config: criapi.ContainerConfig,
        sandbox_config: criapi.PodSandboxConfig,
        image: dict[str, Any],
    ) -> str:
        """Translate a CRI container configuration to Docker's, and create the container."""
        log = os.path.join(sandbox_config.log_directory, config.log_path) if config.log_path else ""
        oom_score_adj = await self._containers.allowed_oom_score(config.resources.oom_score_adj)
        labels = objects.container_labels(config, pod_sandbox_id, log) | self._containers.node_labels
        body: dict[str, Any] = {
            "Image": self._images.engine_name(config.image),
            "Labels": objects.label_overrides(image.get("Labels") or {}) | labels,
            "Env": [f"{name}={value}" for name, value in config.envs],
            "WorkingDir": config.working_dir,
            "User": objects.user(config.security, image.get("User") or ""),
            "Tty": config.tty,
            "OpenStdin": config.stdin,
            "StdinOnce": config.stdin_once,
            "HostConfig": objects.container_host_config(
                config,
                sandbox_config,
                pod_sandbox_id,
                self._sandboxes.files(pod_sandbox_id),
                oom_score_adj,
                recursive_by_default=self._engine.recursive_read_only,
            ),
        }
        body["HostConfig"] |= self._pod_cgroups.host_config(sandbox_config)
        if config.image in hostimage.NAMES and image.get("Volumes"):
            # A stand-in's VOLUME is not meant for pods, and creating an anonymous volume would delay their start.
            mounted = {os.path.normpath(mount.container_path) for mount in config.mounts}
            body["HostConfig"]["Tmpfs"] = dict.fromkeys(image["Volumes"].keys() - mounted, "")
        if config.command:
            body["Entrypoint"] = config.command
        if config.args:
            body["Cmd"] = config.args
        if config.stop_signal:
            body["StopSignal"] = config.stop_signal
        kind, _, path = config.security.seccomp_profile.partition("/")
        is_local = kind == "localhost" and not config.security.privileged
        name = objects.container_name(config, sandbox_config)
        return await self._containers.create(name, body, path if is_local else "")

    async def start_container(self, container_id: str) -> None:
        details = await self._engine.inspect(container_id)
        log = details["Config"]["Labels"].get(objects.LOG_PATH, "")
        if log:
            os.makedirs(os.path.dirname(log), mode=0o755, exist_ok=True)
        try:
            with self._watcher.starting(container_id):
                await self._start(container_id)
                await self._watcher.start_log_pump(container_id, details)
        finally:
            await self._pins.release(container_id)

    async def _start(self, container_id: str) -> None:
        try:
            await self._engine.call_if_wanted("start", container_id)
        except RuntimeServiceError as error:
            if self._engine.is_podman:
                self._start_errors[container_id] = str(error)
            raise

    async def stop_container(self, container_id: str, timeout: float) -> None:
        if timeout > 0:
            try:
                details = await self._engine.inspect(container_id)
            except NotFound:
                return
            name = details["Config"].get("StopSignal") or "SIGTERM"
            if await self._containers.signal(container_id, name) and await self._containers.wait_for_exit(
                container_id, timeout
            ):
                return
        await self._containers.kill(container_id)

    async def remove_container(self, container_id: str) -> None:
        await self._containers.remove(container_id)
        await self._pins.release(container_id)
        self._start_errors.pop(container_id, None)
        self._image_ids.pop(container_id, None)
        await self._watcher.stop_log_pump(container_id)
        await replaced.free(self._engine)

    async def list_containers(self) -> list[criapi.Container]:
        return [objects.container(entry) for entry in await self._containers.of_type("container")]

    async def container_status(self, container_id: str) -> criapi.ContainerStatus:
        try:
            details = await self._engine.inspect(container_id)
        except NotFound:  # it may have been pruned
            self._image_ids.pop(container_id, None)
            raise
        if container_id in self._start_errors and details["State"]["Status"] == "created":
            details["State"] |= {"ExitCode": 128, "Error": self._start_errors[container_id]}
        status = objects.container_status(details)
        image_id, pullable_id = self._image_ids.get(container_id, ("", ""))
        if image_id != status.image_ref:  # an earlier kubelet created it, or the tag moved just then
            pullable_id = await self._images.pullable_id(status.image_ref)
            self._image_ids[container_id] = (status.image_ref, pullable_id)
        status.image_ref = pullable_id
        if status.state is ContainerState.EXITED:
            await self._watcher.await_log(container_id)  # the termination message may come from the log
            if not self._engine.is_podman:
                await self._watcher.oom_kills.set_reason(status)
        return status

    async def update_container_resources(self, container_id: str, resources: criapi.LinuxResources) -> None:
        if resources.cpu_quota > 0 and has_root() and "cpu" in (await self.features()).unenforced_limits:
            raise RuntimeServiceError("the engine has no cgroup controller for CPU: enable that, or remove the limit")
        await self._containers.update(container_id, objects.resources(resources))

    # Inside containers

    async def exec_sync(self, container_id: str, command: list[str], timeout: float) -> tuple[bytes, bytes, int]:
        session = await self.exec(container_id, command, stdin=False, tty=False)
        return await finish(session, command, timeout)

    async def exec(self, container_id: str, command: list[str], *, stdin: bool, tty: bool) -> DockerSession:
        return await sessions.execute(self._engine, container_id, command, stdin=stdin, tty=tty)

    async def attach(self, container_id: str, *, stdin: bool, tty: bool) -> DockerSession:
        async def wait() -> int:
            await self._containers.wait_for_exit(container_id, None)
            return (await self.container_status(container_id)).exit_code

        return await sessions.attach(self._engine, container_id, wait, stdin=stdin)

    @contextlib.asynccontextmanager
    async def sandbox_network(self, pod_sandbox_id: str) -> AsyncIterator[str]:
        """Provide a path of a running sandbox's network namespace."""
        if not (pid := await self.container_pid(pod_sandbox_id)):
            raise RuntimeServiceError(f"sandbox {pod_sandbox_id[:12]} is not running")
        yield f"/proc/{pid}/ns/net"

    async def port_forward(self, pod_sandbox_id: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        details = await self._engine.inspect(pod_sandbox_id)
        if details["State"]["Status"] != "running":
            raise RuntimeServiceError(f"sandbox {pod_sandbox_id[:12]} is not running")
        if self._sandboxes.network is None:
            return await connect(port, address=objects.address(details) or "127.0.0.1")
        return await connect(port, namespace=f"/proc/{details['State']['Pid']}/ns/net")

    async def container_pid(self, container_id: str) -> int:
        """Return the pid of a container's main process; 0 if it is not running."""
        return int((await self._engine.inspect(container_id))["State"]["Pid"])

    async def set_paused(self, container_id: str, *, paused: bool) -> None:
        """Freeze or thaw a container, as ``docker pause`` and ``docker unpause`` do."""
        await self._engine.call("pause" if paused else "unpause", container_id)

    async def writable_layer_usage(self, container_id: str, *, inodes: bool = False) -> int:
        """Return the bytes in a container's writable layer. Engines do not count inodes, so those are 0."""
        return 0 if inodes else await self._engine.writable_layer_size(container_id)

    async def list_container_stats(self) -> list[criapi.ContainerStats]:
        running = [c for c in await self.list_containers() if c.state is ContainerState.RUNNING]
        samples = await asyncio.gather(*(self._stats(c) for c in running))
        return [stats for stats in samples if stats is not None]

    async def _stats(self, container: criapi.Container) -> criapi.ContainerStats | None:
        """Read a container's usage from the engine. Return None if it has exited."""
        try:
            data = await self._engine.call("stats", container.id, stream=False, one_shot=True)
        except NotFound:
            return None
        return objects.stats(container, data)
