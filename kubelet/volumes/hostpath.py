"""Translates the paths of hostPath volumes to paths on the machine, and checks or creates them according to their
``type``.
"""

import posixpath
import stat
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from minik8s.kubelet.volumes.payload import VolumeError


class NodeMount(NamedTuple):
    """Maps a path on the node (``inside``) to a directory or file on the machine (``outside``)."""

    inside: str
    outside: str
    readonly: bool = False


class HostPaths:
    """Translates the paths that pods name in hostPath volumes to real paths on the machine.

    A path is unchanged unless it lies under the ``inside`` path of one of ``mounts``, which redirect it: with
    ``NodeMount("/data", "/home/me/data")``, the node's ``/data/db`` is the machine's ``/home/me/data/db``.

    :meth:`place` and :meth:`below` are hooks for the subclass ``NodeFiles`` (in :mod:`.nodefiles`), which gives each
    of the nodes that share a machine its own ``/var/lib/kubelet`` and ``/var/log``.
    """

    def __init__(self, mounts: Sequence[NodeMount] = ()) -> None:
        self._mounts = sorted(mounts, key=lambda mount: -len(mount.inside))

    def _mount(self, path: str) -> NodeMount | None:
        """Return the most specific mount that contains the normalized ``path``, or None."""
        for mount in self._mounts:  # longest first
            # Compare with trailing slashes, so that /data contains /data and /data/db, but not /database.
            directory = mount.inside.rstrip("/") + "/"
            if f"{path}/".startswith(directory):
                return mount
        return None

    def find(self, name: str) -> Path:
        """Return the machine's path for the node's path ``name``."""
        path = normalize(name)
        mount = self._mount(path)
        if mount is None:
            return Path(name)
        mount_point = mount.inside.rstrip("/")
        relative_path = path.removeprefix(mount_point).lstrip("/")
        return Path(mount.outside, relative_path)

    def place(self, name: str, kind: str) -> Path:
        """Choose the machine's path for a volume of the hostPath type ``kind``, which the caller will :func:`prepare`.

        By default this is what :meth:`find` returns. A subclass may choose another location for a path that the kubelet
        cannot create on the machine; once it is created there, its :meth:`find` must return that location too.
        """
        return self.find(name)

    def below(self, name: str) -> list[NodeMount]:
        """Return the extra mounts that a container needs when it mounts the node's directory ``name``; by default none.

        A subclass returns the subdirectories that it stores elsewhere, each with ``inside`` relative to ``name``. For
        example, a volume of ``/var`` needs a mount at ``log`` to show the node's logs instead of the machine's.
        """
        return []

    def readonly(self, name: str) -> bool:
        """Return whether the node's path ``name`` lies in a read-only mount."""
        mount = self._mount(normalize(name))
        return mount is not None and mount.readonly


def normalize(name: str) -> str:
    """Normalize a path, including a leading ``//``, which POSIX preserves but Linux treats as ``/``."""
    return "/" + posixpath.normpath(name).lstrip("/")


def prepare(path: Path, kind: str) -> None:
    """Create the path if its hostPath type allows that. Raises VolumeError if it is not of that type."""
    if not kind:
        # Like Docker and upstream, create a missing path as a directory.
        if not path.exists():
            path.mkdir(mode=0o755, parents=True, exist_ok=True)
        return
    if kind == "DirectoryOrCreate" and not path.exists():
        path.mkdir(mode=0o755, parents=True)
    elif kind == "FileOrCreate" and not path.exists():
        try:
            path.touch(mode=0o644)
        except OSError as error:
            raise VolumeError(f"hostPath type check failed: {path} cannot be created: {error.strerror}") from None
    try:
        mode = path.stat().st_mode
    except FileNotFoundError, NotADirectoryError:
        raise VolumeError(f"hostPath type check failed: {path} is not a {_NAMES.get(kind, kind)}") from None
    except OSError as error:
        raise VolumeError(f"hostPath type check failed: {path} cannot be examined: {error.strerror}") from None
    if not _CHECKS[kind](mode):
        raise VolumeError(f"hostPath type check failed: {path} is not a {_NAMES.get(kind, kind)}")


def block_device(path: Path) -> Path:
    """Resolve a path, such as a link in ``/dev/disk``, to its block device. Raises VolumeError if it is not one."""
    if not path.is_block_device():
        raise VolumeError(f"{path} is not a block device")
    return path.resolve()


_CHECKS = {
    "Directory": stat.S_ISDIR,
    "DirectoryOrCreate": stat.S_ISDIR,
    "File": stat.S_ISREG,
    "FileOrCreate": stat.S_ISREG,
    "Socket": stat.S_ISSOCK,
    "CharDevice": stat.S_ISCHR,
    "BlockDevice": stat.S_ISBLK,
}
_NAMES = {
    "Directory": "directory",
    "DirectoryOrCreate": "directory",
    "File": "file",
    "FileOrCreate": "file",
    "Socket": "socket file",
    "CharDevice": "character device",
    "BlockDevice": "block device",
}
