"""Applies the deletions of image layers whose file system cannot store them (see ``imagestore/deletions.py``).

Such a layer lists the paths in a file. It gets a layer in memory directly below it, with a whiteout at each path.
overlayfs stops a lookup at a whiteout, so one that lies below a directory makes that directory opaque. This needs
neither xattrs nor the nested whiteouts of Linux 6.7.
"""

import posix
import stat
from posixpath import isfile, join, split

from . import paths, syscalls

_RECORD = ".mk8s-deleted"


def add_layers(layers: str, lower: list[str], scratch: str) -> list[str]:
    """Return ``lower``, whose names are relative to ``layers``, with the absolute paths of the layers that it needs.

    If it needs any, a tmpfs for them is mounted on the new directory ``scratch``. Call in a private mount namespace.
    """
    incomplete = {name for name in lower if isfile(join(layers, name, _RECORD))}
    if not incomplete:
        return lower
    posix.mkdir(scratch)
    syscalls.mount("tmpfs", scratch, "tmpfs", syscalls.MS_NODEV, "mode=755")
    completed = [_create_layer(f"{scratch}/top", [_RECORD])]  # hides the records themselves
    for number, name in enumerate(lower):
        completed.append(name)
        if name in incomplete:
            with open(join(layers, name, _RECORD), "rb") as record:
                deleted = record.read().decode(errors="surrogateescape").split("\0")[:-1]
            completed.append(_create_layer(f"{scratch}/{number}", deleted))
    return completed


def _create_layer(layer: str, deleted: list[str]) -> str:
    posix.mkdir(layer)
    posix.chmod(layer, 0o755)  # the top one is the root of an image volume
    names: dict[str, list[str]] = {}  # by directory
    for directory, name in map(split, deleted):
        names.setdefault(directory, []).append(name)
    for directory, children in names.items():
        parent = paths.beneath(layer, directory, make=0o755)
        try:
            for name in children:
                posix.mknod(name, stat.S_IFCHR, 0, dir_fd=parent)
        finally:
            posix.close(parent)
    return layer
