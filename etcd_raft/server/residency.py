"""Returns memory that a member no longer uses to the kernel."""

import asyncio
import ctypes
import mmap
import os
import sys
from pathlib import Path

_PERIOD_SECONDS = 20.0
#: A smaller database stays mapped.
_MIN_DATABASE_BYTES = 4 << 20
#: Unmapping blocks the event loop, so a large database is unmapped in steps, with pauses for requests.
_STEP_BYTES = 16 << 20
_PAUSE_SECONDS = 0.01


async def release_periodically(database: Path) -> None:
    """Periodically unmap the database's pages and trim the heap, until cancelled."""
    libc = ctypes.CDLL(None)
    while True:
        await asyncio.sleep(_PERIOD_SECONDS)
        if hasattr(libc, "malloc_trim"):  # glibc
            libc.malloc_trim(0)
        offset = 0
        while unmap_pages(database, offset, _STEP_BYTES):
            offset += _STEP_BYTES
            await asyncio.sleep(_PAUSE_SECONDS)


def unmap_pages(database: Path, offset: int = 0, length: int = sys.maxsize) -> bool:
    """Drop the pages of LMDB's read-only mapping from this process; they stay in the page cache.

    The file never shrinks, so without this every page that was ever read counts as the member's memory. Call it on the
    thread that opens and closes the database. Only ``length`` bytes from ``offset`` on are dropped; return whether the
    file continues after them.
    """
    try:
        size = database.stat().st_size
        if size < _MIN_DATABASE_BYTES:
            return False
        lines = Path("/proc/self/maps").read_bytes().splitlines()
    except OSError:
        return False  # no procfs: the pages stay, and the kernel reclaims them under pressure
    name = os.fsencode(database.resolve())
    for line in lines:
        span, permissions, *_, path = line.split(maxsplit=5)
        if path == name and permissions == b"r--s":
            mapping_start, mapping_end = (int(address, 16) for address in span.split(b"-"))
            start = mapping_start + offset
            end = min(mapping_end, start + length)
            if start < end:
                ctypes.CDLL(None).madvise(ctypes.c_void_p(start), ctypes.c_size_t(end - start), mmap.MADV_DONTNEED)
    return offset + length < size
