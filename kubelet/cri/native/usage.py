"""Measures a container's resource usage from its cgroup, or from its processes if it has no cgroup."""

import errno
import os
import re
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from minik8s.kubelet.cri.native.cgroups import Cgroups

_ENDED = (FileNotFoundError, ProcessLookupError)
_RESIDENT_SHMEM = re.compile(rb"^RssShmem:\s+(\d+)", re.MULTILINE)
#: In ``smaps``, the device and the proportional size of a mapping that is shared and writable.
_WRITABLE_SHARE = re.compile(rb"^\S+ rw.s \S+ (\S+) .*\n(?:[A-Z].*\n)*?Pss:\s+(\d+)", re.MULTILINE)
# Indexes into the result of _stat
_PPID = 1
_OWN_TIMES = slice(11, 13)  # utime and stime
_REAPED_TIMES = slice(13, 15)  # cutime and cstime: those of the children that it has waited for


class Usage(NamedTuple):
    """A container's usage: ``cpu`` in cumulative nanoseconds, a count of ``processes``, and memory in bytes.

    ``working_set`` excludes inactive file cache.
    """

    cpu: int
    working_set: int
    usage: int
    rss: int
    processes: int


def measure(cgroups: Cgroups, path: str, pid: int) -> Usage | None:
    """Return the usage of the container with cgroup ``path`` and main process ``pid``, or None if it has exited."""
    try:
        return _cgroup_usage(cgroups, path, pid) if cgroups.available else _process_usage(pid)
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ESRCH, errno.ENODEV):  # ENODEV: an open cgroup was removed
            raise
        return None


def root_filesystem(pid: int) -> tuple[int, int] | None:
    """Return the bytes and inodes in use on the upper file system of a container's root, or None if it is exiting."""
    try:
        status = os.statvfs(f"/proc/{pid}/root")
    except (*_ENDED, PermissionError):
        return None
    return (status.f_blocks - status.f_bfree) * status.f_frsize, status.f_files - status.f_ffree


# --- cgroups ----------------------------------------------------------------------------------------------------


def _cgroup_usage(cgroups: Cgroups, path: str, pid: int) -> Usage:
    """Read the usage from a v1 or v2 cgroup. Without a memory controller, measure the processes instead."""
    mounts = cgroups.hierarchies.mounts
    if cgroups.hierarchies.version == 2:
        base = Path(mounts[""], cgroups.root, path)
        cpu = _fields(base / "cpu.stat")["usage_usec"] * 1000
        if not (base / "memory.stat").exists():  # no memory controller
            return _process_usage(pid)._replace(cpu=cpu)
        memory = _fields(base / "memory.stat")
        used = int((base / "memory.current").read_text())
        return _usage(cpu, used, memory["inactive_file"], memory["anon"], _number(base / "pids.current"))
    if "memory" not in mounts:
        return _process_usage(pid)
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


