"""Pid files that identify a process by pid and start time, so that a recycled pid is never mistaken for ours."""

import errno
import os
import signal
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, fields
from pathlib import Path

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.state import origin
from minik8s.cluster.state.home import Home, write
from minik8s.util import wait
from minik8s.util.host import system

#: Seconds that a process may outlive SIGKILL, as one in a disk wait does.
KILL_TIMEOUT = 30.0
_POLL_INTERVAL = 0.005


@dataclass
class Record:
    """The content of a pid file. ``born`` is the start time in clock ticks, and ``release`` the supervisor's."""

    pid: int
    born: int
    restarts: int = 0
    last_exit: str = ""
    command: list[str] = field(default_factory=list)
    release: str = ""

    @property
    def alive(self) -> bool:
        return system.start_time(self.pid) == self.born

    def kill(self, number: int = signal.SIGKILL) -> bool:
        """Send a signal if the recorded process is still running; return whether it was sent."""
        if not self.alive:
            return False
        try:
            os.kill(self.pid, number)
        except ProcessLookupError:
            return False
        return True


def running(home: Home, name: str) -> Record | None:
    """Return the record of one of a cluster's processes, if that is running."""
    record = load(home.run / f"{name}.pid")
    return record if record and record.alive else None


def await_exit(records: Mapping[str, Record], seconds: float) -> list[str]:
    """Wait up to ``seconds`` for the processes, given by name, to exit. Return the names of those that still run."""
    wait.until(lambda: not any(record.alive for record in records.values()), seconds, _POLL_INTERVAL)
    return [name for name, record in records.items() if record.alive]


def await_killed(records: Mapping[str, Record]) -> None:
    """Wait for processes that were sent SIGKILL to exit. Raises ClusterError if one outlives ``KILL_TIMEOUT``."""
    if survivors := await_exit(records, KILL_TIMEOUT):
        name = survivors[0]
        pid = records[name].pid
        raise ClusterError(
            f"{name} (pid {pid}) still runs {KILL_TIMEOUT:g} s after SIGKILL, probably because a disk or mount does "
            f"not answer (see: dmesg). Repeat this command once 'ps -p {pid}' no longer lists it, or after a reboot"
        )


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


def load(path: Path | str) -> Record | None:
    """Read a pid file; return None if it is missing or unreadable, or came with a copy of another cluster."""
    path = Path(path)
    if origin.original(path.parent.parent):
        return None
    try:
        stored = orjson.loads(path.read_bytes())
        known_fields = [item.name for item in fields(Record) if item.name in stored]  # a newer version may add some
        return Record(**{name: stored[name] for name in known_fields})
    except OSError, TypeError, orjson.JSONDecodeError:
        return None
