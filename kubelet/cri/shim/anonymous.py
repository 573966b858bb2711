"""Anonymous volumes, which an image asks for with ``VOLUME`` (containerd's ``WithVolumes``).

Each is a directory of the container's on the node's disk. It starts as a copy of what the image has at that path, stays
writable under a read-only root, and is removed with the container.
"""

import posix
import stat

from . import paths, syscalls

_CHUNK = 1 << 30
_ENOTSUP = 95
_EPERM = 1


def create(root: str, path: str, directory: str, owner: int) -> int:
    """Create the anonymous volume ``directory`` as a copy of ``path`` in the image mounted at ``root``.

    Return the descriptor of a detached mount of it.

    If the image has nothing at ``path``, the volume is empty and owned by the uid ``owner``. No container process
    runs yet, so the source cannot change during the copy.
    """
    try:
        source = paths.by_descriptor(paths.inside(root, path)) + "/."
    except FileNotFoundError:
        posix.mkdir(directory, 0o755)
        if owner:
            posix.chown(directory, owner, owner)
    else:
        try:
            _copy(source, directory, {})
        except OSError as error:
            raise OSError(error.errno, f"copy the image's VOLUME {path}: {error.strerror}") from error
    return syscalls.open_tree(directory, recursive=False)


def _copy(source: str, target: str, first_copies: dict[tuple[int, int], str]) -> None:
    """Copy a tree with its attributes; ``first_copies`` maps each hard-linked inode to its first copy."""
    info = posix.lstat(source)
    if stat.S_ISDIR(info.st_mode):
        posix.mkdir(target, 0o700)
        for name in posix.listdir(source):
            _copy(f"{source}/{name}", f"{target}/{name}", first_copies)
    elif stat.S_ISLNK(info.st_mode):
        posix.symlink(posix.readlink(source), target)
    elif stat.S_ISFIFO(info.st_mode):
        posix.mkfifo(target, 0o600)
    elif not stat.S_ISREG(info.st_mode):
        return  # an image's devices never open: its root is mounted nodev
    elif info.st_nlink > 1 and (first := first_copies.setdefault((info.st_dev, info.st_ino), target)) != target:
        posix.link(first, target)
        return
    else:
        _copy_data(source, target)
    _copy_attributes(source, target, info)


def _copy_data(source: str, target: str) -> None:
    with open(source, "rb", buffering=0) as reader, open(target, "xb", buffering=0) as writer:
        while posix.sendfile(writer.fileno(), reader.fileno(), None, _CHUNK):
            pass


def _copy_attributes(source: str, target: str, info: posix.stat_result) -> None:
    posix.lchown(target, info.st_uid, info.st_gid)
    if not stat.S_ISLNK(info.st_mode):
        posix.chmod(target, stat.S_IMODE(info.st_mode))
        for name in posix.listxattr(source):
            try:
                if name != "security.selinux":
                    posix.setxattr(target, name, posix.getxattr(source, name))
            except OSError as error:
                if error.errno not in (_ENOTSUP, _EPERM):
                    raise
    posix.utime(target, ns=(info.st_atime_ns, info.st_mtime_ns), follow_symlinks=False)
