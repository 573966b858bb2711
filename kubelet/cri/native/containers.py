"""Creates, starts, stops and inspects native containers, each through its monitor process (shim).

A container's state is what its monitor wrote to disk; the connection to the monitor only signals changes. A
restarted kubelet therefore finds the correct state, whatever happened while it was down.

A ``ContainerRecord`` is a container's stored configuration and state, and ``records.refresh`` rereads the monitor's
files into it. The spawner is a small process that forks the monitors.
"""

import asyncio
import logging
import os
import secrets
import signal
import socket
import time
from typing import Any

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import criapi
from minik8s.kubelet.cri.native import devices, limitview, plain, singleuser, spec, survey, usage
from minik8s.kubelet.cri.native.images import NativeImages, only_host_image
from minik8s.kubelet.cri.native.imagestore.store import ImageFiles
from minik8s.kubelet.cri.native.node import NodeState
from minik8s.kubelet.cri.native.records import ContainerRecord, Sandbox
from minik8s.kubelet.cri.native.sandboxes import Sandboxes
from minik8s.kubelet.cri.native.shimclient import ShimConnection, ShimGone
from minik8s.kubelet.cri.shim.processes import kill_process, start_time
from minik8s.kubelet.criapi import ContainerState, NotFound
from minik8s.util import wait
from minik8s.util.host import system, trees
from minik8s.util.linux.privileges import other_users

logger = logging.getLogger(__name__)

_KILL_SECONDS = 10.0  # SIGKILL to gone; more means that the kernel holds it (a dead NFS server)
_USAGE_SECONDS = 5.0  # between the samples that a container without a cgroup reads
_MAX_WARNINGS = 1000  # bounded, since a warning may name a container


