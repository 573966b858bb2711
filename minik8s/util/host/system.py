"""Hides the differences between Linux and macOS from the components that run on both: all that run no containers.

Linux reads ``/proc``, because importing psutil would slow every start and grow every process. Other systems ask psutil.
"""

import contextlib
import errno
import fcntl
import os
import sys
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from minik8s.util.linux import mounts, syscalls

if TYPE_CHECKING:
    import psutil

LINUX = sys.platform == "linux"
#: The error message for a request to run real pods on another system.
NO_CONTAINERS = (
    "pods that run containers need Linux: use hollow nodes (mk8s up --hollow-nodes 1; in pytest, hollow_nodes=1), "
    "or start Docker and run mk8s up --provider compose"
)
#: The clock ticks in a second.
TICKS = os.sysconf("SC_CLK_TCK")

#: macOS reports an unlimited hard limit of open files, but may refuse a soft limit above its OPEN_MAX.
_OPEN_MAX = 10240
#: The size of ``sun_path`` on macOS, including the final NUL.
_SOCKET_PATH_BYTES = 104
#: Indexes into :func:`_stat`.
_STATE = 0
_START_TIME = 19

# -- processes --


def _stat(pid: int) -> list[bytes]:
    """Return the fields of ``/proc/PID/stat`` after the command's name; none if the process is gone."""
    try:
        # The main thread's file, because qemu-user makes up the start time in an emulated process's own /proc/PID/stat.
        with open(f"/proc/{pid}/task/{pid}/stat", "rb", buffering=0) as file:
            return file.read().rpartition(b")")[2].split()
    except OSError:
        return []


def _psutil() -> Any:
    import psutil  # noqa: PLC0415

    return psutil


@contextlib.contextmanager
def _unless_gone() -> Iterator[None]:
    """Skip the rest of the block if a process that it inspects has exited or is closed to this user."""
    with contextlib.suppress(_psutil().Error):
        yield


def _process(pid: int) -> psutil.Process:
    return _psutil().Process(pid)


def start_time(pid: int) -> int:
    """Return a process's start time in clock ticks, since boot on Linux; 0 if it is gone or a zombie."""
    if LINUX:
        fields = _stat(pid)
        return int(fields[_START_TIME]) if fields and fields[_STATE] not in b"ZX" else 0
    with _unless_gone():
        process: Any = _process(pid)
        if process.status() != "zombie":
            # The public create_time() shifts when the clock is set, and the process would then look like another.
            return round(process._proc.create_time(monotonic=True) * TICKS)  # noqa: SLF001
    return 0


def age(pid: int) -> float:
    """Return the seconds since a process started; 0 if it is gone."""
    if LINUX:
        started = start_time(pid)
        return time.clock_gettime(time.CLOCK_BOOTTIME) - started / TICKS if started else 0.0
    with _unless_gone():
        return max(0.0, time.time() - _process(pid).create_time())
    return 0.0


def is_stopped(pid: int) -> bool:
    """Return whether a signal has stopped a process."""
    if LINUX:
        return _stat(pid)[:1] == [b"T"]
    with _unless_gone():
        return _process(pid).status() == "stopped"
    return False


def owner(pid: int) -> int | None:
    """Return the effective uid of a process; None if it is gone."""
    if LINUX:
        with contextlib.suppress(OSError):
            return os.stat(f"/proc/{pid}").st_uid
        return None
    with _unless_gone():
        return _process(pid).uids().effective
    return None


def children(pid: int) -> list[int]:
    """Return the processes that any thread of a process has started."""
    if not LINUX:
        with _unless_gone():
            return [child.pid for child in _process(pid).children()]
        return []
    pids: list[int] = []
    with contextlib.suppress(OSError):  # the process or one of its threads may end meanwhile
        for thread in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{thread}/children", "rb") as file:
                pids += map(int, file.read().split())
    return pids


def cpu_seconds(pid: int) -> float:
    """Return the CPU time that a process has used; 0 if it is gone."""
    with _unless_gone():
        times = _process(pid).cpu_times()
        return times.user + times.system
    return 0.0


def memory(pid: int) -> tuple[int, int]:
    """Return a process's virtual and resident size in bytes; zeros if it is gone."""
    if LINUX:
        with contextlib.suppress(OSError), open(f"/proc/{pid}/statm", "rb") as file:
            virtual, resident = (int(pages) * os.sysconf("SC_PAGE_SIZE") for pages in file.read().split()[:2])
            return virtual, resident
        return 0, 0
    with _unless_gone():
        sizes = _process(pid).memory_info()
        return sizes.vms, sizes.rss
    return 0, 0


