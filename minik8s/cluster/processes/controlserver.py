"""Serves ``run/supervisor.sock``, whose client is :mod:`.control`.

It speaks JSON lines. A request is ``{"do": VERB}``:

- ``status``: list the processes.
- ``reload``: read ``cluster.json`` and start missing processes; with ``as_it_is``, adopt running ones whatever their
  flags.
- ``replace``: hand the process ``name`` over to a new one.
- ``foreground``: run the process ``name`` on the client's terminal (:mod:`.terminal`).
- ``remove``: stop the processes ``names`` until the next ``reload``.
- ``stop``: stop everything in order with ``signal``; replies with a line per process, then ``{"done": true}``.
"""

import contextlib
import selectors
import signal
import socket
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, Protocol

import orjson

from minik8s.cluster.processes.managed import ManagedProcess
from minik8s.cluster.processes.runner import Runner
from minik8s.cluster.processes.terminal import Terminal
from minik8s.util.host import system

#: Seconds between a client's connect and its request; a starved client needs many.
_REQUEST_TIMEOUT = 20.0

#: Sends one line of a reply.
type Report = Callable[[dict[str, Any]], None]


class Supervisor(Protocol):
    """The part of the supervisor's interface that requests use."""

    managed: dict[str, ManagedProcess]
    runner: Runner
    selector: selectors.DefaultSelector

    def status(self) -> dict[str, Any]: ...
    def reload(self, *, adopt_running: bool = False) -> None: ...
    def remove(self, entry: ManagedProcess) -> None: ...
    def stop(self, report: Report, signal_number: int) -> None: ...


def listen(path: Path, supervisor: Supervisor) -> None:
    """Open the socket, and have the supervisor's main loop serve its requests, one at a time."""
    server = socket.socket(socket.AF_UNIX)
    path.unlink(missing_ok=True)
    with system.socket_path(path) as short:
        server.bind(short)
    server.listen(64)

    def accept() -> None:
        connection, _ = server.accept()
        with connection, contextlib.suppress(OSError, ValueError):
            connection.settimeout(_REQUEST_TIMEOUT)
            _serve(supervisor, connection)

    supervisor.selector.register(server, selectors.EVENT_READ, accept)


def _serve(supervisor: Supervisor, connection: socket.socket) -> None:
    def report(line: dict[str, Any]) -> None:
        with contextlib.suppress(OSError):
            connection.sendall(orjson.dumps(line) + b"\n")

    request = orjson.loads(connection.makefile("rb").readline())
    match request.get("do"):
        case "status":
            report(supervisor.status())
        case "reload":
            report(_outcome(lambda: supervisor.reload(adopt_running=request.get("as_it_is", False))))
        case "replace":
            report(_outcome(lambda: supervisor.runner.replace(supervisor.managed[request["name"]])))
        case "foreground":
            entry = supervisor.managed.get(request["name"])
            if entry is None or entry.process is None:
                report({"refusal": f"{request['name']} is not running"})
            elif entry.terminal:
                report({"refusal": f"{entry.name} already runs in another terminal: press Ctrl-C there"})
            else:
                report({"command": entry.command})
                supervisor.runner.open_terminal(entry, Terminal(connection, request["debug_port"]))
        case "remove":
            for name in request["names"]:
                if name in supervisor.managed:
                    supervisor.remove(supervisor.managed[name])
            report({"done": True})
        case "stop":
            supervisor.stop(report, request.get("signal", signal.SIGTERM))
            report({"done": True})
            sys.exit(0)
        case unknown:
            report({"error": f"cannot do {unknown!r}"})


def _outcome(action: Callable[[], None]) -> dict[str, Any]:
    try:
        action()
    except Exception as error:  # a bad spec must not take down the running cluster
        return {"error": str(error)}
    return {"done": True}
