"""Reads and follows a log file."""

import os
import time
from collections import deque
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

_POLL_SECONDS = 0.1


def read(log: Path, *, tail: int, follow: bool) -> Iterator[bytes]:
    """Yield a file's lines, or its last ``tail`` unless that is -1. With ``follow``, go on until it is removed."""
    with open(log, "rb") as file:
        yield from file if tail < 0 else deque(file, tail)
        while follow and _is_current(file, log):
            if os.fstat(file.fileno()).st_size < file.tell():  # rotated by copy and truncate
                file.seek(0)
            yield from file
            time.sleep(_POLL_SECONDS)


def _is_current(file: BinaryIO, log: Path) -> bool:
    """Return whether the open file is still the log. It is not once the cluster has been purged."""
    try:
        return os.path.samestat(os.fstat(file.fileno()), log.stat())
    except FileNotFoundError:
        return False
