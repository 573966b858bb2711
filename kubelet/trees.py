"""Removes directory trees that pods have written, whatever their depth and permissions."""

import os
import secrets
from pathlib import Path

_OPEN_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


def remove(path: Path) -> None:
    """Remove a directory tree. Raises ``OSError`` for anything that cannot be removed.

    Each subdirectory is moved to the top before it is emptied, so recursion, open descriptors and path lengths do
    not grow with depth, and the work is linear in the number of files. Symlinks are never followed. A mount point
    cannot be moved, so its contents are not touched.
    """
    while os.path.lexists(path):
        try:
            _remove(path, unprivileged=os.geteuid() != 0)
        except FileNotFoundError:  # a concurrent removal
            continue


def _remove(path: Path, *, unprivileged: bool) -> None:
    """Flatten and remove the tree. A directory whose name starts with a random prefix was moved and can be emptied."""
    if unprivileged:
        os.chmod(path, 0o700)
    top = os.open(path, _OPEN_DIRECTORY)
    moved_prefix = secrets.token_hex(8)
    moved = 0
    try:
        while subdirectories := _unlink_files(top, unprivileged=unprivileged):
            for name in subdirectories:
                if not name.startswith(moved_prefix):
                    moved += 1
                    os.rename(name, f"{moved_prefix}.{moved}", src_dir_fd=top, dst_dir_fd=top)
                    continue
                folder = os.open(name, _OPEN_DIRECTORY, dir_fd=top)
                try:
                    for child in _unlink_files(folder, unprivileged=unprivileged):
                        moved += 1
                        os.rename(child, f"{moved_prefix}.{moved}", src_dir_fd=folder, dst_dir_fd=top)
                finally:
                    os.close(folder)
                os.rmdir(name, dir_fd=top)
    finally:
        os.close(top)
    os.rmdir(path)


def _unlink_files(folder: int, *, unprivileged: bool) -> list[str]:
    """Unlink a directory's files and return the names of its subdirectories, made accessible if we are not root."""
    with os.scandir(folder) as entries:
        listing = [(entry.name, entry.is_dir(follow_symlinks=False)) for entry in entries]
    for name, is_folder in listing:
        if not is_folder:
            os.unlink(name, dir_fd=folder)
        elif unprivileged:  # overlayfs leaves a mode 000 directory in its work directory
            os.chmod(name, 0o700, dir_fd=folder)
    return [name for name, is_folder in listing if is_folder]
