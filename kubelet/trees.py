"""Removes directory trees that pods have written, whatever their depth and permissions."""

import os
import secrets
from pathlib import Path

_FOLDER = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


def remove(path: Path) -> None:
    """Remove a directory tree. Raises ``OSError`` for anything that cannot be removed.

    Each subdirectory is moved to the top before it is emptied, so recursion, open descriptors and path lengths do
    not grow with depth, and the work is linear in the number of files. Symlinks are never followed. A mount point
    cannot be moved, so its contents are not touched.
    """
    while os.path.lexists(path):
        try:
            _remove(path, user=os.geteuid() != 0)
        except FileNotFoundError:  # a concurrent removal
            continue


def _remove(path: Path, *, user: bool) -> None:
    if user:
        os.chmod(path, 0o700)
    top = os.open(path, _FOLDER)
    ours = secrets.token_hex(8)
    moved = 0
    try:
        while names := _unlink_files(top, user=user):
            for name in names:
                if not name.startswith(ours):
                    moved += 1
                    os.rename(name, f"{ours}.{moved}", src_dir_fd=top, dst_dir_fd=top)
                    continue
                folder = os.open(name, _FOLDER, dir_fd=top)
                try:
                    for inner in _unlink_files(folder, user=user):
                        moved += 1
                        os.rename(inner, f"{ours}.{moved}", src_dir_fd=folder, dst_dir_fd=top)
                finally:
                    os.close(folder)
                os.rmdir(name, dir_fd=top)
    finally:
        os.close(top)
    os.rmdir(path)


def _unlink_files(folder: int, *, user: bool) -> list[str]:
    """Unlink a directory's files and return the names of its subdirectories, made accessible if we are not root."""
    with os.scandir(folder) as entries:
        found = [(entry.name, entry.is_dir(follow_symlinks=False)) for entry in entries]
    for name, is_folder in found:
        if not is_folder:
            os.unlink(name, dir_fd=folder)
        elif user:  # overlayfs leaves a mode 000 directory in its work directory
            os.chmod(name, 0o700, dir_fd=folder)
    return [name for name, is_folder in found if is_folder]
