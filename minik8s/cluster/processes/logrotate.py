"""The logs of a cluster's processes, kept short from outside: whatever a process prints, and also if it never looks itself.

Each process appends to its file through descriptors that only it can exchange. So a log that has grown too long is copied
beside (``apiserver-0.log.1``) and emptied; appending goes on at its new beginning. What is written in the few microseconds
between the last look at its end and the emptying is lost.
"""

import contextlib
import os
from pathlib import Path

LIMIT = 10 << 20
#: Seconds between two looks.
INTERVAL = 10.0
_CHUNK = 1 << 20


def rotate(folder: Path, limit: int = LIMIT) -> None:
    """Look at every log once. A full disk keeps none of the old lines, for it needs the room."""
    for log in folder.glob("*.log"):
        if log.stat().st_size > limit:
            _copy_truncate(log, log.with_name(log.name + ".1"), limit)


def rotation_task(folder: Path) -> float:
    """:func:`rotate` as a chore of the supervisor: returns the seconds until the next look."""
    with contextlib.suppress(OSError):  # the next look tries again
        rotate(folder)
    return INTERVAL


def _copy_truncate(log: Path, older: Path, limit: int) -> None:
    older.unlink(missing_ok=True)
    with open(log, "r+b", buffering=0) as source:
        try:
            with open(older, "xb", opener=_private) as target:
                source.seek(max(0, os.fstat(source.fileno()).st_size - limit))
                while data := source.read(_CHUNK):
                    target.write(data)
        except OSError:
            older.unlink(missing_ok=True)
        source.truncate(0)


def _private(path: str, flags: int) -> int:
    return os.open(path, flags, 0o600)