def listener(port: int) -> tuple[str, int] | None:
    """Return the name and pid of the process that listens on a TCP port; None if this user can see none."""
    for process in _psutil().process_iter():  # only root may list all connections at once on macOS
        with _unless_gone():
            listeners = [connection for connection in process.net_connections("tcp") if connection.status == "LISTEN"]
            if any(connection.laddr[1] == port for connection in listeners):
                return process.name(), process.pid
    return None


def is_own_connection(client: tuple[str, int], server: tuple[str, int]) -> bool:
    """Return whether a process of this user holds the client's end of an IPv4 connection."""
    for process in _psutil().process_iter():
        with _unless_gone():
            if process.uids().effective == os.geteuid() and any(
                (connection.laddr, connection.raddr) == (client, server)
                for connection in process.net_connections("tcp4")
            ):
                return True
    return False


def cpu_count() -> int:
    """Return the number of CPUs that this process may use."""
    return len(os.sched_getaffinity(0)) if LINUX else os.cpu_count() or 1


# -- files --


def open_descriptors() -> list[int]:
    """Return this process's file descriptors, including the one that listed them."""
    return [int(name) for name in os.listdir("/proc/self/fd" if LINUX else "/dev/fd")]


def raise_open_file_limit() -> None:
    """Raise the soft limit of open files as far as the system allows. macOS starts every program with 256."""
    import resource  # noqa: PLC0415

    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    highest = hard if LINUX else max(soft, min(hard, _OPEN_MAX))
    resource.setrlimit(resource.RLIMIT_NOFILE, (highest, hard))


def sync(descriptor: int, *, data_only: bool = False) -> None:
    """Block until a file or directory is on the disk. ``data_only`` leaves out metadata that reading does not need.

    On macOS, fsync(2) only reaches the drive's cache, and F_FULLFSYNC empties that too.
    """
    if command := getattr(fcntl, "F_FULLFSYNC", None):
        try:
            fcntl.fcntl(descriptor, command)
            return
        except OSError as error:
            # A network or external file system may lack it. After a real I/O error, fsync could falsely succeed.
            if error.errno not in (errno.ENOTSUP, errno.ENOTTY, errno.EINVAL):
                raise
    if data_only and LINUX:
        os.fdatasync(descriptor)
    else:
        os.fsync(descriptor)


def allocate(descriptor: int, offset: int, size: int) -> None:
    """Extend a file with zeros. Linux also reserves their blocks, which a copy-on-write APFS could not promise."""
    if LINUX:
        os.posix_fallocate(descriptor, offset, size)
    elif os.fstat(descriptor).st_size < offset + size:
        os.ftruncate(descriptor, offset + size)


def mount_points() -> list[str]:
    """List all mount points, in mount order."""
    if not LINUX:
        return [mount.mountpoint for mount in _psutil().disk_partitions(all=True)]
    return [mount.mount_point for mount in mounts.read()]


@contextlib.contextmanager
def secret_file(content: bytes) -> Iterator[str]:
    """Yield the path of a private file with this content, for a library that reads keys only from files.

    On Linux it is in memory. Elsewhere it is in the user's temporary directory until the block ends.
    """
    if LINUX:
        with open(syscalls.memfd_create("secret"), "wb") as in_memory:
            in_memory.write(content)
            in_memory.flush()
            yield f"/proc/self/fd/{in_memory.fileno()}"
        return
    import tempfile  # noqa: PLC0415

    with tempfile.NamedTemporaryFile(prefix="mk8s-") as on_disk:
        on_disk.write(content)
        on_disk.flush()
        yield on_disk.name


@contextlib.contextmanager
def socket_path(path: os.PathLike[str]) -> Iterator[str]:
    """Yield a name for a Unix socket's path that fits the kernel's limit, however deep its directory is."""
    folder, name = os.path.split(path)
    if LINUX:
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            yield f"/proc/self/fd/{descriptor}/{name}"
        finally:
            os.close(descriptor)
    elif len(os.fsencode(path)) < _SOCKET_PATH_BYTES:
        yield os.fspath(path)
    else:
        import tempfile  # noqa: PLC0415

        with tempfile.TemporaryDirectory(prefix="mk8s-", dir="/tmp") as short:  # macOS's $TMPDIR is itself long
            os.symlink(os.path.abspath(folder), f"{short}/to")
            yield f"{short}/to/{name}"


def is_in_container() -> bool:
    """Return whether this process is in a container of Docker, Podman or Kubernetes.

    One of Toolbx or Distrobox does not count, since it has the user's home and network.
    """
    is_marked = any(map(os.path.isfile, ("/.dockerenv", "/run/.containerenv")))
    return (is_marked or "KUBERNETES_SERVICE_HOST" in os.environ) and not os.path.exists("/run/.toolboxenv")
