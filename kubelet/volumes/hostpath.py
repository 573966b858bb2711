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

    A path is unchanged unless it lies under the ``inside`` path of one of ``mounts``, which redirect it.
    """

    def __init__(self, mounts: Sequence[NodeMount] = ()) -> None:
        self._mounts = sorted(mounts, key=lambda mount: -len(mount.inside))

    def _mount(self, path: str) -> NodeMount | None:
        return next((m for m in self._mounts if f"{path}/".startswith(m.inside.rstrip("/") + "/")), None)

    def find(self, name: str) -> Path:
        """Return the machine's path for the node's path ``name``."""
        path = _plain(name)
        mount = self._mount(path)
        return Path(mount.outside, path[len(mount.inside.rstrip("/")) :].lstrip("/")) if mount else Path(name)

    def place(self, name: str, kind: str) -> Path:
        """Return the path to :func:`prepare` for a volume of the hostPath type ``kind``.

        Afterwards :meth:`find` returns it too.
        """
        return self.find(name)

    def below(self, name: str) -> list[NodeMount]:
        """Return the mounts that complete the directory ``name``, each with ``inside`` relative to it."""
        return []

    def readonly(self, name: str) -> bool:
        mount = self._mount(_plain(name))
        return mount is not None and mount.readonly


def _plain(name: str) -> str:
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
    except OSError:
        raise VolumeError(f"hostPath type check failed: {path} is not a {_NAMES.get(kind, kind)}") from None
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
    "Socket": "socket",
    "CharDevice": "character device",
    "BlockDevice": "block device",
}
