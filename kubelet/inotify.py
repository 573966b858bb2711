"""Waits for file changes with inotify on the event loop."""

import asyncio
import ctypes
import os
from pathlib import Path

from minik8s.componentbase import wait

_NONBLOCK = os.O_NONBLOCK
_CLOEXEC = os.O_CLOEXEC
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
        libc = ctypes.CDLL(None, use_errno=True)
        self._fd = libc.inotify_init1(_NONBLOCK | _CLOEXEC)
        if self._fd < 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        libc.inotify_add_watch(self._fd, os.fsencode(path.parent), mask)
        self._changed = asyncio.Event()
        asyncio.get_running_loop().add_reader(self._fd, self._readable)

    def _readable(self) -> None:
        try:
            os.read(self._fd, 65536)
        except BlockingIOError:
            return
        self._changed.set()

    async def wait(self, timeout: float) -> None:
        await wait.for_event(self._changed, timeout)
        self._changed.clear()

    def close(self) -> None:
        asyncio.get_running_loop().remove_reader(self._fd)
        os.close(self._fd)
