"""Writes and deletes large files without holding up the WAL's syncs, which share their disk.

A sync waits for whatever the disk was given before it. So a large file is synced in small parts while it is written,
and shrunk in steps before it is deleted.
"""

import io
import logging
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, override

from minik8s.etcd_raft import environment
from minik8s.util.host import system

log = logging.getLogger(__name__)

#: The most unsynced bytes in a file.
PART_BYTES = 1 << 20
_SHRINK_BYTES = 4 << 20
# The thread starts on first use, and is joined at exit.
_deleter = ThreadPoolExecutor(1, thread_name_prefix="delete")


class _SyncingFile(io.FileIO):
    _unsynced = 0

    @override
    def write(self, data: Any) -> int:
        written = super().write(data)
        self._unsynced += written
        if self._unsynced >= PART_BYTES:
            self._unsynced = 0
            system.sync(self.fileno(), data_only=True)
        return written


def create(path: Path) -> io.BufferedWriter:
    """Open an empty, private file that syncs itself after every ``PART_BYTES``. The caller syncs the last part."""
    raw = _SyncingFile(path, "w", opener=lambda name, flags: os.open(name, flags, 0o600))
    return io.BufferedWriter(raw, 64 * 1024)


def delete(path: Path) -> None:
    """Delete a file, if it exists, and free its blocks in the background. Nothing may have it mapped.

    The name is gone when this returns, and before any data is: a crash never leaves a shortened file.
    """
    try:
        fd = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return
    try:
        path.unlink()
    except OSError:
        os.close(fd)
        raise
    if environment.current().durable:
        _deleter.submit(_free, fd, path)
    else:
        os.close(fd)  # a simulation has no threads


def _free(fd: int, path: Path) -> None:
    """Shrink an unlinked file in steps, and close it. The directory is synced first, to make the unlink durable."""
    try:
        folder = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            system.sync(folder)
        finally:
            os.close(folder)
        status = os.fstat(fd)
        if not status.st_nlink:  # a hard link, such as a backup's, keeps its data
            for size in range(status.st_size - _SHRINK_BYTES, 0, -_SHRINK_BYTES):
                os.ftruncate(fd, size)
                system.sync(fd, data_only=True)
    except OSError as error:
        log.debug("freeing %s at once instead of in steps: %s", path, error)
    finally:
        os.close(fd)