class Containers:
    """The native runtime's containers on one node, with a connection to the shim of each that runs."""

    def __init__(self, node: NodeState, images: NativeImages, sandboxes: Sandboxes) -> None:
        self._node = node
        self._images = images
        self._sandboxes = sandboxes
        self._shims: dict[str, ShimConnection] = {}
        self._logged_warnings: set[str] = set()
        self._shown_usage: dict[str, int] = {}  # by container id
        self._samplers: set[asyncio.Task[None]] = set()

    def close(self) -> None:
        for sampler in self._samplers:
            sampler.cancel()
        for connection in list(self._shims.values()):
            connection.on_close = lambda: None  # the kubelet is closing; the containers keep running
            connection.close()
        self._shims.clear()

    def in_sandbox(self, sandbox: str) -> list[ContainerRecord]:
        return [record for record in self._node.records.containers.values() if record.sandbox_id == sandbox]

    async def adopt(self, record: ContainerRecord) -> None:
        """Take a container over from an earlier kubelet."""
        if record.state is ContainerState.EXITED:
            self._remove_cgroup(record)
            self._images.unmounted(record.id)
            return
        try:
            connection = self._connect_shim(record)
        except ConnectionRefusedError, FileNotFoundError:
            self._node.records.refresh(record)  # it may have exited since it was loaded
            if record.state is ContainerState.RUNNING:
                self._record_lost_exit(record)
            self._images.unmounted(record.id)
            return
        if record.state is ContainerState.CREATED:
            # The kubelet died while it was being started: the monitor answers once that is decided.
            try:
                response, _fds = await connection.request("state")
            except RuntimeServiceError:
                logger.info("container %s ended before it was taken over", record.id[:12])
                self._node.records.refresh(record)
                return
            record.pid = response["pid"]
            record.started_at = response["started_at"]
            record.start_time = start_time(record.pid)
        self._start_sampler(record)

    def get(self, id: str) -> ContainerRecord:
        record = self._node.records.containers.get(id)
        if record is None:
            raise NotFound(f"no container {id}")
        return record

    async def create(self, pod_sandbox_id: str, config: criapi.ContainerConfig) -> str:
        if self._sandboxes.get(pod_sandbox_id).mode == "user" and not other_users():  # first, since it may wait
            await singleuser.require_capabilities(config.security, self._images.files(config.image))
        sandbox = self._sandboxes.get(pod_sandbox_id)
        if not self._sandboxes.is_ready(sandbox):
            raise RuntimeServiceError(f"sandbox {pod_sandbox_id[:12]} is not ready")
        image = self._images.files(config.image)
        if sandbox.mode == "plain" and not image.is_host:  # built or loaded; the machine's files would stand in for it
            raise RuntimeServiceError(only_host_image(config.image))
        spec.command(config, image)  # an image without a command fails here, as CreateContainer does
        spec.working_directory(config, image)
        spec.require_capabilities(config.security, sandbox.mode)
        if sandbox.mode != "plain" and config.security.seccomp_profile.startswith("localhost/"):
            spec.seccomp_filter(config.security, 0)  # likewise, so that the pod waits for a profile's installer
        id = secrets.token_hex(32)
        try:
            self._create_on_disk(id, sandbox, config, image)
        except OSError as error:
            trees.remove(self._node.records.container_directory(id))
            self._images.release(id)
            raise RuntimeServiceError(f"failed to create container: {error.strerror}") from error
        self._node.events.publish(sandbox.id, id, "CONTAINER_CREATED_EVENT")
        return id

    def _create_on_disk(self, id: str, sandbox: Sandbox, config: criapi.ContainerConfig, image: ImageFiles) -> None:
        log = os.path.join(sandbox.config.log_directory, config.log_path) if config.log_path else ""
        if log:
            os.makedirs(os.path.dirname(log), mode=0o755, exist_ok=True)
        stop_signal = config.stop_signal or image.stop_signal or "SIGTERM"
        signal_number(stop_signal)  # reject an invalid stop signal before starting
        record = ContainerRecord(id, sandbox.id, config, image.id, stop_signal, time.time_ns(), log)
        directory = self._node.records.container_directory(id)
        for name in ("", "rootfs", "upper", "work"):  # the overlay's mount point, writable layer and scratch space
            directory.joinpath(name).mkdir(mode=0o700 if not name else 0o755)
        directory.joinpath("upper").chmod(0o755)  # the mode of the container's root directory, whatever our umask
        self._images.use(id, [image, *self._images.volumes(config.mounts).values()])
        self._node.records.save_container(record)

    async def start(self, container_id: str) -> None:
        landlock = await self._landlock_rules(self.get(container_id))
        surveyed = await self._survey(self.get(container_id))
        record = self.get(container_id)  # it may have been removed meanwhile
        if record.state is not ContainerState.CREATED or record.id in self._shims:
            raise RuntimeServiceError(f"container {container_id[:12]} is {record.state.value}, not CONTAINER_CREATED")
        sandbox = self._sandboxes.get(record.sandbox_id)
        if not self._sandboxes.is_ready(sandbox):
            raise RuntimeServiceError(f"sandbox {sandbox.id[:12]} is not ready")
        cgroups = []
        devices_limited = False
        if self._node.cgroups.available:
            path = f"{sandbox.cgroup}/{record.id}"
            cgroups = self._node.cgroups.create(path, record.config.resources, is_container=True)
            self._node.cgroups.group_oom_kills(path)
            attempts = [
                r.config for r in self.in_sandbox(sandbox.id) if r.config.metadata.name == record.config.metadata.name
            ]
            self._sum_cpu_shares(sandbox, resized=len({config.resources.cpu_shares for config in attempts}) > 1)
            if sandbox.mode == "root" and not record.config.security.privileged:  # a user namespace opens no new device
                devices_limited = self._node.cgroups.limit_devices(path, devices.rules(record.config.devices))
        image = self._images.files(record.config.image)
        volumes = self._images.volumes(record.config.mounts)
        self._images.use(record.id, [image, *volumes.values()])  # a tag may have moved since it was created
        launch_spec = spec.container_spec(
            record,
            sandbox,
            image,
            volumes,
            directory=str(self._node.records.container_directory(record.id)),
            cgroups=cgroups,
            cgroup_view=self._node.cgroups.view() if cgroups else [],
            limit_view=self._limit_view(record, sandbox, image),
            devices_limited=devices_limited,
            pod_files=self._sandboxes.pod_files(sandbox),
            hide=self._node.hide,
            surveyed=surveyed,
            landlock=landlock,
            log_limits=self._node.log_limits,
            target=self._target_pid(record),
            siblings=[each.pid for each in self.in_sandbox(sandbox.id) if each.state is ContainerState.RUNNING],
        )
        launched: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        connection = await self._node.spawner.spawn("monitor", launch_spec)
        self._listen_to_shim(record, connection, launched)
        error = await launched
        if error:
            await self._await_shim_exit(record)
            if damage := await self._images.damage(record.config.image):
                error = f"{error}; {damage}"
                self._node.records.write_exit(record, record.exit_code, record.finished_at, error)
            elif record.started_at:  # its program was found but refused, which counts as a crash, as under runc
                return
            raise RuntimeServiceError(f"failed to start container: {error}")
        self._start_sampler(record)

    def _start_sampler(self, record: ContainerRecord) -> None:
        if limitview.exists(self._node.records.container_directory(record.id)):
            sampler = asyncio.create_task(self._show_usage(record), name=f"usage of {record.id[:12]}")
            self._samplers.add(sampler)
            sampler.add_done_callback(self._samplers.discard)

    async def _show_usage(self, record: ContainerRecord) -> None:
        """Write a container's memory usage to its limit view periodically, until it exits."""
        directory = self._node.records.container_directory(record.id)
        try:
            while record.id in self._shims:
                used = await asyncio.to_thread(usage.memory, record.pid)
                if record.id not in self._shims:  # its directory may be going
                    return
                self._shown_usage[record.id] = used
                limitview.update(directory, record.config.resources.memory_limit_in_bytes, used)
                await asyncio.sleep(_USAGE_SECONDS)
        except OSError as error:
            logger.warning("cannot show container %s its memory usage: %s", record.id[:12], error)
        finally:
            self._shown_usage.pop(record.id, None)

    def _limit_view(self, record: ContainerRecord, sandbox: Sandbox, image: ImageFiles) -> limitview.LimitView:
        """Return what shows its memory limit to a container that has a mount namespace, but no cgroup."""
        limit = record.config.resources.memory_limit_in_bytes
        if not limit or self._node.cgroups.available or sandbox.mode == "plain":
            return limitview.LimitView()
        volumes = [*image.volumes, *(mount.container_path for mount in record.config.mounts)]
        try:
            return limitview.create(self._node.records.container_directory(record.id), limit, volumes)
        except OSError as error:
            raise RuntimeServiceError(f"failed to start container: {error}") from error

    async def _survey(self, record: ContainerRecord) -> list[str] | None:
        """Return what to mask among a rootless container's programs; None if an overlay can guard them instead.

        That takes a subordinate id, and the kernel refuses it on a directory with mounts below it.
        """
        if self._sandboxes.get(record.sandbox_id).mode != "user":
            return None
        roots = list(self._images.files(record.config.image).programs)
        below = tuple(f"{root}/" for root in roots)
        if not roots or (other_users() and not any(path.startswith(below) for path in system.mount_points())):
            return None
        return await asyncio.to_thread(survey.private_paths, roots, self._node.state_dir)

    async def _landlock_rules(self, record: ContainerRecord) -> list[tuple[str, int]]:
        node = self._node
        if self._sandboxes.get(record.sandbox_id).mode != "plain":
            return []
        directory = str(node.records.container_directory(record.id))
        readonly = record.config.security.readonly_rootfs
        return await asyncio.to_thread(plain.rules, directory, node.state_dir, node.hide, readonly=readonly)

    def _sum_cpu_shares(self, sandbox: Sandbox, *, resized: bool) -> None:
        """Set the CPU shares of the pod's cgroup to the sum over its containers that have not exited.

        Does nothing if the sandbox config gives the pod's total shares. ``resized`` says that a container was
        resized in place, which makes that total stale: it is cleared, and the sum is used from then on.
        """
        if resized and sandbox.config.cpu_shares:
            sandbox.config.cpu_shares = 0
            self._node.records.save_sandbox(sandbox)
        live = [record for record in self.in_sandbox(sandbox.id) if record.state is not ContainerState.EXITED]
        total = sum(record.config.resources.cpu_shares for record in live)
        if total and not sandbox.config.cpu_shares:
            self._node.cgroups.create(sandbox.cgroup, criapi.LinuxResources(cpu_shares=total))

    def _target_pid(self, record: ContainerRecord) -> int | None:
        """Return the pid of the target container whose PID namespace this one joins, if there is one."""
        target = self._node.records.containers.get(record.config.target)
        if not record.config.target:
            return None
        if target is None or target.sandbox_id != record.sandbox_id or record.config.target not in self._shims:
            raise RuntimeServiceError(f"target container {record.config.target[:12]} is not running in this pod")
        return target.pid

    def _listen_to_shim(
        self, record: ContainerRecord, sock: socket.socket, launched: asyncio.Future[str] | None = None
    ) -> ShimConnection:
        connection = ShimConnection(sock, lambda message: self._on_shim_event(record, message, launched))
        self._track_shim(record, connection, launched)
        return connection

    def _connect_shim(self, record: ContainerRecord) -> ShimConnection:
        directory = self._node.records.container_directory(record.id)
        connection = ShimConnection.to(directory, lambda message: self._on_shim_event(record, message, None))
        self._track_shim(record, connection, None)
        return connection

    def _track_shim(
        self, record: ContainerRecord, connection: ShimConnection, launched: asyncio.Future[str] | None
    ) -> None:
        self._shims[record.id] = connection
        connection.on_close = lambda: self._on_shim_closed(record, launched)

    def _on_shim_event(
        self, record: ContainerRecord, message: dict[str, Any], launched: asyncio.Future[str] | None
    ) -> None:
        kind = message["event"]
        if kind == "note":
            self._warn_once(message["text"])
            return
        self._node.records.refresh(record)
        if kind == "started":
            self._node.events.publish(record.sandbox_id, record.id, "CONTAINER_STARTED_EVENT")
        if launched is not None and not launched.done():
            launched.set_result(message.get("error", ""))

    def _on_shim_closed(self, record: ContainerRecord, launched: asyncio.Future[str] | None) -> None:
        """Record a container's exit, remove its cgroup and publish a stop event, once its monitor has disconnected.

        The container either exited normally or was killed with its monitor. ``launched``, if still pending, receives
        the start error.
        """
        self._shims.pop(record.id, None)
        if record.id not in self._node.records.containers:
            return
        self._node.records.refresh(record)
        if record.state is ContainerState.RUNNING and (launched is None or launched.done()):
            try:
                self._connect_shim(record)  # a monitor that lives has only dropped us, because we had stopped reading
                return
            except ConnectionRefusedError, FileNotFoundError:
                self._node.records.refresh(record)
        if record.state is not ContainerState.EXITED:
            self._record_lost_exit(record)
        if launched is not None and not launched.done():
            launched.set_result(record.message or "its shim ended")
        self._remove_cgroup(record)
        self._images.unmounted(record.id)
        self._node.events.publish(record.sandbox_id, record.id, "CONTAINER_STOPPED_EVENT")

    def _warn_once(self, text: str) -> None:
        if text not in self._logged_warnings and len(self._logged_warnings) < _MAX_WARNINGS:
            self._logged_warnings.add(text)
            logger.warning("%s (further ones are not logged)", text)

    def _record_lost_exit(self, record: ContainerRecord) -> None:
        """Record the exit of a container whose monitor could not: the monitor was killed, or the host rebooted."""
        if record.pid:
            kill_process(record.pid, record.start_time)
        message = "the container's shim ended before it: its exit code is not known"
        crash = self._node.records.container_directory(record.id) / "shim.crash"
        if crash.exists():
            message = f"the container's shim failed: {crash.read_text(errors='replace').strip()}"
            logger.error("container %s: %s", record.id[:12], message)
        self._node.records.write_exit(record, 137, time.time_ns(), message)

    def _remove_cgroup(self, record: ContainerRecord) -> None:
        sandbox = self._node.records.sandboxes.get(record.sandbox_id)
        if sandbox is not None and self._node.cgroups.available:
            self._node.remove_cgroup(f"{sandbox.cgroup}/{record.id}")

    async def _await_shim_exit(self, record: ContainerRecord) -> None:
        connection = self._shims.get(record.id)
        if connection is not None:
            await wait.within(connection.ended.wait(), _KILL_SECONDS)

    async def stop(self, container_id: str, timeout: float) -> None:
        record = self._node.records.containers.get(container_id)
        if record is None:
            return
        connection = self._shims.get(record.id)
        if connection is None:
            return
        if timeout > 0:
            try:
                await connection.request("signal", number=signal_number(record.stop_signal))
                await wait.within(connection.ended.wait(), timeout)
                return
            except TimeoutError, ShimGone:
                pass
        await self.kill(record)

    async def kill(self, record: ContainerRecord) -> None:
        connection = self._shims.get(record.id)
        if connection is None:
            return
        try:
            await connection.request("signal", number=int(signal.SIGKILL), all=True)
        except ShimGone:  # it is exiting already
            pass
        if not await wait.for_event(connection.ended, _KILL_SECONDS):
            raise RuntimeServiceError(f"container {record.id[:12]} is still running after SIGKILL")

    async def remove(self, container_id: str) -> None:
        record = self._node.records.containers.get(container_id)
        if record is None:
            return
        await self.kill(record)
        self._remove_cgroup(record)
        await self._node.records.remove_container(record.id)
        self._images.release(record.id)
        await self._images.free_replaced()
        self._node.events.publish(record.sandbox_id, record.id, "CONTAINER_DELETED_EVENT")

    def all(self) -> list[criapi.Container]:
        return [
            criapi.Container(
                record.id,
                record.sandbox_id,
                record.config.metadata,
                record.config.image,
                record.image_ref,
                record.state,
                record.created_at,
                dict(record.config.labels),
                dict(record.config.annotations),
            )
            for record in self._node.records.containers.values()
        ]

    def status(self, container_id: str) -> criapi.ContainerStatus:
        record = self.get(container_id)
        config = record.config
        return criapi.ContainerStatus(
            id=record.id,
            pod_sandbox_id=record.sandbox_id,
            metadata=config.metadata,
            image=config.image,
            image_ref=record.image_ref,
            state=record.state,
            created_at=record.created_at,
            labels=dict(config.labels),
            annotations=dict(config.annotations),
            started_at=record.started_at,
            finished_at=record.finished_at,
            exit_code=record.exit_code,
            reason=record.reason,
            message=record.message,
            log_path=record.log_path,
            mounts=list(config.mounts),
            user=self._node.records.user(record.id),
        )

    def update(self, container_id: str, resources: criapi.LinuxResources) -> None:
        record = self.get(container_id)
        is_new_quota = resources.cpu_quota > 0 and resources.cpu_quota != record.config.resources.cpu_quota
        if is_new_quota and self._node.mode.mode == "root" and "cpu" in self._node.cgroups.unenforced_limits():
            raise RuntimeServiceError(
                "this node has no cgroup controller for CPU: enable that (see: mk8s doctor), or remove the limit"
            )
        try:
            if self._node.cgroups.available and record.state is ContainerState.RUNNING:
                path = f"{self._sandboxes.get(record.sandbox_id).cgroup}/{record.id}"
                self._node.cgroups.update(path, resources, is_container=True)
            if resources.memory_limit_in_bytes:
                directory = self._node.records.container_directory(record.id)
                limitview.update(directory, resources.memory_limit_in_bytes, self._shown_usage.get(record.id, 0))
        except OSError as error:
            raise RuntimeServiceError(f"update {record.id[:12]}: {error.strerror}") from error
        resized = resources.cpu_shares not in (0, record.config.resources.cpu_shares)
        record.config.resources = record.config.resources.updated(resources)
        if self._node.cgroups.available and resized:
            self._sum_cpu_shares(self._sandboxes.get(record.sandbox_id), resized=True)
        self._node.records.save_container(record)

    def running(self, container_id: str) -> ShimConnection:
        record = self.get(container_id)
        connection = self._shims.get(record.id)
        if connection is None or record.state is not ContainerState.RUNNING:
            raise RuntimeServiceError(f"container {container_id[:12]} is not running")
        return connection

    def stats(self) -> list[criapi.ContainerStats]:
        """Return the resource usage of the running containers."""
        stats = []
        for record in self._node.records.containers.values():
            sandbox = self._node.records.sandboxes.get(record.sandbox_id)
            if record.state is ContainerState.RUNNING and sandbox is not None:
                counters = usage.measure(self._node.cgroups, f"{sandbox.cgroup}/{record.id}", record.pid)
                if counters is not None:
                    directory = self._node.records.container_directory(record.id)
                    entry = criapi.ContainerStats(
                        record.id,
                        record.config.metadata.name,
                        time.time_ns(),
                        *counters,
                        writable_layer=str(directory / "upper"),
                        layer_in_memory=usage.root_filesystem(record.pid) if (directory / "scratch").exists() else None,
                    )
                    stats.append(entry)
        return stats


def signal_number(name: str) -> int:
    """Parse a signal such as ``SIGTERM``, ``TERM``, ``15``, ``SIGRTMIN+3`` or ``SIGRTMAX-1`` into its number."""
    text = name.upper().removeprefix("SIG")
    base, _, offset = text.replace("RTMAX-", "RTMAX+-").partition("+")
    try:
        number = int(base) if base.isdigit() else int(signal.Signals["SIG" + base]) + int(offset or 0)
    except KeyError, ValueError:
        number = 0
    if not name.isascii() or not 0 < number <= signal.SIGRTMAX:
        raise RuntimeServiceError(f"unknown stop signal {name!r}")
    return number
