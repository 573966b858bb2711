"""Stops and continues the processes of containers with signals, which needs neither root nor a cgroup.

A container's processes are those in its mount namespace, and their descendants. Parents stop first and continue last,
so that none finds a child stopped: a shell would take that for Ctrl-Z.
"""

import contextlib
import os
import signal
from collections.abc import Collection
from pathlib import Path
from typing import NamedTuple

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.shim.processes import live_thread
from minik8s.util import wait

#: A process stops only when its system call has ended, which on a slow disk may be a long fsync.
_STOP_SECONDS = 20.0
_POLL_SECONDS = 0.005
#: In ``/proc/PID/stat``: stopped, stopped by a debugger, and exited.
_HALTED_STATES = (b"T", b"t", b"Z", b"X")


class _Process(NamedTuple):
    pid: int
    parent: int


def namespace_of(pid: int) -> str:
    """Return the mount namespace of a container's first process. Raises RuntimeServiceError unless it is its own."""
    namespace = _namespace(pid)
    if not namespace or namespace in (_namespace(os.getpid()), _namespace(_parent(pid))):
        raise RuntimeServiceError("its processes cannot be told from the machine's")
    return namespace


def stop(namespaces: Collection[str], stopped: set[int]) -> None:
    """Stop every process of these mount namespaces, and add the pids of those that were running to ``stopped``.

    Blocks until all threads have stopped. Raises RuntimeServiceError.
    """
    were_halted = False
    for _ in wait.attempts(_STOP_SECONDS, _POLL_SECONDS):
        running = {process.pid: process for process in _members(namespaces) if not _is_halted(process.pid)}
        if were_halted and not running:  # a second pass finds the child of a parent that has just forked and exited
            return
        were_halted = not running
        for pid in [pid for pid, process in running.items() if process.parent not in running]:
            stopped.add(pid)
            _send(pid, signal.SIGSTOP)
    raise RuntimeServiceError(f"a process has not stopped within {_STOP_SECONDS:g} s")


def resume(namespaces: Collection[str], stopped: Collection[int] | None = None) -> None:
    """Continue the processes of these mount namespaces: those that :func:`stop` has ``stopped``, or else all."""
    for process in reversed(_members(namespaces)):
        if stopped is None or process.pid in stopped:
            _send(process.pid, signal.SIGCONT)


def _members(namespaces: Collection[str]) -> list[_Process]:
    """Return the processes in these mount namespaces and their descendants, each parent before its children."""
    parents = {pid: _parent(pid) for pid in map(int, filter(str.isdecimal, os.listdir("/proc")))}
    children: dict[int, list[int]] = {}
    for pid, parent in parents.items():
        children.setdefault(parent if parent in parents else 0, []).append(pid)
    members = []
    pending = [(pid, False) for pid in children.get(0, ())]
    while pending:
        pid, is_member = pending.pop()
        is_member = is_member or _namespace(pid) in namespaces
        if is_member:
            members.append(_Process(pid, parents[pid]))
        pending += [(child, is_member) for child in children.get(pid, ())]
    return members


def _namespace(pid: int) -> str:
    try:
        return os.readlink(f"/proc/{live_thread(pid)}/ns/mnt")
    except OSError:  # it has exited, or is another user's
        return ""


def _stat(directory: Path) -> list[bytes]:
    """Return the state and the parent of a process or a thread."""
    try:
        return (directory / "stat").read_bytes().rpartition(b")")[2].split()[:2]
    except FileNotFoundError, ProcessLookupError:
        return [b"X", b"0"]


def _parent(pid: int) -> int:
    return int(_stat(Path(f"/proc/{pid}"))[1])


def _is_halted(pid: int) -> bool:
    try:
        threads = list(Path(f"/proc/{pid}/task").iterdir())
    except FileNotFoundError, ProcessLookupError:
        return True
    return all(_stat(thread)[0] in _HALTED_STATES for thread in threads)


def _send(pid: int, number: signal.Signals) -> None:
    try:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)
    except PermissionError:
        raise RuntimeServiceError(f"the kubelet may not send signals to process {pid}") from None
