"""A clock that a test moves ahead, for all processes of its cluster at the same moment.

The cluster's folder has a file of eight bytes: by how many seconds its time is ahead of the machine's. Each process that finds the
file named in its environment has it mapped, so a move counts everywhere at once. Then comes SIGCONT, which harms nobody: whoever
waits for a time of day looks again.
"""

import mmap
import os
import signal
import struct
from pathlib import Path

from minik8s.componentbase.world import MACHINE

VARIABLE = "MK8S_CLOCK"
MOVED = signal.SIGCONT
_SECONDS = struct.Struct("=d")


def make(file: Path) -> None:
    file.write_bytes(_SECONDS.pack(0.0))


def ahead(file: Path) -> float:
    return float(_SECONDS.unpack(file.read_bytes())[0])


def move(file: Path, seconds: float) -> None:
    """Tell the processes that it is ``seconds`` later than the machine's clock says."""
    with file.open("r+b") as opened:
        os.pwrite(opened.fileno(), _SECONDS.pack(seconds), 0)


def follow() -> bool:
    """Let this machine's time be the cluster's, if its clock may be moved."""
    if VARIABLE not in os.environ:
        return False
    with open(os.environ[VARIABLE], "rb") as opened:
        MACHINE.ahead = memoryview(mmap.mmap(opened.fileno(), _SECONDS.size, prot=mmap.PROT_READ)).cast("d")
    return True
