"""Private directories in ``/dev/shm``, each known only by a symlink, for a process that can mount no tmpfs."""

import os
import tempfile
from pathlib import Path

from minik8s.util.host import trees
from minik8s.util.linux import mounts

ROOT = Path("/dev/shm")
_PREFIX = "mk8s-volume-"


def is_available() -> bool:
    filesystems = {mount.mount_point: mount.filesystem for mount in mounts.read()}
    return filesystems.get(str(ROOT)) == "tmpfs" and os.access(ROOT, os.W_OK)


def create(link: Path) -> Path:
    """Create a directory whose parent keeps other users out, make ``link`` lead to it, and return it."""
    directory = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=ROOT), "files")
    directory.mkdir()
    link.symlink_to(directory)
    return directory


def follow(link: Path) -> Path:
    """Return the directory that :func:`create` made for ``link``, or else ``link`` itself.

    A reboot removes the directory, and another user may then take its name. So its owner is checked.
    """
    try:
        directory = link.readlink()
        owner = directory.parent.lstat().st_uid
    except OSError:
        return link
    is_ours = directory.parent.parent == ROOT and directory.parent.name.startswith(_PREFIX) and owner == os.geteuid()
    return directory if is_ours else link


def remove(link: Path) -> None:
    """Remove ``link`` if it is a symlink, and the directory that :func:`create` made for it. Raises OSError."""
    if (directory := follow(link)) != link:
        trees.remove(directory.parent)
    if link.is_symlink():
        link.unlink()
