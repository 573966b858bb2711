"""The audit log backend: a file with one event per line, rotated by size. Upstream: ``plugin/pkg/audit/log``."""

import re
import sys
import time
from pathlib import Path
from typing import BinaryIO

from minik8s.util.world import current_world

_MIB = 1 << 20
_DAY = 86_400
_TIMESTAMP = r"-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}"


class LogFile:
    """An audit log file that is rotated when it would exceed ``limit`` MiB. The path ``-`` means standard output.

    At most ``backups`` rotated files are kept, each for at most ``days`` days; for both, 0 means no limit. ``write``
    raises OSError if the disk is full.
    """

    def __init__(self, path: str, *, limit: int = 100, backups: int = 0, days: int = 0) -> None:
        self._path = Path(path)
        self._limit = (limit or 100) * _MIB
        self._backups = backups
        self._days = days
        self._size = 0
        self._file: BinaryIO = sys.stdout.buffer if path == "-" else self._open()

    def write(self, line: bytes) -> None:
        """Append one event and flush it, so that it survives if the process is killed."""
        is_full = self._size and self._size + len(line) > self._limit
        if is_full and self._file is not sys.stdout.buffer and not self._path.is_char_device():
            self._rotate()
        self._file.write(line)
        self._file.flush()
        self._size += len(line)

    def close(self) -> None:
        if self._file is not sys.stdout.buffer:
            self._file.close()

    def _open(self) -> BinaryIO:
        self._path.parent.mkdir(parents=True, exist_ok=True)
        file = self._path.open("ab")
        if not self._path.is_char_device():  # such as /dev/null, which is the machine's
            self._path.chmod(0o600)  # it may contain Secrets
        self._size = file.tell()
        return file

    def _rotate(self) -> None:
        self._file.close()
        now = current_world().time()
        timestamp = time.strftime("%Y-%m-%dT%H-%M-%S", time.gmtime(now)) + f".{int(now * 1000) % 1000:03d}"
        self._path.rename(self._path.with_name(f"{self._path.stem}-{timestamp}{self._path.suffix}"))
        self._file = self._open()
        self._remove_old_backups(now)

    def _remove_old_backups(self, now: float) -> None:
        backup = re.compile(re.escape(self._path.stem) + _TIMESTAMP + re.escape(self._path.suffix))
        newest_first = sorted(
            (path for path in self._path.parent.iterdir() if backup.fullmatch(path.name)), reverse=True
        )
        for index, path in enumerate(newest_first):
            is_expired = self._days and path.stat().st_mtime < now - self._days * _DAY
            is_surplus = self._backups and index >= self._backups
            if is_expired or is_surplus:
                path.unlink(missing_ok=True)
