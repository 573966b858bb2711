"""A helper program that bind-mounts subPath sources at stable paths, for an engine that accepts only paths.

Docker opens a mount's source by name, long after it could be checked. So each subPath is opened safely
(:mod:`.paths`) and mounted in a kubelet directory, like upstream's ``volume-subpaths``. The mounts are made in the
engine's mount namespace and last until our stdin closes, so none leak if the kubelet dies.
"""

import _socket
import posix
import stat
import struct
import sys

from . import paths, syscalls

_ESRCH = 3
_EACCES = 13
_EINVAL = 22
_UCRED = struct.Struct("3i")


def main(engine: str, place: str, sources: list[str], *, carry: bool = False) -> None:
    """Bind-mount subPaths at ``place/0``, ``place/1`` and so on, and keep them mounted until stdin closes.

    ``sources`` alternates volume directories and subPaths. ``engine`` is the pid or socket of the container engine in
    whose mount namespace to mount, or "" for our own namespace. The sources are opened there too, or with ``carry``
    in our own.
    """
    subpaths = list(zip(sources[::2], sources[1::2], strict=True))
    carried = [_clone(volume, path) for volume, path in subpaths] if carry else []
    if engine:
        _enter_namespace_of(int(engine) if engine.isdecimal() else _peer_of(engine))
    trees = carried or [_clone(volume, path) for volume, path in subpaths]
    mount_points: list[str] = []
    try:
        posix.mkdir(place, 0o700)
        for number, tree in enumerate(trees):
            _mount(tree, f"{place}/{number}", mount_points)
        posix.write(1, b"mounted\n")
        while posix.read(0, 4096):
            pass
    finally:
        for target in reversed(mount_points):
            _remove(target)
        posix.rmdir(place)


def _peer_of(engine: str) -> int:
    """Return the pid of the process that listens on the socket ``engine``."""
    connection = _socket.socket(_socket.AF_UNIX, _socket.SOCK_STREAM)
    connection.connect(engine)
    pid, _uid, _gid = _UCRED.unpack(connection.getsockopt(_socket.SOL_SOCKET, _socket.SO_PEERCRED, _UCRED.size))
    connection.close()
    return int(pid)


def _enter_namespace_of(pid: int) -> None:
    """Join the mount namespace of a process."""
    if not pid:
        raise OSError(
            _ESRCH, "the engine's processes are not to be seen from here: subPath needs the host's process namespace"
        )
    try:
        engine_namespace = posix.open(f"/proc/{pid}/ns/mnt", posix.O_RDONLY | posix.O_CLOEXEC)
    except PermissionError:
        raise OSError(
            _EACCES, "with this engine, subPath needs root: use sudo mk8s up, or the native runtime"
        ) from None
    if posix.fstat(engine_namespace).st_ino != posix.stat("/proc/self/ns/mnt").st_ino:
        syscalls.setns(engine_namespace, syscalls.CLONE_NEWNS)
    posix.close(engine_namespace)


def _clone(volume: str, path: str) -> int:
    fd = paths.beneath(volume, path)
    try:
        return syscalls.open_tree(paths.by_descriptor(fd))
    finally:
        posix.close(fd)


def _mount(tree: int, target: str, mount_points: list[str]) -> None:
    if stat.S_ISDIR(posix.fstat(tree).st_mode):
        posix.mkdir(target, 0o700)
    else:
        posix.close(posix.open(target, posix.O_WRONLY | posix.O_CREAT | posix.O_EXCL | posix.O_CLOEXEC, 0o600))
    mount_points.append(target)
    syscalls.move_mount(tree, target)


def _remove(target: str) -> None:
    try:
        # Otherwise the unmount would propagate to the mounts below a shared source.
        syscalls.mount("", target, "", syscalls.MS_SLAVE | syscalls.MS_REC)
        syscalls.umount(target)
    except OSError as error:
        if error.errno != _EINVAL:  # EINVAL: it was not mounted yet
            raise
    try:
        posix.rmdir(target)
    except NotADirectoryError:
        posix.unlink(target)


def run(*, carry: bool = False) -> None:
    """Run :func:`main` with the command line ``ENGINE PLACE VOLUME PATH ...``, printing any error as one line."""
    try:
        main(sys.argv[2], sys.argv[3], sys.argv[4:], carry=carry)
    except OSError as error:
        prefix = f"{error.filename}: " if error.filename else ""
        posix.write(2, f"{prefix}{error.strerror}\n".encode())
        posix._exit(1)
