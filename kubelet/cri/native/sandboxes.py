"""Manages native pod sandboxes: the pause process that holds the pod's namespaces, its network attachment and its
``/etc`` files.
"""

import asyncio
import logging
import os
import secrets
import select
import time
from pathlib import Path

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import criapi
from minik8s.kubelet.cri import podfiles
from minik8s.kubelet.cri.native import spec
from minik8s.kubelet.cri.native.node import NodeState
from minik8s.kubelet.cri.native.records import Sandbox
from minik8s.kubelet.cri.native.spawning import receive
from minik8s.kubelet.cri.shim import syscalls, wire
from minik8s.kubelet.cri.shim.processes import kill_process, start_time
from minik8s.kubelet.criapi import NamespaceMode, NotFound, SandboxState
from minik8s.util.host import trees
from minik8s.util.linux import netns

logger = logging.getLogger(__name__)


class Sandboxes:
    """Creates, watches, stops and removes the sandboxes of one node."""

    def __init__(self, node: NodeState) -> None:
        self._node = node
        self._pauses: dict[str, int] = {}  # sandbox -> pidfd

    def close(self) -> None:
        for sandbox_id in list(self._pauses):
            self._unwatch_pause(sandbox_id)

    def get(self, id: str) -> Sandbox:
        sandbox = self._node.records.sandboxes.get(id)
        if sandbox is None:
            raise NotFound(f"no sandbox {id}")
        return sandbox

    def is_ready(self, sandbox: Sandbox) -> bool:
        """Return whether the sandbox is not stopped and its pause process is still the one that was started."""
        if (pause := self._pauses.get(sandbox.id)) is not None:  # /proc cannot be read without a free descriptor
            exits = select.poll()
            exits.register(pause, select.POLLIN)
            return not exits.poll(0)
        return (
            not sandbox.stopped
            and sandbox.boot_id == self._node.boot_id
            and sandbox.pid > 0
            and start_time(sandbox.pid) == sandbox.start_time
        )

    async def run(self, config: criapi.PodSandboxConfig) -> str:
        """Create a sandbox and return its id. On failure, everything that was set up is removed again."""
        pod_network = config.network is not NamespaceMode.NODE and self._node.network is not None
        if pod_network and self._node.network is not None and not self._node.network.ready[0]:
            raise RuntimeServiceError(f"the pod network is not ready: {self._node.network.ready[1]}")
        if not config.host_users and self._node.mode.mode != "root":
            raise RuntimeServiceError(criapi.NO_USER_NAMESPACES)
        sandbox_id = secrets.token_hex(32)
        parent = config.cgroup_parent.strip("/") or f"pod{config.metadata.uid or sandbox_id}"
        sandbox = Sandbox(
            sandbox_id, config, time.time_ns(), self._node.mode.mode, cgroup=parent, boot_id=self._node.boot_id
        )
        sandbox.pod_network = pod_network
        self._node.records.sandboxes[sandbox_id] = sandbox  # saved once it has a process
        try:
            if config.log_directory:
                os.makedirs(config.log_directory, mode=0o755, exist_ok=True)
            if self._node.cgroups.available:
                self._node.cgroups.create_for_pod(parent, config)
            await self._spawn_pause(sandbox)
            if pod_network and self._node.network is not None:
                namespace = f"/proc/{sandbox.pid}/ns/net"
                sandbox.ip = ",".join(await self._node.network.join(sandbox_id, namespace, config))
                _write_network_sysctls(namespace, spec.interface_sysctls(sandbox))
                self._write_pod_files(sandbox)
                self._node.records.save_sandbox(sandbox)
        except BaseException as error:
            await self.stop(sandbox_id)
            self._remove_cgroup(sandbox)
            self._node.records.remove_sandbox(sandbox_id)
            if isinstance(error, OSError):
                raise RuntimeServiceError(f"sandbox: {error.strerror}") from error
            raise
        self.watch(sandbox)
        self._node.events.publish(sandbox_id, sandbox_id, "CONTAINER_STARTED_EVENT")
        return sandbox_id

    async def _spawn_pause(self, sandbox: Sandbox) -> None:
        """Start the pause process, and save ``sandbox`` with its pid and user id range."""
        connection = await self._node.spawner.spawn("pause", spec.pause_spec(sandbox, self._node.state_dir))
        is_prepared = False
        try:
            while (packet := await receive(connection)) is not None:
                message, _fds = packet
                if "error" in message:
                    raise RuntimeServiceError(f"sandbox: {message['error']}")
                if "note" in message:
                    logger.warning("sandbox %s: %s", sandbox.id[:12], message["note"])
                sandbox.pid = message.get("pid", sandbox.pid)
                sandbox.users = message.get("users", sandbox.users)
                is_prepared = is_prepared or "prepared" in message
                # With a PID namespace, the pid comes from the pause process's parent, and so in either order.
                if is_prepared and sandbox.pid and not sandbox.start_time:
                    sandbox.start_time = start_time(sandbox.pid)
                    self._node.records.save_sandbox(sandbox)
                    if not sandbox.pod_network:  # else they need its address
                        self._write_pod_files(sandbox)
                    wire.send(connection, {"recorded": True})
        finally:
            connection.close()
        if not self.is_ready(sandbox) or not sandbox.start_time:
            raise RuntimeServiceError("the sandbox's pause process ended at once")

    def _write_pod_files(self, sandbox: Sandbox) -> None:
        directory = self._node.records.sandbox_directory(sandbox.id)
        config = sandbox.config
        directory.joinpath("hostname").write_text(f"{config.hostname or os.uname().nodename}\n")
        own_network = config.network is not NamespaceMode.NODE
        hosts = podfiles.hosts(config.hostname, sandbox.ip) if own_network else podfiles.of_host("/etc/hosts")
        directory.joinpath("hosts").write_text(hosts)
        directory.joinpath("resolv.conf").write_text(podfiles.resolv_conf(config.dns_config))
        for name in ("hostname", "hosts", "resolv.conf"):
            directory.joinpath(name).chmod(0o644)

    def pod_files(self, sandbox: Sandbox) -> dict[str, str]:
        """Map ``/etc/hostname``, ``/etc/hosts`` and ``/etc/resolv.conf`` to the pod's own copies on the host."""
        directory = self._node.records.sandbox_directory(sandbox.id)
        return {f"/etc/{name}": str(directory / name) for name in ("hostname", "hosts", "resolv.conf")}

    def watch(self, sandbox: Sandbox) -> None:
        """Publish a stop event when the sandbox's pause process exits."""
        try:
            fd = syscalls.pidfd_open(sandbox.pid)
        except ProcessLookupError:
            return
        self._pauses[sandbox.id] = fd
        asyncio.get_running_loop().add_reader(fd, self._pause_ended, sandbox.id)

    def _unwatch_pause(self, sandbox_id: str) -> None:
        fd = self._pauses.pop(sandbox_id, -1)
        if fd >= 0:
            asyncio.get_running_loop().remove_reader(fd)
            os.close(fd)

    def _pause_ended(self, sandbox_id: str) -> None:
        self._unwatch_pause(sandbox_id)
        self._node.events.publish(sandbox_id, sandbox_id, "CONTAINER_STOPPED_EVENT")

    async def stop(self, pod_sandbox_id: str) -> None:
        """Tear down a sandbox's network and kill its pause process. Its containers must have exited."""
        sandbox = self._node.records.sandboxes.get(pod_sandbox_id)
        if sandbox is None:
            return
        if self._node.network is not None and sandbox.config.network is not NamespaceMode.NODE:
            await self._node.network.detach(sandbox.id)
        self._unwatch_pause(sandbox.id)
        if sandbox.boot_id == self._node.boot_id and sandbox.pid:
            kill_process(sandbox.pid, sandbox.start_time)
        if not sandbox.stopped:
            sandbox.stopped = True  # not saved: the dead pause process shows it to the next kubelet
            self._node.events.publish(sandbox.id, sandbox.id, "CONTAINER_STOPPED_EVENT")

    async def remove(self, pod_sandbox_id: str) -> None:
        """Stop and remove a sandbox. Its containers must have been removed."""
        sandbox = self._node.records.sandboxes.get(pod_sandbox_id)
        if sandbox is None:
            return
        await self.stop(pod_sandbox_id)
        await asyncio.to_thread(trees.remove, self._node.records.sandbox_directory(sandbox.id))
        self._remove_cgroup(sandbox)
        self._node.records.remove_sandbox(sandbox.id)
        self._node.events.publish(sandbox.id, sandbox.id, "CONTAINER_DELETED_EVENT")

    def _remove_cgroup(self, sandbox: Sandbox) -> None:
        """Remove the pod's cgroup, unless another sandbox of the same pod still uses it."""
        others = [s for s in self._node.records.sandboxes.values() if s.id != sandbox.id]
        if self._node.cgroups.available and not any(s.cgroup == sandbox.cgroup for s in others):
            self._node.remove_cgroup(sandbox.cgroup)

    def status(self, pod_sandbox_id: str) -> criapi.PodSandboxStatus:
        sandbox = self.get(pod_sandbox_id)
        listed = self._list_entry(sandbox)
        return criapi.PodSandboxStatus(
            id=listed.id,
            metadata=listed.metadata,
            state=listed.state,
            created_at=listed.created_at,
            labels=listed.labels,
            annotations=listed.annotations,
            ips=sandbox.ip.split(",") if sandbox.ip else [],
        )

    def all(self) -> list[criapi.PodSandbox]:
        return [self._list_entry(sandbox) for sandbox in self._node.records.sandboxes.values()]

    def _list_entry(self, sandbox: Sandbox) -> criapi.PodSandbox:
        state = SandboxState.READY if self.is_ready(sandbox) else SandboxState.NOTREADY
        config = sandbox.config
        return criapi.PodSandbox(
            sandbox.id, config.metadata, state, sandbox.created_at, dict(config.labels), dict(config.annotations)
        )


def _write_network_sysctls(namespace: str, sysctls: list[tuple[str, str]]) -> None:
    """Write ``(path below /proc/sys, value)`` sysctls in the network namespace at the path ``namespace``."""
    for path, value in sysctls:
        try:
            with netns.entered(namespace):
                Path("/proc/sys", path).write_text(value)
        except OSError as error:
            raise RuntimeServiceError(f"sandbox: /proc/sys/{path}: {error.strerror}") from error
