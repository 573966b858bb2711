"""Holds the uncompressed copy of a backup's volumes, so that pods need not stay frozen while it is compressed.

The copy is in files without names, which vanish however the command ends. It has many parts, each freed once it is
compressed, so that the copy and the backup together need little more room than the copy alone.
"""

import contextlib
import shutil
import tempfile
from collections import deque
from collections.abc import Iterator, Sequence
from io import BufferedIOBase
from pathlib import Path
from typing import IO

from minik8s.cluster import ClusterError
from minik8s.util.formats.sizes import megabytes
from minik8s.util.host import diskspace

_PARTS = 32
_MIN_PART_BYTES = 16 << 20


class Spool:
    """Takes about ``size`` bytes, in the first of ``folders`` whose disk has room.

    That means so much that no kubelet begins to evict pods. Otherwise it raises ClusterError, with ``stop_command``.
    """

    def __init__(self, folders: Sequence[Path], size: int, stop_command: str) -> None:
        self.size = 0
        self._part_bytes = max(size // _PARTS, _MIN_PART_BYTES)
        self._parts: deque[IO[bytes]] = deque()
        shortages = {}
        for folder in folders:
            disk = diskspace.containing(folder)
            needed = size + self._part_bytes + diskspace.EVICTION_BYTES.of(disk.size if disk else 0)
            if disk is None or not disk.size or disk.free >= needed:
                self._folder = folder
                return
            shortages[disk] = f"{megabytes(needed, 0)} free in {folder} ({disk})"
        raise ClusterError(
            f"no backup was saved, because a copy of the volumes needs {' or '.join(shortages.values())}: "
            f"free some, save to another disk, or stop the cluster first, which needs no copy: {stop_command}"
        )

    def write(self, data: bytes) -> None:
        try:
            if self.size >= len(self._parts) * self._part_bytes:
                self._parts.append(tempfile.TemporaryFile(dir=self._folder))  # noqa: SIM115 - closed by close()
            self._parts[-1].write(data)
        except OSError as error:
            error.filename = str(self._folder / "copy of the volumes")
            raise
        self.size += len(data)

    def drain(self, output: BufferedIOBase) -> Iterator[int]:
        """Move all that was written to ``output``. After each part, yield the percentage that is done."""
        moved = 0
        while self._parts:
            with self._parts.popleft() as part:
                part.seek(0)
                shutil.copyfileobj(part, output)
                moved += part.tell()
            yield 100 * moved // max(self.size, 1)

    def close(self) -> None:
        for part in self._parts:
            with contextlib.suppress(OSError):  # its buffer does not fit on a full disk
                part.close()
