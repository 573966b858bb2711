"""Finds the machine's settings that this user may read, and not every user: a node of kind does not show them."""

import contextlib
import os
import stat
from collections.abc import Iterator

ETC = "/etc"
_PUBLIC_DIRECTORY = stat.S_IROTH | stat.S_IXOTH


def is_private(path: str) -> bool:
    """Return whether ``path`` exists, and its own mode withholds it from other users. Links are not followed."""
    try:
        mode = os.lstat(path).st_mode
    except OSError:
        return False
    public = _PUBLIC_DIRECTORY if stat.S_ISDIR(mode) else stat.S_IROTH
    # The right to enter a directory is enough to read a file in it.
    return mode & public != public and (os.access(path, os.R_OK) or os.access(path, os.X_OK))


def in_etc() -> Iterator[str]:
    """Yield the private files and the outermost private directories."""
    pending = [ETC]
    while pending:
        with contextlib.suppress(OSError), os.scandir(pending.pop()) as entries:  # it is gone, or closed to us too
            for entry in entries:
                if entry.is_symlink():
                    continue
                if is_private(entry.path):
                    yield entry.path
                elif entry.is_dir():
                    pending.append(entry.path)
