"""Limits what an archive may write. A few kilobytes can unpack to more than any disk holds."""

import errno
import os
from typing import override

_CHECK_EVERY = 1 << 18  # bytes


class _OverBudget(ValueError):
    errno = errno.ENOSPC


class Budget:
    """A limit on the bytes written; spending more raises ``ValueError``."""

    def __init__(self, size: int, directory: str = "") -> None:
        self._size = size
        self._remaining = size
        self._advice = f": free some space on the disk of {directory}" if directory else ""

    @classmethod
    def of_disk(cls, directory: str, reserve: int) -> Budget:
        disk = os.statvfs(directory)
        return cls(max(0, disk.f_bavail * disk.f_frsize - reserve), directory)

    def spend(self, size: int) -> None:
        self._remaining -= size
        if self._remaining < 0:
            raise _OverBudget(f"it unpacks to more than the {self._size} bytes that the disk has for it{self._advice}")


class DiskBudget(Budget):
    """A budget for the disk of ``/``, which other layers are filling at the same time."""

    def __init__(self, directory: str, reserve: int) -> None:
        disk = os.statvfs(directory)
        super().__init__(max(0, disk.f_bavail * disk.f_frsize - reserve), directory)
        self._reserve = reserve
        self._unchecked = 0

    @override
    def spend(self, size: int) -> None:
        self._unchecked += size
        if self._unchecked >= _CHECK_EVERY:
            self._unchecked = 0
            disk = os.statvfs("/")
            self._remaining = min(self._remaining, disk.f_bavail * disk.f_frsize - self._reserve)
        super().spend(size)
