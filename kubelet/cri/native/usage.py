"""Measures a container's resource usage from its cgroup, or from its processes if it has no cgroup."""

import errno
import os
import re
from collections.abc import Collection
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from minik8s.kubelet.cri.native.cgroups import Cgroups
from minik8s.kubelet.cri.shim.processes import children, live_thread, mount_namespace

_ENDED = (FileNotFoundError, ProcessLookupError)
# In ``status``
_ANONYMOUS = re.compile(rb"^RssAnon:\s+(\d+)", re.MULTILINE)
_ANONYMOUS_OR_SHARED = re.compile(rb"^Rss(?:Anon|Shmem):\s+(\d+)", re.MULTILINE)
_NAMESPACE_PIDS = re.compile(rb"^NSpid:(.*)", re.MULTILINE)
#: In ``smaps``, the device, the inode and the proportional size of a mapping that is shared and writable.
_WRITABLE_SHARE = re.compile(rb"^\S+ rw.s \S+ (\w+):(\w+) (\d+) .*\n(?:[A-Z].*\n)*?Pss:\s+(\d+)", re.MULTILINE)
# Indexes into the result of _stat
_PPID = 1
_OWN_TIMES = slice(11, 13)  # utime and stime
_REAPED_TIMES = slice(13, 15)  # cutime and cstime: those of the children that it has waited for
_START_TIME = 19

