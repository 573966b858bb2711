"""Identifies and kills processes, safely against pid reuse."""

import _signal  # type: ignore[import-not-found]
import itertools
import posix
import time

from . import syscalls

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

_MAX_PIDFDS = 256  # open at a time
_START_TIME_FIELD = 19  # in /proc/PID/stat, counted from the state


def start_time(pid: int) -> int:
    """Return a process's start time in clock ticks since boot, or 0 if it has exited or is a zombie.

    Together with the pid, it identifies the process uniquely.
    """
    try:
        with open(f"/proc/{pid}/stat", "rb") as file:
            fields = file.read().rpartition(b")")[2].split()
        return 0 if fields[0] in (b"Z", b"X") else int(fields[_START_TIME_FIELD])
    except OSError, IndexError:
        return 0


def kill_process(pid: int, started: int | None = None) -> None:
    """SIGKILL a process.

    If ``started`` is given, do so only if its :func:`start_time` matches, to guard against pid reuse.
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
    """SIGKILL the pids that ``listed`` returns until there are none.

    Return the survivors once their number has not fallen for ``seconds``: a busy machine ends them slowly.
    To guard against pid reuse, each is opened as a pidfd and listed again before it is killed.
    """
    deadline = 0.0
    fewest = None
    while pids := listed():
        if fewest is None or len(pids) < fewest:
            fewest = len(pids)
            deadline = time.monotonic() + seconds
        elif time.monotonic() >= deadline:
            break
        for chunk in itertools.batched(sorted(pids), _MAX_PIDFDS, strict=False):
            _kill_if_still_listed(chunk, listed)
        time.sleep(0.002)
    return pids


def _kill_if_still_listed(pids: tuple[int, ...], listed: Callable[[], set[int]]) -> None:
    pidfds = {}
    for pid in pids:
        try:
            pidfds[pid] = syscalls.pidfd_open(pid)
        except OSError:  # it has exited
            continue

    still_listed = listed()
    for pid, pidfd in pidfds.items():
        try:
            if pid in still_listed:
                syscalls.pidfd_send_signal(pidfd, _signal.SIGKILL)
        except ProcessLookupError:
            pass
        finally:
            posix.close(pidfd)


def kill_all(cgroups: list[str]) -> None:
    """Kill every process in the container's cgroup or, without cgroups, all our children (orphans included, as
    subreaper).
    """
    own_pid = posix.getpid()

    def members() -> set[int]:
        if cgroups:
            words = lines(cgroups[0] + "/cgroup.procs")
        else:
            words = " ".join(lines(f"/proc/self/task/{own_pid}/children")).split()
        return {int(word) for word in words} - {0, own_pid}

    kill_listed(members, 1.0 if cgroups else 0.03)  # our children are listed until we reap them


def live_thread(pid: int) -> int:
    """Return the id under which ``/proc`` shows a process's memory, files and namespaces.

    That is its pid, unless its first thread has exited while others go on, as after ``pthread_exit``.
    """
    if start_time(pid):
        return pid
    return next((thread for thread in _threads(pid) if start_time(thread)), pid)


def _threads(pid: int) -> list[int]:
    try:
        return [int(name) for name in posix.listdir(f"/proc/{pid}/task")]
    except OSError:  # it has exited
        return []


def children(pid: int) -> list[int]:
    """Return the children of all of a process's threads; none if it has exited."""
    listings = (line for thread in _threads(pid) for line in lines(f"/proc/{pid}/task/{thread}/children"))
    return [int(word) for line in listings for word in line.split()]


def mount_namespace(pid: int) -> int:
    """Return the inode of a process's mount namespace; 0 if it has exited, or is another user's."""
    try:
        return posix.stat(f"/proc/{live_thread(pid)}/ns/mnt").st_ino
    except OSError:
        return 0


def kill_adopted(adopters: list[int], namespace: int) -> None:
    """Kill the children of ``adopters`` that are in the mount namespace which the descriptor ``namespace`` holds.

    A subreaper gets only the orphans of its own PID namespace. In one that containers share, they go to its first
    process, as do the children of each that is killed here.
    """
    inode = posix.fstat(namespace).st_ino
    kill_listed(lambda: {pid for each in adopters for pid in children(each) if mount_namespace(pid) == inode}, 1.0)


def reap_all() -> None:
    """Reap all children after a failed launch; they leave the cgroup only when reaped."""
    while True:
        try:
            posix.waitpid(-1, 0)
        except ChildProcessError:
            return


def lines(path: str) -> list[str]:
    """Return a file's lines, or none if it cannot be read."""
    try:
        with open(path, encoding="utf-8") as file:
            return file.read().splitlines()
    except OSError:
        return []
