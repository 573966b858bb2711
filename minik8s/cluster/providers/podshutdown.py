"""Has the kubelets stop their pods gracefully before ``down`` stops the kubelets.

:mod:`kubelet.shutdown.server` describes the protocol.
"""

import asyncio
import contextlib
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping

import orjson

from minik8s.cluster.processes import control
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import WHOLE_GRACE_PERIOD
from minik8s.cluster.state.home import Home
from minik8s.util.host import system

#: Seconds beyond the grace period after which a kubelet counts as hung.
_SLACK = 15.0
#: Seconds for a kubelet's first reply, which says how long its pods may take.
_FIRST_REPLY = 45.0
_NAMES_SHOWN = 3
_READ_BYTES = 1 << 16


@contextlib.contextmanager
def pods_stopped(
    home: Home, nodes: list[str], grace: float, progress: Progress, endpoints: Mapping[str, str]
) -> Iterator[bool]:
    """Stop the pods of these nodes, and keep them stopped while the block runs.

    Each gets its grace period, but at most ``grace`` seconds. Ctrl-C ends the wait, and the block still runs. It gets
    whether that happened. ``endpoints`` has the runtime of each node whose kubelet is ours.
    """
    with contextlib.ExitStack() as stack:
        connections = {}
        for node in nodes:
            connection = stack.enter_context(socket.socket(socket.AF_UNIX))
            connection.setblocking(False)
            try:
                with system.socket_path(home.shutdown_socket(node)) as path:
                    connection.connect(path)
                connection.sendall(orjson.dumps({"grace": grace}) + b"\n")
                connections[node] = connection
            except OSError:  # it is down, upstream's, or of an older release
                if not (grace and any(home.node(node).glob("pods/*")) and control.supervisor_alive(home)):
                    continue
                if node in endpoints:
                    progress.note(f"the kubelet of {node} is down: its pods get SIGTERM, but no preStop hooks")
                    connections[node] = stack.enter_context(_stand_in(home, node, endpoints[node], grace))
                else:
                    progress.note(f"the kubelet of {node} cannot be asked to stop its pods: they get no SIGTERM")
        was_interrupted = False
        try:
            asyncio.run(_Shutdown(grace, progress).wait(connections))
        except KeyboardInterrupt:
            progress.note("interrupted: killing the remaining pods")
            was_interrupted = True
        yield was_interrupted


@contextlib.contextmanager
def _stand_in(home: Home, node: str, endpoint: str, grace: float) -> Iterator[socket.socket]:
    """Run the program that stops a node's pods without its kubelet, and yield the socket on which it replies."""
    flags = [f"--root-dir={home.node(node)}", f"--endpoint={endpoint}", f"--grace-period={grace}"]
    ours, theirs = socket.socketpair()
    with theirs:
        process = subprocess.Popen(
            [sys.executable, "-P", "-m", "minik8s.kubelet.shutdown.standin", *flags],
            stdin=subprocess.DEVNULL,
            stdout=theirs.fileno(),
            env=control.environment(),
            process_group=0,  # Ctrl-C is for us to handle
        )
    with ours, process:
        ours.setblocking(False)
        try:
            yield ours
        finally:
            process.kill()


class _Shutdown:
    """Follows the kubelets' replies, and shows which pods remain."""

    def __init__(self, grace: float, progress: Progress) -> None:
        self._grace = grace
        self._progress = progress
        self._running: dict[str, list[str]] = {}  # node -> pods
        self._limits: dict[str, float] = {}  # node -> the most seconds that its pods may take
        self._seen: set[str] = set()
        self._killed: set[str] = set()

    async def wait(self, connections: dict[str, socket.socket]) -> None:
        async with self._progress.spinning("stopping pods"):
            await asyncio.gather(*(self._follow(node, connection) for node, connection in connections.items()))
        if self._seen:
            self._progress.done(f"stopped {_count(self._seen)}")
        if self._killed:
            self._progress.note(f"killed {_count(self._killed)} that did not exit in time: {_abbreviate(self._killed)}")

    async def _follow(self, node: str, connection: socket.socket) -> None:
        try:
            async with asyncio.timeout(min(self._grace + _SLACK, _FIRST_REPLY)) as timeout:
                await self._read_replies(node, connection, timeout)
        except OSError:  # includes the timeout
            self._killed.update(self._running.pop(node, ()))
            self._progress.note(f"the kubelet of {node} did not finish stopping its pods: the rest are killed")

    async def _read_replies(self, node: str, connection: socket.socket, timeout: asyncio.Timeout) -> None:
        pending = b""
        while data := await asyncio.get_running_loop().sock_recv(connection, _READ_BYTES):
            *lines, pending = (pending + data).split(b"\n")
            for reply in map(orjson.loads, lines):
                if node not in self._limits:
                    self._limits[node] = reply["seconds"]
                    timeout.reschedule(asyncio.get_running_loop().time() + self._limits[node] + _SLACK)
                self._running[node] = reply["running"]
                self._seen.update(reply["running"])
                self._killed.update(reply["killed"])
                self._show_remaining()
                if not reply["running"]:
                    return
        raise ConnectionResetError

    def _show_remaining(self) -> None:
        remaining = set[str]().union(*self._running.values())
        if remaining:
            seconds = max(self._limits[node] for node, pods in self._running.items() if pods)
            bound = f"up to {seconds:g} s" if seconds < WHOLE_GRACE_PERIOD else "within their grace periods"
            limit = f"{bound}; Ctrl-C kills them"
            self._progress.update(f"waiting for {_count(remaining)} to stop ({limit}): {_abbreviate(remaining)}")


def _count(pods: set[str]) -> str:
    return f"{len(pods)} pod{'' if len(pods) == 1 else 's'}"


def _abbreviate(pods: set[str]) -> str:
    return ", ".join(sorted(pods)[:_NAMES_SHOWN]) + (", ..." if len(pods) > _NAMES_SHOWN else "")