def _process_usage(pid: int) -> Usage:
    """Sum the usage of all descendants of the container's monitor, which adopts orphans.

    File pages do not count, because they cannot be attributed without a cgroup.
    """
    monitor = _stat(pid)[_PPID]
    ticks = sum(_stat(monitor)[_REAPED_TIMES])
    pids = _with_descendants(_children(monitor))
    for each in pids:
        with suppress(*_ENDED):
            stat = _stat(each)
            ticks += sum(stat[_OWN_TIMES]) + sum(stat[_REAPED_TIMES])
    anonymous = _resident_anonymous(pids)
    used = sum(charged(pids).values()) if len(pids) > 1 or _resident_shmem(pids) else anonymous
    return Usage(ticks * 1_000_000_000 // os.sysconf("SC_CLK_TCK"), used, used, min(used, anonymous), len(pids))


def memory(pid: int) -> int:
    """Return the bytes that the processes of the container with main process ``pid`` use; 0 if it has exited."""
    try:
        return _process_usage(pid).usage
    except _ENDED:
        return 0


def processes(pid: int) -> list[int]:
    """Return the processes of the container whose main process is ``pid``, in any runtime; none if it has exited.

    Its parent also has its execs and orphans. containerd's has the pod's other containers too, in other namespaces.
    """
    try:
        others = [child for child in _children(_stat(pid)[_PPID]) if child != pid]
    except _ENDED:
        return []
    return _with_descendants([pid, *(other for other in others if _have_same_mounts(pid, other))])


def _have_same_mounts(first: int, second: int) -> bool:
    try:
        return os.path.samefile(f"/proc/{first}/ns/mnt", f"/proc/{second}/ns/mnt")
    except (*_ENDED, PermissionError):
        return False


def _with_descendants(roots: list[int]) -> list[int]:
    pids = list(roots)
    for pid in pids:  # it grows by the children of each
        with suppress(*_ENDED):
            pids += _children(pid)
    return list(dict.fromkeys(pids))


def upper_bound(pids: list[int]) -> int:
    """Return the bytes of these processes' anonymous and shared memory. A page that they share counts for each."""
    return _resident_anonymous(pids) + _resident_shmem(pids)


def _resident_shmem(pids: list[int]) -> int:
    kilobytes = 0
    for pid in pids:
        with suppress(*_ENDED):
            kilobytes += sum(map(int, _RESIDENT_SHMEM.findall(Path(f"/proc/{pid}/status").read_bytes())))
    return kilobytes * 1024


def _resident_anonymous(pids: list[int]) -> int:
    pages = 0
    for pid in pids:
        with suppress(*_ENDED):
            resident, file_backed = Path(f"/proc/{pid}/statm").read_bytes().split()[1:3]
            pages += int(resident) - int(file_backed)
    return pages * os.sysconf("SC_PAGE_SIZE")


def charged(pids: list[int], counted: Collection[int] = ()) -> dict[int, int]:
    """Return the bytes of each process's anonymous and shared memory that a cgroup would charge, and could not reclaim.

    A page is divided among the processes that map it. The kernel walks the page tables for this, so it is slow.
    The files on the devices ``counted`` are left out.
    """
    sizes = {}
    untraceable = []
    for pid in pids:
        with suppress(*_ENDED):
            if (share := _share(pid, counted)) is None:
                untraceable.append((_resident_anonymous([pid]), pid))
            else:
                sizes[pid] = share
    if untraceable:  # the largest may have all the pages of the others
        size, pid = max(untraceable)
        sizes[pid] = max(0, size - sum(sizes.values()))
    return sizes


def _share(pid: int, counted: Collection[int]) -> int | None:
    """Return a process's share of anonymous and shared memory, without what it has given back with ``MADV_FREE``.

    Return None if the kernel does not tell: the process may not be traced, or Linux is older than 5.3.
    """
    try:
        lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()[1:]
    except PermissionError:
        return None
    kilobytes = {name: int(value) for name, value, _unit in map(str.split, lines)}
    if "Pss_Anon:" not in kilobytes:
        return None
    shmem = kilobytes["Pss_Shmem:"] and min(kilobytes["Pss_Shmem:"], _writable_share(pid, counted))
    return (max(0, kilobytes["Pss_Anon:"] - kilobytes["LazyFree:"]) + shmem) * 1024


def _writable_share(pid: int, counted: Collection[int]) -> int:
    """Return the kilobytes of a process's share in the shared mappings that it can write to.

    A cgroup charges a page to its first writer, and so not to a process that only reads or runs a file of a tmpfs.
    """
    try:
        mappings = _WRITABLE_SHARE.findall(Path(f"/proc/{pid}/smaps").read_bytes())
    except PermissionError:  # it has just changed its user
        return 0
    left_out = {b"%02x:%02x" % (os.major(device), os.minor(device)) for device in counted}
    return sum(int(size) for device, size in mappings if device not in left_out)


def _stat(pid: int) -> list[int]:
    """Return the fields of ``/proc/PID/stat`` that follow the command name. The first, the state, is replaced by 0."""
    text = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2]
    return [0, *map(int, text.split()[1:])]


def _children(pid: int) -> list[int]:
    children: list[int] = []
    for task in Path(f"/proc/{pid}/task").iterdir():
        with suppress(*_ENDED):  # a thread
            children += map(int, (task / "children").read_bytes().split())
    return children
