"""Measures a container's resource usage from its cgroup, or from its processes if it has no cgroup."""

import errno
import os
from pathlib import Path
from typing import NamedTuple

from minik8s.kubelet.cri.native.cgroups import Cgroups


class Usage(NamedTuple):
    """A container's usage: ``cpu`` in cumulative nanoseconds, a count of ``processes``, and memory in bytes.

    ``working_set`` excludes inactive file cache.
    """

    cpu: int
    working_set: int
    usage: int
    rss: int
    processes: int


def of(cgroups: Cgroups, path: str, pid: int) -> Usage | None:
    """Return the usage of the container with cgroup ``path`` and main process ``pid``, or None if it has exited."""
    try:
        return _of_cgroup(cgroups, path, pid) if cgroups.available else _of_processes(pid)
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ESRCH, errno.ENODEV):  # ENODEV: an open cgroup was removed
            raise
        return None


# --- cgroups ----------------------------------------------------------------------------------------------------


def _of_cgroup(cgroups: Cgroups, path: str, pid: int) -> Usage:
    mounts = cgroups.hierarchies.mounts
    if cgroups.hierarchies.version == 2:
        base = Path(mounts[""], cgroups.root, path)
        cpu = _fields(base / "cpu.stat")["usage_usec"] * 1000
        if not (base / "memory.stat").exists():  # no memory controller
            return _of_processes(pid)._replace(cpu=cpu)
        memory = _fields(base / "memory.stat")
        used = int((base / "memory.current").read_text())
        return _usage(cpu, used, memory["inactive_file"], memory["anon"], _number(base / "pids.current"))
    if "memory" not in mounts:
        return _of_processes(pid)
    base = Path(mounts["memory"], cgroups.root, path)
    cpu = int(Path(mounts["cpuacct"], cgroups.root, path, "cpuacct.usage").read_text()) if "cpuacct" in mounts else 0
    memory = _fields(base / "memory.stat")
    used = int((base / "memory.usage_in_bytes").read_text())
    processes = _number(Path(mounts["pids"], cgroups.root, path, "pids.current")) if "pids" in mounts else 0
    return _usage(cpu, used, memory["total_inactive_file"], memory["total_rss"], processes)


def _usage(cpu: int, used: int, inactive: int, rss: int, processes: int) -> Usage:
    return Usage(cpu, max(0, used - inactive), used, rss, processes)


def _number(path: Path) -> int:
    """Read an integer from a cgroup file; return 0 if the file does not exist."""
    return int(path.read_text()) if path.exists() else 0


def _fields(path: Path) -> dict[str, int]:
    pairs = (line.split() for line in path.read_text().splitlines())
    return {name: int(value) for name, value in pairs}


# --- processes --------------------------------------------------------------------------------------------------


def _of_processes(pid: int) -> Usage:
    """Sum the usage of all descendants of the container's monitor, which adopts orphans.

    Only anonymous memory counts, because file pages are shared and cannot be attributed without a cgroup.
    """
    monitor = _stat(pid)[1]
    spent, rss = sum(_stat(monitor)[13:15]), 0  # by its children that have ended
    todo = _children(monitor)
    page = os.sysconf("SC_PAGE_SIZE")
    processes = 0
    while todo:
        child = todo.pop()
        try:
            spent += sum(_stat(child)[11:15])
            resident, shared = Path(f"/proc/{child}/statm").read_text().split()[1:3]
            rss += (int(resident) - int(shared)) * page
            todo += _children(child)
            processes += 1
        except (FileNotFoundError, ProcessLookupError):  # it has just ended
            continue
    return Usage(spent * 1_000_000_000 // os.sysconf("SC_CLK_TCK"), rss, rss, rss, processes)


def _stat(pid: int) -> list[int]:
    """Return the fields of ``/proc/PID/stat`` from the state (index 0) on: 1 ppid, 11 utime, 12 stime, 13 cutime, 14
    cstime.
    """
    text = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2]
    return [0, *map(int, text.split()[1:])]


def _children(pid: int) -> list[int]:
    found: list[int] = []
    for task in Path(f"/proc/{pid}/task").iterdir():
        found += map(int, (task / "children").read_text().split())
    return found
