"""Pid files that identify a process by pid and start time, so that a recycled pid is never mistaken for ours."""

import errno
import os
import signal
from dataclasses import asdict, dataclass, field, fields
from pathlib import Path

import orjson

from minik8s.cluster import origin
from minik8s.cluster.home import write
from minik8s.componentbase.host import system

#: Clock ticks in a second.
TICKS = system.TICKS


@dataclass
class Record:
    """The content of a pid file. ``born`` is the process's start time in clock ticks."""

    pid: int
    born: int
    restarts: int = 0
    last_exit: str = ""
    command: list[str] = field(default_factory=list)

    @property
    def alive(self) -> bool:
        return start_time(self.pid) == self.born

    def kill(self, number: int = signal.SIGKILL) -> bool:
        """Send a signal if the recorded process is still running; return whether it was sent."""
        if not self.alive:
            return False
        try:
            os.kill(self.pid, number)
        except ProcessLookupError:
            return False
        return True


def start_time(pid: int) -> int:
    """Return a process's start time in clock ticks; 0 if it is gone or a zombie."""
    return system.start_time(pid)


def save(path: Path, record: Record) -> None:
    """Write a pid file atomically. On a full disk, overwrite the old one in place, so that processes can still be
    restarted.
    """
    data = orjson.dumps(asdict(record))
    try:
        write(path, data)
    except OSError as error:
        if error.errno != errno.ENOSPC or not path.exists():
            raise
        with open(path, "r+b", buffering=0) as file:
            file.write(data)
            file.truncate()


def load(path: Path) -> Record | None:
    """Read a pid file; return None if it is missing or unreadable, or came with a copy of another cluster."""
    if origin.original(path.parent.parent):
        return None
    try:
        found = orjson.loads(path.read_bytes())
        return Record(
            **{f.name: found[f.name] for f in fields(Record) if f.name in found}
        )  # ignore fields that a newer version added
    except (OSError, TypeError, orjson.JSONDecodeError):
        return None
