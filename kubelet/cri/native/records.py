"""Persists sandbox and container records, the source of truth across kubelet restarts.

The kubelet writes ``<root>/sandboxes/<id>/sandbox.json`` and ``<root>/containers/<id>/container.json``; beside the
latter the monitor writes ``user``, ``started`` and ``exit`` (see ``shim/monitor.py``). A corrupt record is set aside
and its backup copy is used. A container that may still be running is never removed because of an unreadable file.
"""

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import orjson

from minik8s.kubelet import criapi
from minik8s.util.host import statefile, trees

logger = logging.getLogger(__name__)

_SYNC_SECONDS = 1.0
#: For a container whose writable layer is on the tmpfs ``scratch`` (see ``shim/rootfs.py``).
_WRITES_COUNT = (
    "on this node's file system, the files that a container writes count as its memory: "
    "write to an emptyDir, or put MK8S_HOME on ext4, XFS or Btrfs"
)


@dataclass(slots=True)
class Sandbox:
    """The record of a sandbox, stored as ``sandbox.json``."""

    id: str
    config: criapi.PodSandboxConfig
    created_at: int
    mode: str  # root, user or plain: see privileges.py
    cgroup: str = ""
    pid: int = 0  # of the pause process
    start_time: int = 0  # the pause process's start time in clock ticks, to detect pid reuse
    boot_id: str = ""
    ip: str = ""  # one per IP family, comma-separated
    stopped: bool = False
    users: int = 0  # the first of its 65,536 user ids on the host; 0: it has the host's users
    pod_network: bool = False  # whether it has its own pod IP


@dataclass(slots=True)
class ContainerRecord:
    """The record of a container, stored as ``container.json``. Times are in nanoseconds since the epoch."""

    id: str
    sandbox_id: str
    config: criapi.ContainerConfig
    image_ref: str
    stop_signal: str
    created_at: int
    log_path: str
    # What the monitor wrote
    pid: int = 0
    start_time: int = 0
    started_at: int = 0
    finished_at: int = 0
    exit_code: int = 0
    oom_killed: bool = False
    message: str = ""
    reason: str = ""

    @property
    def state(self) -> criapi.ContainerState:
        if self.finished_at:
            return criapi.ContainerState.EXITED
        return criapi.ContainerState.RUNNING if self.started_at else criapi.ContainerState.CREATED


