"""A store member's disk, which loses unsynced writes in a crash.

The files are real, because LMDB maps them. Each run of the member has a directory of its own: a crash copies what
survives into the next run's directory, so nothing that the crashed code still does can reach its successor.
"""

import os
import shutil
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import override

from minik8s.simulation.process import Process, StoreEnvironment

_SECTOR = 512


class Disk(StoreEnvironment):
    """The store's environment in one simulated process, whose data is in ``folder``."""

    durable = False

    def __init__(self, process: Process, folder: Path) -> None:
        super().__init__(process)
        self.folder = folder
        #: The virtual seconds for which a sync blocks.
        self.sync_seconds = 0.0
        #: Called once, in the middle of the next sync.
        self.during_sync: Callable[[], None] | None = None
        self._unsynced: list[tuple[int, int, int]] = []  # descriptor, offset, size

    @override
    def allocate(self, fd: int, offset: int, size: int) -> None:
        """Reserve nothing: the file grows as it is written, which keeps the copy after a crash small."""

    @override
    def write(self, fd: int, data: bytes, offset: int) -> int:
        """Write to a file, and remember that a crash may lose the data."""
        written = os.pwrite(fd, data, offset)
        self._unsynced.append((fd, offset, written))
        return written

    @override
    def sync(self, fd: int) -> None:
        """Make the writes to a file survive a crash."""
        if self.during_sync is not None:
            interrupt = self.during_sync
            self.during_sync = None
            interrupt()
        if self._process.alive:
            self._process.loop.now += self.sync_seconds
        self._unsynced = [(other, offset, size) for other, offset, size in self._unsynced if other != fd]

    def copy_surviving(self, folder: Path, random: Random) -> int:
        """Copy the state after a power cut to a new directory, and return the number of unsynced bytes that were lost.

        The unsynced sectors are lost all, or each by chance. They read as zeros, since the log only ever appends.
        """
        folder.mkdir(parents=True)
        if not self.folder.exists():
            return 0
        # Lock files describe the running process, and LMDB's uncommitted transaction is in its memory.
        shutil.copytree(self.folder, folder, ignore=shutil.ignore_patterns("*lock"), dirs_exist_ok=True)
        paths_by_inode = {path.stat().st_ino: path.relative_to(self.folder) for path in self.folder.rglob("*")}
        loss_chance = random.choice((0.5, 1.0))
        lost = 0
        for fd, offset, size in self._unsynced:
            with (folder / paths_by_inode[os.fstat(fd).st_ino]).open("r+b") as file:
                for sector in range(offset - offset % _SECTOR, offset + size, _SECTOR):
                    if random.random() < loss_chance:
                        start = max(sector, offset)
                        end = min(sector + _SECTOR, offset + size)
                        lost += os.pwrite(file.fileno(), bytes(end - start), start)
        return lost
