"""Starts :mod:`minik8s.testserver` in the environment of ``mk8s``, and calls its operations.

That package's docstring explains the protocol.
"""

import codecs
import contextlib
import os
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

from minik8s.installer import program
from minik8s.kubeclient import ApiError, TransportError
from minik8s.testing.channel import Channel
from minik8s.util.errors import ClusterError

#: The errors that an operation raises for a cause that a test can have. Any other is a bug, and shows its traceback.
_ERRORS = {
    kind.__name__: kind for kind in (ClusterError, TransportError, AssertionError, TypeError, ValueError, OSError)
}
#: During a long operation, the server's messages are shown this often, in seconds.
_OUTPUT_INTERVAL = 0.2


def mk8s(module: str = "minik8s") -> tuple[list[str], dict[str, str]]:
    """Return the command and the environment that run ``mk8s``, or another of its modules. Raises ClusterError."""
    try:
        return [program.python(), "-P", "-m", module], program.environment()
    except program.InstallationError as error:
        raise ClusterError(str(error)) from None


class Backend:
    """One server process. It lasts until ``close``, or until this process ends. Any thread may use it."""

    def __init__(self) -> None:
        command, variables = mk8s("minik8s.testserver")
        self._lock = threading.Lock()
        self._output = tempfile.TemporaryFile("a+b")  # noqa: SIM115 - see close
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._shown = 0
        self._lifeline, servers_end = socket.socketpair()
        with servers_end:
            self._process = subprocess.Popen(
                command,
                env=variables,
                stdin=servers_end.fileno(),
                stdout=self._output,
                stderr=self._output,
                start_new_session=True,  # it must survive Ctrl-C
            )

    def create_home(self) -> Path:
        """Create the temporary ``MK8S_HOME`` that is removed, with its clusters, when the server ends."""
        return Path(self.call("create_home"))

    def call(self, operation: str, *arguments: object) -> Any:
        """Run one operation, and return its result or raise its error."""
        __tracebackhide__ = True
        with self.session() as session:
            return session.call(operation, *arguments)

    @contextlib.contextmanager
    def session(self) -> Iterator[Session]:
        """Open a connection for several operations. What they start ends with it."""
        ours, theirs = socket.socketpair()
        with ours:
            with theirs, contextlib.suppress(ConnectionError):  # then the first call says that the server has ended
                if self._output.closed:
                    raise ClusterError("this cluster has been closed")
                socket.send_fds(self._lifeline, [b"."], [theirs.fileno()])
            yield Session(Channel(ours), self._show_output)

    def close(self) -> None:
        """Remove the temporary home and its clusters, and end the server."""
        if self._output.closed:
            return
        try:
            self.call("remove_home")
        finally:
            self._lifeline.close()
            self._process.wait()
            self._output.close()

    def _show_output(self) -> None:
        """Copy what the server has printed since the last call to our standard error, where pytest captures it."""
        with self._lock:
            while not self._output.closed and (chunk := os.pread(self._output.fileno(), 1 << 16, self._shown)):
                self._shown += len(chunk)
                print(self._decoder.decode(chunk), end="", file=sys.stderr, flush=True)


class Session:
    """One connection to the server, on which one operation runs at a time."""

    def __init__(self, channel: Channel, show_output: Callable[[], None]) -> None:
        self._channel = channel
        self._show_output = show_output
        self._lock = threading.Lock()
        self._calls = 0

    def call(self, operation: str, *arguments: object, callbacks: Mapping[str, Callable[[], object]] = {}) -> Any:
        """Run an operation, and return its result or raise its error. It may have ``callbacks`` run in this thread."""
        __tracebackhide__ = True
        interruption: BaseException | None = None
        with self._lock:
            self._calls += 1
            self._send(number=self._calls, operation=operation, arguments=arguments)
            while name := (reply := self._receive()).get("callback"):
                try:
                    self._send(result=callbacks[name]())
                except Exception as error:
                    self._send(error=str(error))
                except BaseException as error:  # such as Ctrl-C or pytest.fail: the operation cleans up first
                    interruption = error
                    self._send(abort=True)
        if interruption:
            raise interruption
        if "error" in reply:
            raise _error(**reply["error"])
        return reply["result"]

    def _send(self, **message: object) -> None:
        with contextlib.suppress(ConnectionError):  # the next _receive reports it
            self._channel.send(**message)

    def _receive(self) -> dict[str, Any]:
        """Return the next message about the present call. One about an interrupted call is passed over."""
        while True:
            try:
                message = self._channel.receive(_OUTPUT_INTERVAL)
            except ConnectionError:
                raise ClusterError(
                    "the mk8s process that operates this cluster has ended; the next test run removes what it left"
                ) from None
            finally:
                self._show_output()
            if message.get("number") == self._calls:
                return message


def _error(classes: list[str], message: str, status: list[Any], traceback: str) -> Exception:
    """Recreate the server's exception, as the nearest of its ``classes`` that this process has."""
    if ApiError.__name__ in classes:
        return ApiError(*status)
    kind = next((_ERRORS[name] for name in classes if name in _ERRORS), None)
    return kind(message) if kind else RuntimeError(f"mk8s failed:\n{traceback}")
