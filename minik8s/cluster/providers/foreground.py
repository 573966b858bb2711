"""A component that runs on this process's standard streams, as ``Components.foreground`` yields it."""

import contextlib
import select
import socket
import subprocess
from collections.abc import Callable, Iterator

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.providers.interface import Foreground
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.util.host import system

#: Seconds between SIGTERM and SIGKILL. A process at a breakpoint does not handle the first.
_GRACE = 1.0


class Attached:
    """A component that runs as long as a child process, ``attach``. ``end`` ends it, if a signal to that does not."""

    def __init__(self, command: list[str], attach: list[str], end: Callable[[], object] | None = None) -> None:
        self.command = command
        self._attach = attach
        self._end = end
        self._child: subprocess.Popen[bytes] | None = None

    def restart(self) -> None:
        self.close()
        self._child = subprocess.Popen(self._attach, start_new_session=True)  # Ctrl-C is for us alone

    def poll(self) -> str:
        if self._child is None or (code := self._child.poll()) is None:
            return ""
        self._child = None
        return f"exited with {code}"

    def close(self) -> None:
        if self._child:
            (self._end or self._child.terminate)()
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._child.wait(_GRACE)
            self._child.kill()
            self._child.wait()
            self._child = None


class _Supervised:
    """The client's end of :mod:`processes.terminal`."""

    def __init__(self, home: Home, name: str, connection: socket.socket, command: list[str]) -> None:
        self.command = command
        self._home = home
        self._name = name
        self._connection = connection
        self._unsent_descriptors = [0, 1, 2]
        self._supervisor = pidfile.running(home, "supervisor")

    def restart(self) -> None:
        with contextlib.suppress(ConnectionError):  # poll reports it
            if self._unsent_descriptors:
                socket.send_fds(self._connection, [b"."], self._unsent_descriptors)
            else:
                self._connection.send(b".")
        self._unsent_descriptors = []

    def poll(self) -> str:
        if not select.select([self._connection], [], [], 0)[0]:
            return ""
        with contextlib.suppress(ConnectionError):
            if lines := self._connection.recv(4096):
                return lines.decode().splitlines()[-1]
        has_died = self._supervisor and not pidfile.await_exit({"supervisor": self._supervisor}, _GRACE)
        if has_died and (record := pidfile.running(self._home, self._name)):
            record.kill()  # the next supervisor would leave it on this terminal
        raise ClusterError(f"{self._name} has left this terminal: the cluster was stopped, changed or upgraded")


@contextlib.contextmanager
def supervised(home: Home, name: str, debug_port: int) -> Iterator[Foreground]:
    """Have the supervisor run one of its processes in the foreground. Raises ClusterError."""
    with socket.socket(socket.AF_UNIX) as connection:
        try:
            with system.socket_path(home.run / "supervisor.sock") as short:
                connection.connect(short)
            connection.sendall(orjson.dumps({"do": "foreground", "name": name, "debug_port": debug_port}) + b"\n")
            with connection.makefile("rb") as lines:
                reply = orjson.loads(lines.readline())
        except FileNotFoundError, ConnectionError, ValueError:
            raise ClusterError(f"the supervisor does not answer; run: mk8s up --name {home.name}") from None
        except OSError as error:
            raise ClusterError(f"cannot connect to the supervisor in {home.run}: {error.strerror or error}") from None
        if "command" not in reply:
            raise ClusterError(reply.get("refusal", f"the supervisor is too old; run: mk8s upgrade --name {home.name}"))
        try:
            yield _Supervised(home, name, connection, reply["command"])
        finally:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_WR)
                while connection.recv(4096):  # it closes when the component has left the terminal
                    pass
