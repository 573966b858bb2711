"""Rotates the processes' logs by copy and truncate, which needs no cooperation from them.

A log over the limit is copied to ``NAME.log.1`` and emptied; the process appends at the new start. Lines written in
the microseconds between the copy and the truncation are lost.
"""

import contextlib
import os
from pathlib import Path

LIMIT = 10 << 20
#: Seconds between size checks.
INTERVAL = 10.0
_CHUNK = 1 << 20


def rotate(folder: Path, limit: int = LIMIT) -> None:
    """Rotate every log in ``folder`` that exceeds ``limit`` bytes. On a full disk the old lines are discarded."""
    for log in folder.glob("*.log"):
        if log.stat().st_size > limit:
            _copy_truncate(log, log.with_name(log.name + ".1"), limit)


def rotation_task(folder: Path) -> float:
    """Rotate the logs as a periodic task of the supervisor. Return the seconds until the next run."""
    with contextlib.suppress(OSError):  # retried on the next run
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