#: A device and an inode.
type _File = tuple[int, int]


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
        status = os.statvfs(f"/proc/{live_thread(pid)}/root")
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
    """Sum the usage of all descendants of the container's monitor, and of its orphans in a shared PID namespace.

    File pages do not count, because they cannot be attributed without a cgroup.
    """
    monitor = _stat(pid)[_PPID]
    ticks = sum(_stat(monitor)[_REAPED_TIMES])
    pids = _with_descendants([*children(monitor), *_with_mounts_of(pid, _adopted(pid))])
    for each in pids:
        with suppress(*_ENDED):
            stat = _stat(each)
            ticks += sum(stat[_OWN_TIMES]) + sum(stat[_REAPED_TIMES])
    anonymous = _resident(pids, _ANONYMOUS)
    used = sum(charged([pids])[0].values()) if len(pids) > 1 or upper_bound(pids) > anonymous else anonymous
    return Usage(ticks * 1_000_000_000 // os.sysconf("SC_CLK_TCK"), used, used, min(used, anonymous), len(pids))


def memory(pid: int) -> int:
    """Return the bytes that the processes of the container with main process ``pid`` use; 0 if it has exited."""
    try:
        return _process_usage(pid).usage
    except _ENDED:
        return 0


def processes(pid: int) -> list[int]:
    """Return the processes of the container whose main process is ``pid``, in any runtime; none if it has exited.

    Its parent also has its execs and orphans, unless the first process of a shared PID namespace adopts those.
    Both may have the processes of the pod's other containers too, which are in other mount namespaces.
    """
    try:
        others = [child for child in children(_stat(pid)[_PPID]) if child != pid]
        return _with_descendants([pid, *_with_mounts_of(pid, [*others, *_adopted(pid)])])
    except _ENDED:
        return []


def _adopted(pid: int) -> list[int]:
    """Return the children of the first process in the PID namespace of ``pid``, if a pod's containers share that."""
    numbers = _pids_by_namespace(pid)
    if len(numbers) < 2 or numbers[-1] == 1:
        return []
    first = _first_in_namespace(pid, _stat(pid)[_START_TIME])
    return children(first) if first else []


@lru_cache(1024)
def _first_in_namespace(pid: int, _start_time: int) -> int:
    """Return the first process in the PID namespace of ``pid``, which outlives it; 0 if it cannot be examined."""
    for other in map(int, filter(str.isdecimal, os.listdir("/proc"))):
        with suppress(*_ENDED, PermissionError):
            is_first = _pids_by_namespace(other)[-1:] == [1]
            if is_first and os.path.samefile(f"/proc/{live_thread(pid)}/ns/pid", f"/proc/{other}/ns/pid"):
                return other
    return 0


def _pids_by_namespace(pid: int) -> list[int]:
    """Return a process's pid in each of its PID namespaces, from ours inwards."""
    found = _NAMESPACE_PIDS.search(Path(f"/proc/{pid}/status").read_bytes())
    return list(map(int, found[1].split())) if found else []


def _with_mounts_of(pid: int, others: list[int]) -> list[int]:
    namespace = mount_namespace(pid) if others else 0
    return [other for other in others if namespace and mount_namespace(other) == namespace]


def _with_descendants(roots: list[int]) -> list[int]:
    pids = list(dict.fromkeys(roots))
    for pid in pids:  # it grows by the children of each
        pids += children(pid)
    return list(dict.fromkeys(pids))


def upper_bound(pids: list[int]) -> int:
    """Return the bytes of these processes' anonymous and shared memory. A page that they share counts for each."""
    return _resident(pids, _ANONYMOUS_OR_SHARED) + sum(sum(_memfds(pid).values()) for pid in pids)


def _resident(pids: list[int], fields: re.Pattern[bytes]) -> int:
    kilobytes = 0
    for pid in pids:
        with suppress(*_ENDED):
            kilobytes += sum(map(int, fields.findall(Path(f"/proc/{live_thread(pid)}/status").read_bytes())))
    return kilobytes * 1024


def _memfds(pid: int) -> dict[_File, int]:
    """Return the bytes in each memfd that a process has open. Huge pages do not count as memory."""
    sizes = {}
    folder = f"/proc/{live_thread(pid)}/fd"
    with suppress(*_ENDED, PermissionError):
        for name in os.listdir(folder):
            with suppress(*_ENDED):
                if os.readlink(f"{folder}/{name}").startswith("/memfd:"):
                    info = os.stat(f"{folder}/{name}")
                    if info.st_blksize == os.sysconf("SC_PAGE_SIZE"):
                        sizes[info.st_dev, info.st_ino] = info.st_blocks * 512
    return sizes


def charged(containers: list[list[int]], counted: Collection[int] = ()) -> list[dict[int, int]]:
    """Return, for the processes of each container, the bytes that a cgroup would charge and could not reclaim.

    A page is divided among the processes that map it. The kernel walks the page tables for this, so it is slow.
    An open memfd counts whole, mapped or not, for the first process that has it. A process counts for the first
    container that has it. The files on the devices ``counted`` are left out.
    """
    owners: dict[int, int] = {}  # pid -> the index of its container
    for index, pids in enumerate(containers):
        for pid in pids:
            owners.setdefault(pid, index)
    memfds: dict[_File, tuple[int, int]] = {}  # -> its first process, and its size
    for pid in owners:
        for file, size in _memfds(pid).items():
            memfds.setdefault(file, (pid, size))

    sizes = [
        _shares([pid for pid in pids if owners[pid] == index], counted, memfds) for index, pids in enumerate(containers)
    ]
    for pid, size in memfds.values():
        sizes[owners[pid]][pid] = sizes[owners[pid]].get(pid, 0) + size
    return sizes


def _shares(pids: list[int], devices: Collection[int], files: Collection[_File]) -> dict[int, int]:
    """Return the bytes of each process's anonymous and shared memory, without these ``files`` and ``devices``."""
    sizes = {}
    untraceable = []
    for pid in pids:
        with suppress(*_ENDED):
            if (share := _share(live_thread(pid), devices, files)) is None:
                untraceable.append((_resident([pid], _ANONYMOUS), pid))
            else:
                sizes[pid] = share
    if untraceable:  # the largest may have all the pages of the others
        size, pid = max(untraceable)
        sizes[pid] = max(0, size - sum(sizes.values()))
    return sizes


def _share(pid: int, devices: Collection[int], files: Collection[_File]) -> int | None:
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
    shmem = kilobytes["Pss_Shmem:"] and min(kilobytes["Pss_Shmem:"], _writable_share(pid, devices, files))
    return (max(0, kilobytes["Pss_Anon:"] - kilobytes["LazyFree:"]) + shmem) * 1024


def _writable_share(pid: int, devices: Collection[int], files: Collection[_File]) -> int:
    """Return the kilobytes of a process's share in the shared mappings that it can write to.

    A cgroup charges a page to its first writer, and so not to a process that only reads or runs a file of a tmpfs.
    """
    try:
        mappings = _WRITABLE_SHARE.findall(Path(f"/proc/{pid}/smaps").read_bytes())
    except PermissionError:  # it has just changed its user
        return 0
    kilobytes = 0
    for major, minor, inode, size in mappings:
        device = os.makedev(int(major, 16), int(minor, 16))
        if device not in devices and (device, int(inode)) not in files:
            kilobytes += int(size)
    return kilobytes


def _stat(pid: int) -> list[int]:
    """Return the fields of ``/proc/PID/stat`` that follow the command name. The first, the state, is replaced by 0."""
    text = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2]
    return [0, *map(int, text.split()[1:])]
