"""Runs and tracks exec processes in a container (``kubectl exec``), from fork to reporting the exit code."""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import posix
import select

from . import handshake, launch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any


class _Exec:
    """The state of one exec process."""

    def __init__(self, number: int, request: int, client: Any, sync: Any) -> None:
        # sync is None once the launch has reported
        self.number = number
        self.request = request
        self.client = client
        self.sync = sync
        self.launcher = 0  # 0 once it has exited
        self.pid = 0
        self.master = -1
        self.error = ""
        self.code: int | None = None


class Execs:
    """Tracks the exec processes of one container, inside its monitor (shim).

    ``watch(fd, events, handler)`` and ``unwatch(fd)`` add and remove a descriptor in the monitor's poll loop.
    ``send(client, message, fds)`` sends a message to a connected kubelet.
    """

    def __init__(
        self,
        watch: Callable[[int, int, Callable[[int], None]], None],
        unwatch: Callable[[int], None],
        send: Callable[..., None],
    ) -> None:
        self._watch = watch
        self._unwatch = unwatch
        self._send = send
        self._running: dict[int, _Exec] = {}
        self._last = 0

    def start(self, client: Any, request: int, spec: dict[str, Any], target: int, fds: list[int]) -> None:
        """Fork a process into the namespaces of ``target``. The client gets a response once it has started or failed."""
        ours, theirs = handshake.pair()
        ours.setblocking(False)
        self._last += 1
        running = _Exec(self._last, request, client, ours)
        pid = posix.fork()
        if pid == 0:
            stdio = (0, 0, 0) if spec["tty"] else (fds[0], fds[1], fds[2])
            launch.process(spec, target, theirs, stdio)
        theirs.close()
        running.launcher = pid
        self._running[running.number] = running
        self._watch(ours.fileno(), select.POLLIN, lambda _event: self._listen_to(running))

    def kill(self, number: int) -> None:
        running = self._running.get(number)
        if running is not None and running.pid and running.code is None:
            posix.kill(running.pid, _signal.SIGKILL)

    def listen(self) -> None:
        """Read the pending handshake messages of all execs."""
        for running in list(self._running.values()):
            self._listen_to(running)

    def reaped(self, pid: int, code: int) -> None:
        """Record that the monitor's child ``pid`` exited with ``code``, if it is an exec process or the intermediate
        process that launches one. Other pids are ignored.
        """
        for running in list(self._running.values()):
            if running.launcher == pid:
                running.launcher = 0
            elif running.pid == pid:
                running.code = code
            else:
                continue
            self._ended(running)

    def finish(self) -> None:
        """Report all remaining execs as killed, because the container has exited."""
        for running in list(self._running.values()):
            running.code = 137 if running.code is None else running.code
            running.launcher = 0
            self._ended(running)

    def _listen_to(self, running: _Exec) -> None:
        """Read an exec's pending handshake messages, and respond to the client when the launch is over."""
        while running.sync is not None:
            try:
                told = handshake.receive(running.sync)
            except BlockingIOError:
                return
            if told is None:
                self._launched(running)
                return
            running.pid = running.pid or told.pid
            running.error = running.error or told.error
            if told.master >= 0:
                if running.master >= 0:
                    posix.close(running.master)
                running.master = told.master

    def _launched(self, running: _Exec) -> None:
        self._unwatch(running.sync.fileno())
        running.sync.close()
        running.sync = None
        if not running.error and not running.pid:
            running.error = "the process ended before it began"
        if running.error:
            self._send(running.client, {"id": running.request, "error": running.error})
            self._running.pop(running.number)
        else:
            give = (running.master,) if running.master >= 0 else ()
            answer = {"id": running.request, "exec": running.number, "pid": running.pid}
            self._send(running.client, answer, give)
            self._ended(running)
        if running.master >= 0:
            posix.close(running.master)

    def _ended(self, running: _Exec) -> None:
        if running.code is None or running.launcher:  # the launcher may still report an error
            return
        if running.sync is not None:
            self._launched(running)  # another process holds a copy of the socket
        else:
            self._send(running.client, {"event": "exec-exit", "exec": running.number, "code": running.code})
            self._running.pop(running.number, None)
