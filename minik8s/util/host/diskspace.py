"""Detects a full disk, and builds the message that names the folder, the disk and the remedy."""

import os
from pathlib import Path
from typing import NamedTuple, override

from minik8s.util.formats.sizes import megabytes

#: With fewer free bytes than this, a disk counts as full.
_FULL_BELOW = 1 << 20
_MEGABYTE = 10**6
#: What a large write must leave free, so that a store on the same disk keeps running.
_RESERVE = 100 * _MEGABYTE


class Margin(NamedTuple):
    """What a disk is to keep free of its bytes or inodes: a percentage, but no more than ``limit``."""

    percent: int
    limit: int
    cap: str  # the limit as a quantity

    def of(self, total: int) -> int:
        return min(total * self.percent // 100, self.limit)


#: The kubelet's default eviction thresholds. The disk is the user's own, and 3% of a large one are 60 GB.
EVICTION_BYTES = Margin(3, 2 << 30, "2Gi")
EVICTION_INODES = Margin(1, 100_000, "100k")


class Disk(NamedTuple):
    """A file system. ``size`` and ``free`` are in bytes; ``free`` leaves out what is reserved for root."""

    mount_point: Path
    size: int
    free: int
    has_inodes: bool

    @property
    def is_full(self) -> bool:
        return not self.has_inodes or (self.size > 0 and self.free < _FULL_BELOW)

    @override
    def __str__(self) -> str:
        space = f"{megabytes(self.free, 0)} of {megabytes(self.size, 0)} free"
        return f"disk {self.mount_point}: {space if self.has_inodes else 'no free inodes'}"


def containing(path: Path) -> Disk | None:
    """Return the disk that holds ``path``, or would hold it once created. Return None if it cannot be examined."""
    resolved = Path(os.path.realpath(path))
    existing = [folder for folder in (resolved, *resolved.parents) if os.path.exists(folder)]
    try:
        usage = os.statvfs(existing[0])
    except OSError:
        return None
    mount_point = next(filter(os.path.ismount, existing), existing[-1])
    has_inodes = usage.f_favail > 0 or not usage.f_files  # btrfs counts none
    return Disk(mount_point, usage.f_blocks * usage.f_frsize, usage.f_bavail * usage.f_frsize, has_inodes)


def is_full(path: Path) -> bool:
    disk = containing(path)
    return disk is not None and disk.is_full


def is_same_disk(path: Path, other: Path) -> bool:
    """Return whether two existing paths are on one disk, by its size: each of its subvolumes has its own device."""
    first = os.statvfs(path)
    second = os.statvfs(other)
    return first.f_blocks * first.f_frsize == second.f_blocks * second.f_frsize


def shortage(folder: Path, size: int) -> str:
    """Return a message if ``size`` more bytes in ``folder`` would all but fill its disk, and otherwise nothing."""
    disk = containing(folder)
    if disk is None or not disk.size or disk.free >= size + _RESERVE:
        return ""
    return f"it needs {megabytes(size + _RESERVE, 0)} free in {folder} ({disk}): free some"


def no_space(folder: Path) -> str:
    """Return the message for a write into ``folder`` that did not fit."""
    disk = containing(folder)
    details = f" ({disk})" if disk else ""
    return f"no space left in {folder}{details}: free some"
