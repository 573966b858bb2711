"""Builds a container's ``/dev``.

The container gets device nodes of its own. Those of the node belong to root, so root in a container could change their
mode or owner for the whole machine: in ``/dev``, through a masked file, or through its standard input.
"""

import posix
import stat
from posixpath import normpath

from . import mounts, paths, syscalls
from .syscalls import MS_BIND, MS_NODEV, MS_NOEXEC, MS_NOSUID, mount

TYPE_CHECKING = False
if TYPE_CHECKING:
    from .specs import ContainerSpec

_EPERM = 1
_ENODEV = 19
#: The standard devices, with their major and minor numbers.
_DEVICES = {"null": (1, 3), "zero": (1, 5), "full": (1, 7), "random": (1, 8), "urandom": (1, 9), "tty": (5, 0)}
_LINKS = {
    "fd": "/proc/self/fd",
    "stdin": "/proc/self/fd/0",
    "stdout": "/proc/self/fd/1",
    "stderr": "/proc/self/fd/2",
    "ptmx": "pts/ptmx",
}
_NOT_COPIED = (*_DEVICES, *_LINKS, "console", "pts", "shm", "mqueue")


def create(root: str, spec: ContainerSpec, shm: int | None) -> str:
    """Mount ``/dev`` with the standard devices and the spec's, a new ``devpts``, the pod's ``shm`` and ``mqueue``.

    Return a pinned path of it, which no volume can cover.
    """
    mount_point = mounts.create_mount_point(root, "/dev", directory=True)
    mount("tmpfs", mount_point, "tmpfs", MS_NOSUID, "mode=755,size=65536k")
    dev = paths.by_descriptor(paths.inside(root, "/dev"))
    for name, numbers in _DEVICES.items():
        _create_device(f"{dev}/{name}", f"/dev/{name}", stat.S_IFCHR | 0o666, posix.makedev(*numbers))
    if spec["privileged"] and spec["mode"] == "root" and not spec["users"]:  # mknod fails in a user namespace
        _copy_host_devices("/dev", dev, _NOT_COPIED)
    for device in spec["devices"]:
        _add_device(dev, device["name"], device["source"])
    for name in ("pts", "shm", "mqueue"):
        posix.mkdir(f"{dev}/{name}", 0o755)
    group = ",gid=5" if spec["set_groups"] else ""
    mount("devpts", f"{dev}/pts", "devpts", MS_NOSUID | MS_NOEXEC, f"newinstance,ptmxmode=0666,mode=0620{group}")
    # As under containerd, a volume replaces one of these. Covered, it would still be the first in /proc/mounts.
    volumes = {normpath(each["target"]).lstrip("/") for each in spec["mounts"]}
    if "dev/shm" not in volumes:
        _mount_shm(dev, shm)
    if "dev/mqueue" not in volumes:
        _mount_mqueue(dev, is_nodes="ipc" not in spec["join"])
    return dev


def _mount_shm(dev: str, shm: int | None) -> None:
    if shm is not None:
        syscalls.move_mount(shm, f"{dev}/shm")
    else:
        mount("/dev/shm", f"{dev}/shm", "", MS_BIND)


def _mount_mqueue(dev: str, *, is_nodes: bool) -> None:
    """Show the message queues. A rootless ``hostIPC`` container may not mount them, and gets the node's directory."""
    try:
        mount("mqueue", f"{dev}/mqueue", "mqueue", MS_NOSUID | MS_NODEV | MS_NOEXEC)
    except OSError as error:
        if error.errno not in (_EPERM, _ENODEV):  # ENODEV: the kernel has no message queues
            raise
        if is_nodes and posix.access("/dev/mqueue", posix.F_OK):
            mount("/dev/mqueue", f"{dev}/mqueue", "", MS_BIND)


def _create_device(path: str, source: str, mode: int, device: int, owner: tuple[int, int] = (-1, -1)) -> None:
    """Create a device node. Where that is not allowed, as in a user namespace, bind the node's device ``source``."""
    try:
        posix.mknod(path, mode, device)
    except PermissionError:
        posix.mknod(path, stat.S_IFREG)
        mount(source, path, "", MS_BIND)
        if posix.stat(path).st_uid == 0:  # the container's root owns it; a device stays writable on such a mount
            mounts.remount_readonly(path)
    else:
        posix.chown(path, *owner)
        posix.chmod(path, stat.S_IMODE(mode))


def _copy_device(source: str, info: posix.stat_result, path: str) -> None:
    _create_device(path, source, info.st_mode, info.st_rdev, (info.st_uid, info.st_gid))


def _add_device(dev: str, name: str, source: str) -> None:
    """Copy the node's device ``source`` to ``name`` below ``dev``, in place of any device that is there."""
    posix.close(paths.inside(dev, name, make="file"))  # for its directories
    path = f"{dev}/{name}"
    if posix.stat(path).st_dev != posix.stat(dev).st_dev:  # it had to be bound
        syscalls.umount(path)
    posix.unlink(path)
    _copy_device(source, posix.stat(source), path)


def _copy_host_devices(source: str, target: str, skipped: tuple[str, ...] = ()) -> None:
    """Give a privileged container every device below the host's ``source``, ``/dev/net/tun`` and the like included."""
    for name in {*posix.listdir(source)}.difference(skipped):
        host_path = f"{source}/{name}"
        container_path = f"{target}/{name}"
        try:
            info = posix.lstat(host_path)
            if stat.S_ISDIR(info.st_mode) and info.st_dev == posix.stat(source).st_dev:  # not what is mounted there
                posix.mkdir(container_path, 0o755)
                _copy_host_devices(host_path, container_path)
                if not posix.listdir(container_path):
                    posix.rmdir(container_path)
            elif stat.S_ISCHR(info.st_mode) or stat.S_ISBLK(info.st_mode):
                _copy_device(host_path, info, container_path)
        except FileNotFoundError:  # unplugged meanwhile
            continue


def create_links(dev: str) -> None:
    """Create ``/dev/stdout`` and the other links. Call after the volumes: one of the same name takes a link's place."""
    core = {"core": "/proc/kcore"} if posix.access("/proc/kcore", posix.F_OK) else {}
    for name, target in (_LINKS | core).items():
        try:
            posix.symlink(target, f"{dev}/{name}")
        except FileExistsError:
            continue


def create_console(dev: str) -> int | None:
    """Create the mount point ``/dev/console`` and return its descriptor, or None if a volume is mounted there."""
    try:
        posix.mknod(f"{dev}/console", stat.S_IFREG)
    except FileExistsError:
        return None
    return paths.beneath(dev, "console")


def reopen_stdin(null: int) -> None:
    """If standard input is the node's ``/dev/null``, replace it by the container's device ``null``."""
    if _is_null(0):
        posix.dup2(posix.open(paths.by_descriptor(null), posix.O_RDWR | posix.O_CLOEXEC), 0)


def use_null_as_stdin() -> None:
    """Open ``/dev/null`` as standard input. If the container has removed or replaced it, keep the present input."""
    try:
        fd = posix.open("/dev/null", posix.O_RDONLY | posix.O_NOFOLLOW | posix.O_NONBLOCK | posix.O_NOCTTY)
    except OSError:
        return
    if _is_null(fd):
        posix.set_blocking(fd, True)
        posix.dup2(fd, 0)
    posix.close(fd)


def _is_null(fd: int) -> bool:
    info = posix.fstat(fd)
    return stat.S_ISCHR(info.st_mode) and info.st_rdev == posix.makedev(*_DEVICES["null"])
