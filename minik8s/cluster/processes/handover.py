"""One process takes the place of another of its name: it imports its code while the old one works, and begins when that has ended.

So a component is away for moments only, and a new version that cannot even be imported never replaces one that works.
"""

import contextlib
import fcntl
import os
import signal
import socket
from pathlib import Path
from types import TracebackType

from minik8s.cluster import ClusterError
from minik8s.cluster.parts import Process
from minik8s.cluster.processes import zygote
from minik8s.cluster.processes.listeners import ABOVE

#: Seconds in which the code has to be imported, on a machine that is busy.
_IMPORT_TIMEOUT = 300.0


class Successor:
    """A process that waits for its turn. Unless ``begin`` is called it ends with the block."""

    def __init__(self, process: Process, log: Path, predecessor: int) -> None:
        """Raises ClusterError when it cannot start; the old one is not touched."""
        self._ours, theirs = socket.socketpair()
        with theirs:
            gate = fcntl.fcntl(theirs, fcntl.F_DUPFD_CLOEXEC, ABOVE)
        try:
            self.pid = zygote.fork(process, log, lambda pid: None, gate, predecessor)
        finally:
            os.close(gate)
        self._ours.settimeout(_IMPORT_TIMEOUT)
        self._began = False
        try:
            ready = self._ours.recv(1)
        except TimeoutError:
            ready = b""
        if not ready:
            self._give_up()
            raise ClusterError(f"the new {process.name} does not start, and the old one goes on: see {log}")

    def begin(self) -> None:
        self._ours.send(b"!")
        self._began = True

    def _give_up(self) -> None:
        self._ours.close()
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)
        os.waitpid(self.pid, 0)

    def __enter__(self) -> "Successor":
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._began:
            self._ours.close()
        else:
            self._give_up()
