"""Creates and enters network namespaces. Each thread has its own, and a socket stays where it was created."""

import errno
import fcntl
import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.util.linux import syscalls

if TYPE_CHECKING:
    from concurrent.futures import Executor

_NS_GET_USERNS = 0xB701
_NEEDED_CAPABILITIES = 1 << 12 | 1 << 21  # CAP_NET_ADMIN, CAP_SYS_ADMIN
_CURRENT = "/proc/thread-self/ns/net"
#: The descriptor of the namespace that :func:`enter_deferred` is to enter.
_DEFERRED_VARIABLE = "MK8S_NODE_NETWORK"
_machine: Executor | None = None


def enter(path: str) -> None:
    """Move this thread into the network namespace at ``path``."""
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        enter_open(descriptor)
    except OSError as error:
        raise OSError(error.errno, f"cannot enter network namespace {path}: {error.strerror}") from None
    finally:
        os.close(descriptor)


def enter_open(descriptor: int) -> None:
    """Move this thread into the network namespace that ``descriptor`` refers to."""
    syscalls.setns(descriptor, syscalls.CLONE_NEWNET)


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


def defer(path: str) -> None:
    """Leave it to a program that this process executes to enter a namespace, since no thread survives an exec."""
    descriptor = os.open(path, os.O_RDONLY)
    os.set_inheritable(descriptor, True)
    os.environ[_DEFERRED_VARIABLE] = str(descriptor)


def enter_deferred() -> None:
    """Keep the machine's network, and enter the namespace of :func:`defer`, if any. Call before opening a socket."""
    if descriptor := os.environ.pop(_DEFERRED_VARIABLE, ""):
        keep_machine_network()
        enter_open(int(descriptor))
        os.close(int(descriptor))


def machine_network() -> Executor | None:
    """Return the executor whose thread runs in the host's network namespace, or None if :func:`keep_machine_network`
    was not called. It has one thread, so a job that can take long must start another there, which inherits the network.
    """
    return _machine


def enter_new(path: Path) -> None:
    """Move this thread into a new network namespace, and bind-mount it at ``path`` so that it outlives the thread."""
    path.touch(0)
    syscalls.unshare(syscalls.CLONE_NEWNET, action="create a network namespace")
    syscalls.mount(_CURRENT, str(path), flags=syscalls.MS_BIND, action=f"mount {path}")


def create(path: Path, *, own_root: bool = False) -> None:
    """Create a named network namespace, compatible with ``ip netns add``.

    With ``own_root`` it belongs to a new user namespace, in which our user is root, if the machine allows one.
    """
    path.parent.mkdir(mode=0o755, exist_ok=True)
    folder = str(path.parent)
    lock = os.open(path.parent, os.O_RDONLY | os.O_CLOEXEC)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # The folder must be a shared mount, or copies in other mount namespaces would keep deleted namespaces alive.
        try:
            syscalls.mount("", folder, flags=syscalls.MS_SHARED | syscalls.MS_REC)
        except OSError as error:
            if error.errno == errno.EINVAL:  # it is no mount point yet
                syscalls.mount(folder, folder, flags=syscalls.MS_BIND | syscalls.MS_REC, action=f"mount {folder}")
                syscalls.mount("", folder, flags=syscalls.MS_SHARED | syscalls.MS_REC, action=f"share {folder}")
    finally:
        os.close(lock)
    if own_root and _create_with_own_root(path):
        return
    with _restored():
        enter_new(path)


def _create_with_own_root(path: Path) -> bool:
    """Return whether it worked. A process with threads cannot create a user namespace, so a program holds both."""
    from subprocess import DEVNULL, PIPE, Popen  # noqa: PLC0415 - most processes only enter namespaces

    command = ["unshare", "--user", "--map-root-user", "--net", "/bin/sh", "-c", "echo; read end"]
    try:
        holder = Popen(command, stdin=PIPE, stdout=PIPE, stderr=DEVNULL)
    except FileNotFoundError:
        return False
    with holder:
        assert holder.stdout
        if not holder.stdout.readline():
            return False
        path.touch(0)
        syscalls.mount(f"/proc/{holder.pid}/ns/net", str(path), flags=syscalls.MS_BIND, action=f"mount {path}")
    return True


def delete(path: Path) -> None:
    """Remove the name of a network namespace, as ``ip netns delete`` does. It need not exist."""
    with suppress(OSError):  # if a mount stays, unlink reports it
        syscalls.unmount_lazily(str(path))
    path.unlink(missing_ok=True)


def can_configure() -> bool:
    """Return whether this process may configure its network namespace: it has the capabilities, and its user namespace,
    or one below it, owns the network.
    """
    status = Path("/proc/self/status").read_text().splitlines()
    [effective] = [line.removeprefix("CapEff:") for line in status if line.startswith("CapEff:")]
    return int(effective, 16) & _NEEDED_CAPABILITIES == _NEEDED_CAPABILITIES and _owner() is not None


def has_own_root() -> bool:
    """Return whether this process's network belongs to a user namespace below its own, as :func:`create` can make."""
    return _owner() not in (None, os.stat("/proc/self/ns/user").st_ino)


def _owner() -> int | None:
    """Return the inode of the user namespace that owns this process's network; None if that is above its own."""
    network = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        owner = fcntl.ioctl(network, _NS_GET_USERNS)
    except PermissionError:
        return None
    finally:
        os.close(network)
    try:
        return os.fstat(owner).st_ino
    finally:
        os.close(owner)
