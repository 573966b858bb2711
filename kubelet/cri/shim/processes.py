"""Identifies and kills processes, safely against pid reuse."""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import posix
import time

from . import syscalls

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

_HELD = 256  # descriptors at a time


def start_time(pid: int) -> int:
    """Return a process's start time in clock ticks since boot, or 0 if it has exited or is a zombie.

    Together with the pid, it identifies the process uniquely.
    """
    try:
        with open(f"/proc/{pid}/stat", "rb") as file:
            fields = file.read().rpartition(b")")[2].split()
        return 0 if fields[0] in (b"Z", b"X") else int(fields[19])
    except (OSError, IndexError):
        return 0


def kill_process(pid: int, started: int | None = None) -> None:
    """SIGKILL a process. If ``started`` is given, do so only if its :func:`start_time` matches, to guard against pid
    reuse.
    """
    try:
        handle = syscalls.pidfd_open(pid)
    except OSError:  # no such process
        return
    try:
        if started is None or start_time(pid) == started != 0:
            syscalls.pidfd_send_signal(handle, _signal.SIGKILL)
    except ProcessLookupError:
        pass
    finally:
        posix.close(handle)


def kill_listed(listed: Callable[[], set[int]], seconds: float) -> set[int]:
    """SIGKILL the pids that ``listed`` returns until there are none; return the survivors after ``seconds``.

    To guard against pid reuse, each is opened as a pidfd and listed again before it is killed.
    """
    deadline = time.monotonic() + seconds
    while (found := listed()) and time.monotonic() < deadline:
        for chunk in _chunks(sorted(found)):
            held = {}
            for pid in chunk:
                try:
                    held[pid] = syscalls.pidfd_open(pid)
                except OSError:  # it ended
                    continue
            still = listed()
            for pid, handle in held.items():
                try:
                    if pid in still:
                        syscalls.pidfd_send_signal(handle, _signal.SIGKILL)
                except ProcessLookupError:
                    pass
                finally:
                    posix.close(handle)
        time.sleep(0.002)
    return found


def _chunks(pids: list[int]) -> list[list[int]]:
    return [pids[start : start + _HELD] for start in range(0, len(pids), _HELD)]


def kill_all(cgroups: list[str]) -> None:
    """Kill every process in the container's cgroup or, without cgroups, all our children (orphans included, as
    subreaper).
    """
    own = posix.getpid()

    def members() -> set[int]:
        if cgroups:
            words = lines(cgroups[0] + "/cgroup.procs")
        else:
            words = " ".join(lines(f"/proc/self/task/{own}/children")).split()
        return {int(word) for word in words} - {0, own}

    kill_listed(members, 1.0 if cgroups else 0.03)  # our children are listed until we reap them


def reap_all() -> None:
    """Reap all children after a failed launch; they leave the cgroup only when reaped."""
    while True:
        try:
            posix.waitpid(-1, 0)
        except ChildProcessError:
            return


def lines(path: str) -> list[str]:
    try:
        with open(path, encoding="utf-8") as file:
            return file.read().splitlines()
    except OSError:
        return []
