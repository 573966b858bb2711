"""Creates and enters network namespaces. Each thread has its own, and a socket stays where it was created."""

import ctypes
import errno
import fcntl
import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from concurrent.futures import Executor

_CLONE_NEWNET = 0x40000000
_NS_GET_USERNS = 0xB701
_NEEDED_CAPABILITIES = 1 << 12 | 1 << 21  # CAP_NET_ADMIN, CAP_SYS_ADMIN
_MS_BIND = 1 << 12
_MS_REC = 1 << 14
_MS_SHARED = 1 << 20
_MNT_DETACH = 2
_CURRENT = "/proc/thread-self/ns/net"
_libc = ctypes.CDLL(None, use_errno=True)
_machine: "Executor | None" = None


def enter(path: str) -> None:
    """Move this thread into the network namespace at ``path`` (``os.setns`` comes with Python 3.12)."""
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        enter_open(descriptor)
    except OSError as error:
        raise OSError(error.errno, f"cannot enter network namespace {path}: {error.strerror}") from None
    finally:
        os.close(descriptor)


def enter_open(descriptor: int) -> None:
    """Move this thread into the network namespace that ``descriptor`` refers to."""
    if _libc.setns(descriptor, _CLONE_NEWNET) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


@contextmanager
def _restored() -> Iterator[None]:
    """Return this thread to its current network namespace after the block."""
    original = os.open(_CURRENT, os.O_RDONLY | os.O_CLOEXEC)
    try:
        yield
    finally:
        try:
            if os.fstat(original).st_ino != os.stat(_CURRENT).st_ino:
                enter_open(original)
        finally:
            os.close(original)


@contextmanager
def entered(path: str) -> Iterator[None]:
    """Run the block in the network namespace at ``path`` (``/proc/<pid>/ns/net``); never ``await`` inside."""
    with _restored():
        enter(path)
        yield


def keep_machine_network() -> None:
    """Start a worker thread that stays in the host's network namespace. Call this before entering a node's namespace;
    :func:`machine_network` then returns an executor for that thread.

    A separate thread is needed because a process without root cannot switch back to the host's namespace.
    """
    global _machine
    _machine = ThreadPoolExecutor(1, "machine-network")
    _machine.submit(int).result()  # threads start on first use


def machine_network() -> "Executor | None":
    """Return the executor whose thread runs in the host's network namespace, or None if :func:`keep_machine_network`
    was not called.
    """
    return _machine


def _check(result: int, action: str) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{action}: {os.strerror(number)}")


def enter_new(path: Path) -> None:
    """Move this thread into a new network namespace, and bind-mount it at ``path`` so that it outlives the thread."""
    path.touch(0)
    _check(_libc.unshare(_CLONE_NEWNET), "create a network namespace")
    _check(_libc.mount(_CURRENT.encode(), bytes(path), None, _MS_BIND, None), f"mount {path}")


def create(path: Path) -> None:
    """Create a named network namespace, compatible with ``ip netns add``."""
    path.parent.mkdir(mode=0o755, exist_ok=True)
    folder = bytes(path.parent)
    lock = os.open(path.parent, os.O_RDONLY | os.O_CLOEXEC)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # The folder must be a shared mount, or copies in other mount namespaces would keep deleted namespaces alive.
        if _libc.mount(b"", folder, None, _MS_SHARED | _MS_REC, None) != 0 and ctypes.get_errno() == errno.EINVAL:
            _check(_libc.mount(folder, folder, None, _MS_BIND | _MS_REC, None), f"mount {path.parent}")
            _check(_libc.mount(b"", folder, None, _MS_SHARED | _MS_REC, None), f"share {path.parent}")
    finally:
        os.close(lock)
    with _restored():
        enter_new(path)


def delete(path: Path) -> None:
    """Remove the name of a network namespace, as ``ip netns delete`` does. It need not exist."""
    _libc.umount2(bytes(path), _MNT_DETACH)  # if a mount stays, unlink reports it
    path.unlink(missing_ok=True)


def can_configure() -> bool:
    """Return whether this process may configure its network namespace: it has the capabilities, and its user namespace
    owns the network.
    """
    status = Path("/proc/self/status").read_text().splitlines()
    [effective] = [line.removeprefix("CapEff:") for line in status if line.startswith("CapEff:")]
    if int(effective, 16) & _NEEDED_CAPABILITIES != _NEEDED_CAPABILITIES:
        return False
    network = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        owner = fcntl.ioctl(network, _NS_GET_USERNS)
    except PermissionError:  # owned by an ancestor user namespace
        return False
    finally:
        os.close(network)
    try:
        return os.fstat(owner).st_ino == os.stat("/proc/self/ns/user").st_ino
    finally:
        os.close(owner)
