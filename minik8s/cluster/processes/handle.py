"""A handle on a process, which need not be a child, to signal it and to learn of its exit."""

import contextlib
import os
import select

from minik8s.util import wait
from minik8s.util.host import system
from minik8s.util.linux import syscalls

_POLL_SECONDS = 0.005


class Handle:
    """Refers to one process, even after its pid has been reused. Raises ProcessLookupError if it is already gone.

    On Linux, ``pidfd`` becomes readable when the process exits. Elsewhere it is None, and the owner must poll
    :meth:`has_exited`.
    """

    def __init__(self, pid: int) -> None:
        self.pid = pid
        self.pidfd: int | None = None
        if system.LINUX:
            self.pidfd = syscalls.pidfd_open(pid)
        else:
            with contextlib.suppress(PermissionError):  # it exists, and is another user's
                os.kill(pid, 0)
            self._start_time = system.start_time(pid)

    def has_exited(self, timeout: float = 0.0) -> bool:
        """Wait up to ``timeout`` seconds for the process to exit; return whether it did."""
        if self.pidfd is not None:
            poller = select.poll()
            poller.register(self.pidfd, select.POLLIN)
            return bool(poller.poll(int(timeout * 1000)))
        if not self._start_time:
            return True
        return bool(wait.until(lambda: system.start_time(self.pid) != self._start_time, timeout, _POLL_SECONDS))

    def signal(self, number: int) -> None:
        """Send a signal, unless the process has exited."""
        with contextlib.suppress(ProcessLookupError):
            if self.pidfd is not None:
                syscalls.pidfd_send_signal(self.pidfd, number)
            elif not self.has_exited():
                os.kill(self.pid, number)

    def close(self) -> None:
        if self.pidfd is not None:
            os.close(self.pidfd)
