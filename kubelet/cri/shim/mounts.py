"""Finds mount points in a container's root, and mounts on them.

An image or a volume can hold a link to anywhere. So a mount point is judged by where it really is, once it is open, and
is used only through its descriptor. A *pinned* path is the ``/proc/self/fd`` path of one; ``root`` is always pinned.
"""

import posix
import stat

from . import paths, syscalls
from .syscalls import MS_BIND, MS_NODEV, MS_NOEXEC, MS_NOSUID, MS_RDONLY, MS_REMOUNT, mount

_ENOTDIR = 20
_EINVAL = 22
_ELOOP = 40
_MS_NOATIME = 1024
_MS_NODIRATIME = 2048
_PROC_SUPER_MAGIC = 0x9FA0
#: The files of /proc that a volume may replace, as under runc. Most are those that lxcfs emulates.
_REPLACEABLE = (
    *("cpuinfo", "diskstats", "loadavg", "meminfo", "slabinfo", "stat", "swaps", "uptime"),
    *("sys/crypto/fips_enabled", "sys/kernel/ns_last_pid"),
)


def create_mount_point(root: str, path: str, *, directory: bool, source: int = -1) -> str:
    """Create the mount point ``path`` if it is missing, and return it pinned. ``source`` is the mount meant for it.

    Raises OSError if it leads to the root itself, or to a part of ``/proc`` that may not be covered.
    """
    try:
        mount_point = paths.by_descriptor(paths.inside(root, path, make="directory" if directory else "file"))
    except OSError as error:
        raise OSError(error.errno, f"create the mount point {path}: {error.strerror}") from error
    location = _locate(root, mount_point, path)
    if location == "/proc" and (source < 0 or syscalls.filesystem_type(source) != _PROC_SUPER_MAGIC):
        raise OSError(_EINVAL, f'"{path}" cannot be mounted because it is not of type proc')
    if location.startswith("/proc/") and location.removeprefix("/proc/") not in _REPLACEABLE:
        raise OSError(_EINVAL, f'"{path}" cannot be mounted because it is inside /proc')
    return mount_point


def ordinary_directory(root: str, path: str) -> str:
    """Create the mount point of ``/proc`` or ``/sys``, and return it pinned. A link there would move the file system
    away from its masks.
    """
    try:
        return paths.by_descriptor(paths.beneath(root, path, make=0o755))
    except OSError as error:
        if error.errno != _ELOOP:
            raise
        raise OSError(_ENOTDIR, f"{path} must be an ordinary directory in the image") from None


def _locate(root: str, mount_point: str, path: str) -> str:
    """Return the container's path, free of links, of the pinned ``mount_point`` to which ``path`` led."""
    location = posix.readlink(mount_point)
    prefix = posix.readlink(root)
    if not location.startswith(prefix + "/"):
        raise OSError(_EINVAL, f'"{path}" cannot be mounted because it is not below the container\'s root')
    return location.removeprefix(prefix)


def _existing(root: str, path: str) -> str:
    """Return the mount point ``path`` pinned, or "" if there is none."""
    try:
        mount_point = paths.by_descriptor(paths.inside(root, path))
    except FileNotFoundError, NotADirectoryError:
        return ""
    _locate(root, mount_point, path)
    return mount_point


def mask(root: str, path: str, null: int, options: str) -> None:
    """Cover a directory with an empty read-only tmpfs, or a file with the device ``null``, if ``path`` exists."""
    if not (mount_point := _existing(root, path)):
        return
    if stat.S_ISDIR(posix.stat(mount_point).st_mode):
        mount("tmpfs", mount_point, "tmpfs", MS_RDONLY, options)
    else:
        mount(paths.by_descriptor(null), mount_point, "", MS_BIND)


def make_readonly(root: str, path: str) -> None:
    """Cover ``path`` with a read-only mount of itself, if it exists."""
    if mount_point := _existing(root, path):
        tree = syscalls.open_tree(mount_point)
        syscalls.move_mount(tree, mount_point)
        remount_readonly(paths.by_descriptor(tree))


def remount_readonly(path: str) -> None:
    """Remount a mount read-only, keeping its other flags, which a user namespace may not drop."""
    current_flags = posix.statvfs(path).f_flag & (MS_NOSUID | MS_NODEV | MS_NOEXEC | _MS_NOATIME | _MS_NODIRATIME)
    mount("", path, "", MS_REMOUNT | MS_BIND | MS_RDONLY | current_flags)
