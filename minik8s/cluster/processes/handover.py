"""Replaces a running process: the successor imports its code while the old one serves, and starts when that has exited.

Downtime is thus brief, and a version that fails to import never replaces one that works.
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

#: Seconds allowed for the successor's imports, even on a busy machine.
_IMPORT_TIMEOUT = 300.0


class Successor:
    """A forked replacement process that waits for :meth:`begin`. It is killed if the ``with`` block ends first."""

    def __init__(self, process: Process, log: Path, predecessor: int) -> None:
        """Fork the successor and wait for its imports. Raises ClusterError if they fail; the old process runs on."""
        self._channel, child_end = socket.socketpair()
        with child_end:
            gate = fcntl.fcntl(child_end, fcntl.F_DUPFD_CLOEXEC, ABOVE)
        try:
            self.pid = zygote.fork(process, log, lambda pid: None, gate, predecessor)
        finally:
            os.close(gate)
        self._channel.settimeout(_IMPORT_TIMEOUT)
        self._began = False
        try:
            ready = self._channel.recv(1)
        except TimeoutError:
            ready = b""
        if not ready:
            self._abort()
            raise ClusterError(f"the new {process.name} failed to start; the old one is still running: see {log}")

    def begin(self) -> None:
        """Let the successor start. Its predecessor must have exited."""
        self._channel.send(b"!")
        self._began = True

    def _abort(self) -> None:
        self._channel.close()
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)
        os.waitpid(self.pid, 0)

    def __enter__(self) -> "Successor":
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._began:
            self._channel.close()
        else:
            self._abort()