class Records:
    """A write-through cache of the sandbox and container records on disk."""

    def __init__(self, root: str) -> None:
        self.root = Path(root)
        self.sandboxes: dict[str, Sandbox] = {}
        self.containers: dict[str, ContainerRecord] = {}
        self._unsynced: set[Path] = set()

    def load(self) -> None:
        for kind in ("sandboxes", "containers"):
            (self.root / kind).mkdir(parents=True, exist_ok=True, mode=0o700)
        self.sandboxes = {s.id: s for s in self._read("sandboxes", "sandbox.json", _decode_sandbox)}
        self.containers = {c.id: c for c in self._read("containers", "container.json", _decode_container)}
        for record in self.containers.values():
            self.refresh(record)

    def _read[Record](self, kind: str, name: str, decode: Callable[[dict[str, Any]], Record]) -> list[Record]:
        """Load the record ``name`` from each subdirectory of ``kind``, and remove the subdirectories that have none."""
        records = []
        for directory in filter(Path.is_dir, (self.root / kind).iterdir()):
            record = statefile.load(directory / name, lambda data: decode(orjson.loads(data)))
            if record is not None:
                records.append(record)
            elif any(directory.glob("*.damaged")) or _has_shim(directory):
                logger.error("%s is left alone: nothing tells what runs there", directory)
            else:
                # The kubelet died while creating or removing it, so nothing refers to it.
                trees.remove(directory)
        return records

    def _save(self, path: Path, record: Any) -> None:
        """Write a record at once and fsync it later in the background, since a reboot ends all containers anyway."""
        path.parent.mkdir(mode=0o700, exist_ok=True)
        statefile.save(path, orjson.dumps(record), durable=False)
        if not self._unsynced:
            asyncio.get_running_loop().call_later(_SYNC_SECONDS, self._sync)
        self._unsynced |= {path, path.parent, path.parent.parent}

    def _sync(self) -> None:
        paths = self._unsynced
        self._unsynced = set()
        asyncio.get_running_loop().run_in_executor(None, _sync_all, paths)

    def sandbox_directory(self, id: str) -> Path:
        return self.root / "sandboxes" / id

    def container_directory(self, id: str) -> Path:
        return self.root / "containers" / id

    def save_sandbox(self, sandbox: Sandbox) -> None:
        self._save(self.sandbox_directory(sandbox.id) / "sandbox.json", sandbox)
        self.sandboxes[sandbox.id] = sandbox

    def save_container(self, record: ContainerRecord) -> None:
        self._save(self.container_directory(record.id) / "container.json", record)
        self.containers[record.id] = record

    def remove_sandbox(self, id: str) -> None:
        trees.remove(self.sandbox_directory(id))
        self.sandboxes.pop(id, None)

    async def remove_container(self, id: str) -> None:
        # The record goes first: the next start removes any directory that has none.
        directory = self.container_directory(id)
        await asyncio.to_thread(statefile.remove, directory / "container.json")
        self.containers.pop(id, None)
        await asyncio.to_thread(trees.remove, directory)  # it may hold very many files

    def refresh(self, record: ContainerRecord) -> None:
        """Update a record from the ``started`` and ``exit`` files that its monitor wrote."""
        directory = self.container_directory(record.id)
        try:
            pid, start_time, started_at = map(int, (directory / "started").read_text().split())
            record.pid = pid
            record.start_time = start_time
            record.started_at = started_at
        except FileNotFoundError, ValueError:
            pass
        try:
            head, _, message = (directory / "exit").read_text(errors="replace").partition("\n")
            code, oom, finished_at = head.split()
        except FileNotFoundError, ValueError:
            return
        record.exit_code = int(code)
        record.oom_killed = oom == "1"
        record.finished_at = int(finished_at)
        record.message = _WRITES_COUNT if record.oom_killed and (directory / "scratch").exists() else message
        record.reason = reason(record)

    def user(self, id: str) -> criapi.ContainerUser | None:
        """Return the identity that a container started with, or None if its monitor has recorded no valid one."""
        try:
            line = (self.container_directory(id) / "user").read_text()
            uid, gid, *groups = map(int, line.split())
        except FileNotFoundError, ValueError:
            return None
        if not line.endswith("\n") or not all(0 <= number < 1 << 31 for number in (uid, gid, *groups)):
            return None
        return criapi.ContainerUser(uid, gid, tuple(groups))

    def write_exit(self, record: ContainerRecord, code: int, finished_at: int, message: str) -> None:
        """Write the ``exit`` file of a container in place of its monitor, which has ended."""
        text = f"{code} 0 {finished_at}\n{message}"
        try:
            statefile.write(self.container_directory(record.id) / "exit", text.encode(), durable=False)
        except OSError:  # a full disk, or a concurrent purge; the next kubelet will also find the container dead
            record.exit_code = code
            record.finished_at = finished_at
            record.message = message
            record.reason = reason(record)
            return
        self.refresh(record)


def reason(record: ContainerRecord) -> str:
    """Return the ``reason`` of a container's terminated state."""
    if not record.started_at:
        return "StartError"
    if record.oom_killed:
        return "OOMKilled"
    return "Completed" if record.exit_code == 0 else "Error"


def _has_shim(directory: Path) -> bool:
    """Return whether a monitor is listening on the socket in this container directory."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as probe, contextlib.suppress(OSError):
        fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            probe.connect(f"/proc/self/fd/{fd}/shim.sock")
            return True
        finally:
            os.close(fd)
    return False


def _sync_all(paths: set[Path]) -> None:
    for path in paths:
        with contextlib.suppress(FileNotFoundError):  # removed meanwhile
            statefile.sync(path)


def _decode_sandbox(data: dict[str, Any]) -> Sandbox:
    config = data["config"]
    config["metadata"] = criapi.PodSandboxMetadata(**config["metadata"])
    config["dns_config"] = criapi.DNSConfig(**config["dns_config"])
    config["port_mappings"] = [criapi.PortMapping(**entry) for entry in config["port_mappings"]]
    for name in ("network", "pid", "ipc"):
        config[name] = criapi.NamespaceMode(config[name])
    return Sandbox(**{**data, "config": criapi.PodSandboxConfig(**config)})


def _decode_container(data: dict[str, Any]) -> ContainerRecord:
    config = data["config"]
    config["metadata"] = criapi.ContainerMetadata(**config["metadata"])
    config["mounts"] = [criapi.Mount(**entry) for entry in config["mounts"]]
    config["devices"] = [criapi.Device(**entry) for entry in config.get("devices") or ()]
    config["envs"] = [(name, value) for name, value in config["envs"]]
    config["resources"] = criapi.LinuxResources(**config["resources"])
    config["security"] = criapi.SecurityContext(**config["security"])
    return ContainerRecord(**{**data, "config": criapi.ContainerConfig(**config)})
