"""Local volume directories, which the provisioner creates and removes. They outlive pods and the kubelet."""

import asyncio
import os
import stat
from pathlib import Path

from minik8s.api import localvolumes
from minik8s.apimachinery import names
from minik8s.util.host import trees


class NotAVolume(ValueError):
    """The volume name is invalid, or its path is not a directory."""


class LocalVolumes:
    """Manages one directory per PersistentVolume.

    Callers give only a name, never a path, so they cannot leave the root.
    """

    def __init__(self, root: Path) -> None:
        self._root = root / localvolumes.FOLDER
        self._tombstones = root / localvolumes.TOMBSTONES

    def path(self, name: str) -> Path:
        if names.dns1123_subdomain(name):
            raise NotAVolume(f"{name!r} is not a valid volume name")
        return self._root / name

    def make(self, name: str) -> Path:
        """Create a volume's directory, world-writable because its user is not known yet. Idempotent."""
        path = self.path(name)
        self._root.mkdir(mode=0o750, exist_ok=True)
        try:
            path.mkdir(mode=0o777)
        except FileExistsError:
            if not stat.S_ISDIR(path.lstat().st_mode):
                raise NotAVolume(f"{path} is not a directory") from None
        else:
            path.chmod(0o777)
        (self._tombstones / name).unlink(missing_ok=True)
        return path

    def was_deleted(self, name: str) -> bool:
        """Return whether the provisioner had this volume removed, which tells it from one whose data was lost."""
        return (self._tombstones / name).exists()

    async def remove(self, name: str) -> None:
        """Remove a volume's directory and contents without following symlinks. Idempotent. Raises OSError."""
        path = self.path(name)
        if not os.path.lexists(path):
            return
        if path.is_symlink():
            path.unlink()
        else:
            await asyncio.to_thread(trees.remove, path)
        self._tombstones.mkdir(mode=0o750, exist_ok=True)
        (self._tombstones / name).touch()
