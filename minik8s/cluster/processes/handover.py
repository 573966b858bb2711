"""Replaces a running process: the successor imports its code while the old one serves, and starts when that has exited.

Downtime is thus brief, and a version that fails to import never replaces one that works.

The supervisor and the successor synchronize over a socket pair, with one byte in each direction:

1. The successor sends a byte when its imports are done. End of file instead means that it has died.
2. The supervisor stops the old process, then sends a byte that lets the successor start. End of file instead means
   that the supervisor has died or given up, and the successor exits.

The successor's side is in :mod:`.zygote`, which calls its end of the pair the *gate*.
"""

import contextlib
import fcntl
import os
import signal
import socket
from pathlib import Path
from types import TracebackType

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.parts import Process
from minik8s.cluster.processes import zygote
from minik8s.cluster.processes.listeners import ABOVE

#: Seconds allowed for the successor's imports, even on a busy machine.
_IMPORT_TIMEOUT = 300.0
#: The byte that lets the successor start. Only its arrival matters, not its value.
_START = b"!"


def _skip_pid_file(pid: int) -> None:
    """Leave the pid file alone: it must name the old process until the supervisor has stopped that."""


class Successor:
    """A forked replacement process that waits for :meth:`begin`. It is killed if the ``with`` block ends first."""

    def __init__(self, process: Process, log: Path, predecessor: int) -> None:
        """Fork the successor and wait for its imports. Raises ClusterError if they fail; the old process runs on.

        ``predecessor`` is the pid of the old process, whose listening sockets the successor may inherit.
        """
        self._channel, child_end = socket.socketpair()
        with child_end:
            # The child receives its listening sockets as descriptors 3 and up, so move its end out of that range.
            gate = fcntl.fcntl(child_end, fcntl.F_DUPFD_CLOEXEC, ABOVE)
        try:
            self.pid = zygote.fork(process, log, record=_skip_pid_file, gate=gate, predecessor=predecessor)
        finally:
            os.close(gate)  # only the child holds it now, so its death reads as end of file

        self._channel.settimeout(_IMPORT_TIMEOUT)
        self._began = False
        try:
            has_imported = bool(self._channel.recv(1))
        except TimeoutError:
            has_imported = False
        if not has_imported:
            self._abort()
            raise ClusterError(f"the new {process.name} failed to start; the old one is still running: see {log}")

    def begin(self) -> None:
        """Let the successor start. Its predecessor must have exited."""
        self._channel.send(_START)
        self._began = True

    def _abort(self) -> None:
        """Kill the successor and reap it."""
        self._channel.close()
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)
        os.waitpid(self.pid, 0)

    def __enter__(self) -> Successor:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._began:
            self._channel.close()
        else:
            self._abort()
