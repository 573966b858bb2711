"""Runs and tracks exec processes in a container (``kubectl exec``), from fork to reporting the exit code."""

import _signal  # type: ignore[import-not-found]
import posix
import select

from . import handshake, launch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from .specs import ContainerSpec


class _Exec:
    """The state of one exec process."""

    def __init__(self, number: int, request: int, client: Any, sync: Any) -> None:
        self.number = number
        self.request = request
        self.client = client
        self.sync = sync  # the handshake socket; None once the launch is reported
        self.launcher = 0  # the pid of the intermediate process; 0 once it has exited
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
        self._last_number = 0

    def start(self, client: Any, request: int, spec: ContainerSpec, target: int, fds: list[int]) -> None:
        """Fork a process into the namespaces of ``target``. The client gets a response once the launch is over."""
        monitor_end, child_end = handshake.pair()
        monitor_end.setblocking(False)
        self._last_number += 1
        running = _Exec(self._last_number, request, client, monitor_end)
        pid = posix.fork()
        if pid == 0:
            stdio = (0, 0, 0) if spec["tty"] else (fds[0], fds[1], fds[2])
            launch.process(spec, target, child_end, stdio)
        child_end.close()
        running.launcher = pid
        self._running[running.number] = running
        self._watch(monitor_end.fileno(), select.POLLIN, lambda _event: self._read_handshake(running))

    def kill(self, number: int) -> None:
        running = self._running.get(number)
        if running is not None and running.pid and running.code is None:
            posix.kill(running.pid, _signal.SIGKILL)

    def listen(self) -> None:
        """Read the pending handshake messages of all execs."""
        for running in list(self._running.values()):
            self._read_handshake(running)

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
            self._report_exit(running)

    def finish(self) -> None:
        """Report all remaining execs as killed, because the container has exited."""
        for running in list(self._running.values()):
            if running.code is None:
                running.code = 128 + _signal.SIGKILL
            running.launcher = 0
            self._report_exit(running)

    def _read_handshake(self, running: _Exec) -> None:
        """Read an exec's pending handshake messages, and respond to the client when the launch is over."""
        while running.sync is not None:
            try:
                message = handshake.receive(running.sync)
            except BlockingIOError:
                return
            if message is None:
                self._report_launch(running)
                return
            running.pid = running.pid or message.pid
            running.error = running.error or message.error
            if message.master >= 0:
                if running.master >= 0:
                    posix.close(running.master)
                running.master = message.master

    def _report_launch(self, running: _Exec) -> None:
        """Close the handshake, and send the client the exec's pid and terminal, or its error."""
        self._unwatch(running.sync.fileno())
        running.sync.close()
        running.sync = None
        if not running.error and not running.pid:
            running.error = "the process ended before it began"
        if running.error:
            self._send(running.client, {"id": running.request, "error": running.error})
            self._running.pop(running.number)
        else:
            fds = (running.master,) if running.master >= 0 else ()
            response = {"id": running.request, "exec": running.number, "pid": running.pid}
            self._send(running.client, response, fds)
            self._report_exit(running)
        if running.master >= 0:
            posix.close(running.master)

    def _report_exit(self, running: _Exec) -> None:
        """Send the exit code to the client, once both the process and its launcher have exited."""
        if running.code is None or running.launcher:  # the launcher may still report an error
            return
        if running.sync is not None:
            self._report_launch(running)  # another process holds a copy of the socket
        else:
            self._send(running.client, {"event": "exec-exit", "exec": running.number, "code": running.code})
            self._running.pop(running.number, None)
