"""The client side of the supervisor: find it, start it and send it requests."""

import contextlib
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import orjson

import minik8s
from minik8s.cluster import ClusterError
from minik8s.cluster.host import scope
from minik8s.cluster.state import failure, pidfile
from minik8s.cluster.state.home import Home
from minik8s.net import socketerror
from minik8s.util import wait
from minik8s.util.host import system
from minik8s.util.linux import socketowners

#: Seconds to wait for a supervisor that is alive but silent. It can be generous: one that dies is noticed at once.
TIMEOUT = 600.0


def supervisor_alive(home: Home) -> pidfile.Record | None:
    return pidfile.running(home, "supervisor")


def ask(home: Home, request: dict[str, Any], *, timeout: float = TIMEOUT) -> Iterator[dict[str, Any]]:
    """Send a request to the supervisor and yield its replies until it closes the connection. Raises OSError if it is
    not listening.
    """
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(timeout)
        with system.socket_path(home.run / "supervisor.sock") as short:
            connection.connect(short)
        connection.sendall(orjson.dumps(request) + b"\n")
        with connection.makefile("rb") as lines:
            for line in lines:
                yield orjson.loads(line)


def ask_once(home: Home, request: dict[str, Any], *, timeout: float = TIMEOUT) -> dict[str, Any]:
    """Send a request to the supervisor and return its first reply. Raises ClusterError on an error reply or none."""
    try:
        for reply in ask(home, request, timeout=timeout):
            if "error" in reply:
                raise ClusterError(f"the supervisor says: {reply['error']}")
            return reply
    except OSError as error:
        if not isinstance(error, ConnectionResetError | BrokenPipeError):
            reason = socketerror.reason(error)
            raise ClusterError(f"the supervisor of cluster {home.name} does not answer: {reason}") from None
    raise ClusterError(f"the supervisor of cluster {home.name} hung up; {_log_ending(home)}")


def _log_ending(home: Home) -> str:
    return f"its log ends with:\n{failure.log_tail(home, 'supervisor')}"


#: Supervisors that this process started and has not reaped, by cluster directory.
_started: dict[Path, subprocess.Popen[bytes]] = {}
#: Their unfinished moves into a systemd scope.
_moves: dict[Path, scope.Move] = {}


def start_supervisor(home: Home, module: str = "minik8s.cluster.supervisor") -> subprocess.Popen[bytes]:
    """Start a supervisor in the background. It opens its control socket and waits for ``reload``."""
    descriptor = os.open(home.log("supervisor"), os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
    try:
        _started[home.path] = subprocess.Popen(
            [sys.executable, "-P", "-m", module, str(home.path)],
            stdin=subprocess.DEVNULL,
            stdout=descriptor,
            stderr=descriptor,
            pass_fds=socketowners.kept(),
            start_new_session=True,
            cwd="/",
            env=environment(),
            umask=0o022,  # what pods see must not depend on the caller's; the cluster's folder is private anyway
        )
    finally:
        os.close(descriptor)
    _moves[home.path] = scope.Move(home, _started[home.path].pid)
    return _started[home.path]


def reap(home: Home) -> None:
    """Wait for a stopping supervisor that is our child, to avoid a zombie and a ResourceWarning."""
    child = _started.pop(home.path, None)
    if child:
        with contextlib.suppress(subprocess.TimeoutExpired):
            child.wait(5.0)


def kill_unused_supervisor(home: Home) -> None:
    """Kill the supervisor that this process started, if its start-up never completed.

    It may have no pid file yet, so ``down`` would not find it.
    """
    child = _started.get(home.path)
    move = _moves.pop(home.path, None)
    if move:
        move.cancel()
    if child and (move or not supervisor_alive(home)):
        child.kill()
        child.wait()


def environment() -> dict[str, str]:
    """Return the environment for child processes, with PYTHONPATH set when running from an uninstalled checkout."""
    environment = dict(os.environ)
    packages = str(Path(minik8s.__file__).parent.parent)
    if not packages.endswith("site-packages"):
        paths = [packages, *environment.get("PYTHONPATH", "").split(os.pathsep)]
        environment["PYTHONPATH"] = os.pathsep.join(dict.fromkeys(path for path in paths if path))
    return environment


def await_supervisor(home: Home, process: subprocess.Popen[bytes] | None, seconds: float = TIMEOUT) -> str:
    """Wait until the supervisor accepts connections and is in its systemd scope. Raises ClusterError if it does not
    start.

    ``process`` is the supervisor if we started it. Return a warning if the cluster may stop with the user's session,
    else an empty string.
    """

    def listens() -> bool:
        if _listens(home):
            return True
        # Exit code 0: another supervisor has the lock, and will listen.
        nothing_runs = not supervisor_alive(home) and not guard_alive(home)
        exit_code = process.poll() if process else 0
        if exit_code or (exit_code == 0 and nothing_runs):
            raise ClusterError(f"the supervisor did not start; {_log_ending(home)}")
        return False

    if not wait.until(listens, seconds, 0.01):
        raise ClusterError(f"the supervisor did not start; {_log_ending(home)}")
    move = _moves.get(home.path)
    note = move.finish() if move else ""
    _moves.pop(home.path, None)
    return note


def guard_alive(home: Home) -> bool:
    """Return whether the guard is running, which restarts a supervisor that dies."""
    return pidfile.running(home, "guard") is not None


def _listens(home: Home) -> bool:
    try:
        with socket.socket(socket.AF_UNIX) as connection, system.socket_path(home.run / "supervisor.sock") as short:
            connection.connect(short)
    except OSError:
        return False
    return True
