"""A cluster-wide clock offset, with which a test advances time in all processes at once.

An eight-byte file in the cluster's directory holds the offset from the system clock, in seconds. Each process maps
the file that its environment names, so a change takes effect everywhere immediately. A harmless SIGCONT then makes
wall-clock timers re-evaluate.
"""

import mmap
import os
import signal
import struct
from pathlib import Path

from minik8s.util.world import MACHINE

VARIABLE = "MK8S_CLOCK"
MOVED = signal.SIGCONT
_SECONDS = struct.Struct("=d")


def make(file: Path) -> None:
    """Create the offset file with an offset of zero."""
    file.write_bytes(_SECONDS.pack(0.0))


def ahead(file: Path) -> float:
    """Return the offset from the system clock, in seconds."""
    return float(_SECONDS.unpack(file.read_bytes())[0])


def move(file: Path, seconds: float) -> None:
    """Set the cluster's clock to ``seconds`` ahead of the system clock."""
    with file.open("r+b") as opened:
        os.pwrite(opened.fileno(), _SECONDS.pack(seconds), 0)


def follow() -> bool:
    """Make this process's clock track the offset in the file that ``$MK8S_CLOCK`` names. Return False, and do nothing,
    if that variable is unset.
    """
    if VARIABLE not in os.environ:
        return False
    with open(os.environ[VARIABLE], "rb") as opened:
        MACHINE.clock_offset = memoryview(mmap.mmap(opened.fileno(), _SECONDS.size, prot=mmap.PROT_READ)).cast("d")
    return True
