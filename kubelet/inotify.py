"""Waits for file changes on the event loop: with inotify, or by polling where the user has no instance left."""

import asyncio
import contextlib
import logging
import os
from functools import cache
from pathlib import Path

from minik8s.util import wait
from minik8s.util.linux import inotify

log = logging.getLogger(__name__)

_POLL_SECONDS = 0.5
_MODIFY = 0x2
_CLOSE_WRITE = 0x8
_MOVED_FROM = 0x40
_MOVED_TO = 0x80
_CREATE = 0x100
_DELETE = 0x200
_MOVE_SELF = 0x800
_DELETE_SELF = 0x400

GROWING = _MODIFY | _CREATE | _MOVED_TO | _MOVE_SELF | _DELETE_SELF
#: Events for readers of whole files: none fires while a file is still being written.
SETTLED = _CLOSE_WRITE | _MOVED_FROM | _MOVED_TO | _DELETE | _MOVE_SELF | _DELETE_SELF


class Watcher:
    """Watches a file's directory. ``wait`` returns after any event since the previous call, or after ``timeout``."""

    def __init__(self, path: Path, mask: int = GROWING) -> None:
        self._directory = path.parent
        self._changed = asyncio.Event()
        self._fd = -1
        try:
            self._fd = inotify.watch(self._directory, mask)
        except OSError as error:
            if not isinstance(error, FileNotFoundError):
                _warn_once(inotify.LIMITS.get(error.errno or 0, error.strerror))
            self._listing = _list(self._directory)
        else:
            asyncio.get_running_loop().add_reader(self._fd, self._readable)

    def _readable(self) -> None:
        try:
            os.read(self._fd, 65536)
        except BlockingIOError:
            return
        self._changed.set()

    async def wait(self, timeout: float) -> None:
        if self._fd < 0:
            await self._poll(timeout)
            return
        await wait.for_event(self._changed, timeout)
        self._changed.clear()

    async def _poll(self, timeout: float) -> None:
        previous = self._listing
        async for _ in wait.AsyncAttempts(timeout, _POLL_SECONDS):
            self._listing = _list(self._directory)
            if self._listing != previous:
                return

    def close(self) -> None:
        if self._fd >= 0:
            asyncio.get_running_loop().remove_reader(self._fd)
            os.close(self._fd)


def _list(directory: Path) -> set[tuple[str, int, int, int]]:
    """Return the name, inode, size and change time of each entry; none if the directory is missing."""
    listing = set()
    with contextlib.suppress(OSError):
        for entry in list(os.scandir(directory)):
            with contextlib.suppress(FileNotFoundError):
                status = entry.stat(follow_symlinks=False)
                listing.add((entry.name, status.st_ino, status.st_size, status.st_ctime_ns))
    return listing


@cache
def _warn_once(reason: str) -> None:
    log.warning("inotify is not available (%s): polling files every %g s", reason, _POLL_SECONDS)
