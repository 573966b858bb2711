"""Starts processes on demand: the supervisor watches the API server for the first object that needs one.

Each trigger costs one idle watch connection and no process. A process is stopped again, to free its memory, when no
object has needed it for five minutes.
"""

import contextlib
import functools
import gc
import selectors
import ssl
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Protocol

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import gateway
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.parts import Process
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import API_BALANCER, Origin
from minik8s.kubeclient.transport.blocking import BlockingClient, SocketResponse
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.net.httprequest import encode_head
from minik8s.net.tls.tlsfiles import TlsFiles
from minik8s.util.backoff import Backoff
from minik8s.util.errors import error_text

#: Seconds before the first watches, to keep out of start-up's way, and before reopening a watch that ended or failed.
_INITIAL_DELAY = 2.0
_RETRY_DELAY = 1.0
_FAILED_START_DELAY = 10.0
_IDLE_DELAY = 3600.0
#: Seconds to wait for an API server. The supervisor is blocked meanwhile, so this starts low and doubles on a timeout.
_MIN_TIMEOUT = 0.5
_MAX_TIMEOUT = 16.0
#: Components that elect a leader.
_ELECTED = ("minik8s.scheduler", "minik8s.controllers", "minik8s.cloud")
_HEADERS = {"user-agent": "mk8s-supervisor"}
_ADDED_EVENT = b'"type":"ADDED"'
#: Before 1.31, kube-apiserver refuses this selector. Then all Services are watched, for one with this type.
_TYPE_SELECTOR = "&fieldSelector=spec.type%3DLoadBalancer"
_LOAD_BALANCER = b'"type":"LoadBalancer"'
#: The bytes of one read that are kept, in case a match continues in the next.
_OVERLAP = 64
#: Seconds between the checks whether a process is needed, and how many in a row must say no.
_CHECK_SECONDS = 60.0
_UNUSED_CHECKS = 5


class Supervisor(Protocol):
    """The part of the supervisor's interface that this module uses."""

    selector: selectors.DefaultSelector
    chores: dict[Callable[[], float], float]
    start_failures: dict[str, str]

    def reload(self) -> None: ...


@functools.lru_cache(1)
def _admin_tls(pki: Path) -> TlsFiles:
    authority, certificate, key = (str(pki / name) for name in ("ca.crt", "admin.crt", "admin.key"))

    def make() -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=authority)
        context.load_cert_chain(certificate, key)
        return context

    return TlsFiles((authority, certificate, key), make)


def ask(home: Home, port: int, path: str, timeout: float = 2.0) -> ssl.SSLSocket:
    """Send a GET to an API server as the administrator, and return the socket with the response unread.

    Raises OSError.
    """
    client = BlockingClient(f"https://127.0.0.1:{port}", lambda: _admin_tls(home.pki).context(), headers=_HEADERS)
    try:
        connection = client.send_get(path, timeout)
    except TransportError as error:
        raise (error.__cause__ if isinstance(error.__cause__, OSError) else TimeoutError(str(error))) from None
    assert isinstance(connection, ssl.SSLSocket)
    return connection


def api_ready(home: Home, port: int, timeout: float = _MIN_TIMEOUT) -> bool:
    """Return whether ``/readyz`` succeeds. An open port is not enough: the initial namespaces are created later."""
    with contextlib.closing(_ReadinessPoller(home)) as poller:
        return poller.is_ready(port, timeout)


class _ReadinessPoller:
    """Keeps its connections until a server is ready, since a handshake for each poll would slow the server's start."""

    def __init__(self, home: Home) -> None:
        self._home = home
        self._connections: dict[int, ssl.SSLSocket] = {}

    def is_ready(self, port: int, timeout: float) -> bool:
        try:
            if port in self._connections:
                headers = {"host": f"127.0.0.1:{port}", **_HEADERS}
                self._connections[port].sendall(encode_head("GET", "/readyz", headers.items()))
            else:
                self._connections[port] = ask(self._home, port, "/readyz", timeout)
            response = SocketResponse(self._connections[port]).read()
        except OSError:
            if port in self._connections:
                self._connections.pop(port).close()
            return False
        if response.is_success:
            self.close()
        return response.is_success

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()
        self._connections.clear()


def _api_ports(spec: Spec) -> list[int]:
    """Return the local ports that lead to an API server."""
    return [spec.port(name) for name in ([API_BALANCER] if API_BALANCER in spec.ports else spec.api_names)]


def _is_empty(home: Home, watch_path: str) -> bool:
    """Return whether an API server confirms that no object matches a watch. Without an answer, return False."""
    spec = Spec.load(home)
    path = watch_path.replace("watch=true", "limit=1")
    for port in _api_ports(spec):
        with contextlib.suppress(OSError, ValueError, KeyError), ask(home, port, path) as connection:
            response = SocketResponse(connection).read()
            if response.is_success:
                return not orjson.loads(response.content)["items"]
    return False


def as_sole_candidate(process: Process) -> Process:
    """Add ``--leader-elect-sole-candidate`` to a leader-elected process, since the supervisor runs no standby."""
    if process.module not in _ELECTED:
        return process
    return replace(process, flags=("--leader-elect-sole-candidate=true", *process.flags))


class OnDemandStarter:
    """Starts the ingress controller or the cloud provider when the first object that needs it appears, and stops it
    some minutes after the last has gone.

    It watches the API server for such objects, and adds the process to those that the supervisor runs. ``say``
    writes a log line.
    """

    def __init__(self, home: Home, say: Callable[[str], None]) -> None:
        self._home = home
        self._log = say
        self._requested: set[str] = set()
        self._unused: dict[str, int] = {}  # process -> the checks in a row at which nothing needed it
        self._timeouts = Backoff(_MIN_TIMEOUT, _MAX_TIMEOUT).delays()
        self._timeout = next(self._timeouts)
        self._poller = _ReadinessPoller(home)
        self._watches: dict[str, SocketResponse] = {}
        self._tails: dict[str, bytes] = {}  # the last bytes of each watch
        self._unfiltered: set[str] = set()  # the watches that go without _TYPE_SELECTOR

    def plan(self, home: Home) -> tuple[list[Process], Callable[[], bool]]:
        """Return the processes that should run now, and a function that says whether an API server is ready."""
        spec = Spec.load(home)
        ports = [spec.port(name) for name in spec.api_names]
        planned = full_plan(spec, home)
        # Keep the processes that an earlier supervisor started.
        for process in planned.on_demand:
            if process.name not in self._unused and pidfile.running(home, process.name):
                self._requested.add(process.name)
        processes = planned.processes + [process for process in planned.on_demand if process.name in self._requested]
        if not spec.config.hosts and not isinstance(spec.role, Origin):  # no other control plane can join
            processes = [as_sole_candidate(process) for process in processes]
        has_other_servers = API_BALANCER in spec.ports  # then nothing waits for this machine's
        return processes, lambda: has_other_servers or any(self._api_ready(port) for port in ports)

    def _api_ready(self, port: int) -> bool:
        began = time.monotonic()
        ready = self._poller.is_ready(port, self._timeout)
        if not ready and time.monotonic() - began >= self._timeout:
            self._timeout = next(self._timeouts)
        return ready

    def begin(self, supervisor: Supervisor) -> None:
        """Register the periodic tasks with the supervisor."""
        self._supervisor = supervisor
        supervisor.chores[self._open_watches] = time.monotonic() + _INITIAL_DELAY
        supervisor.chores[self._stop_unused] = time.monotonic() + _CHECK_SECONDS

    def _stop_unused(self) -> float:
        """Stop the processes that have not been needed for long enough. Return the seconds until the next check."""
        for name in sorted(self._requested & set(gateway.TRIGGERS.values())):
            try:
                self._unused[name] = self._unused.get(name, 0) + 1 if self._is_unused(name) else 0
                if self._unused[name] >= _UNUSED_CHECKS:
                    self._log(f"stopping {name}: no object needs it any more")
                    self._requested.discard(name)
                    self._supervisor.chores[self._open_watches] = time.monotonic() + _RETRY_DELAY
                    self._supervisor.reload()
            except ClusterError as error:
                self._log(f"cannot check whether {name} is needed: {error}")
            gc.collect()  # each request leaves its parser in a cycle, and automatic collection is off here
        return _CHECK_SECONDS

    def _is_unused(self, name: str) -> bool:
        return all(_is_empty(self._home, path) for path, wanted in gateway.TRIGGERS.items() if wanted == name)

    def _open_watches(self) -> float:
        """Open the watches in ``gateway.TRIGGERS`` that are not open and whose process has not been started.

        Return the seconds until the supervisor should call this again.
        """
        missing = [
            path for path, name in gateway.TRIGGERS.items() if name not in self._requested and path not in self._watches
        ]
        with contextlib.suppress(ClusterError):
            for name in list(filter(self._is_unused, self._supervisor.start_failures)):
                del self._supervisor.start_failures[name]
            for path in missing:
                self._watch(path)
        return _RETRY_DELAY if any(path not in self._watches for path in missing) else _IDLE_DELAY

    def _watch(self, path: str) -> None:
        spec = Spec.load(self._home)
        target = path.removesuffix(_TYPE_SELECTOR) if path in self._unfiltered else path
        for port in _api_ports(spec):
            with contextlib.suppress(OSError):
                connection = ask(self._home, port, target, max(2.0, self._timeout))
                break
        else:
            return
        connection.setblocking(False)
        self._watches[path] = SocketResponse(connection)
        self._supervisor.selector.register(connection, selectors.EVENT_READ, lambda: self._on_readable(path))

    def _on_readable(self, path: str) -> None:
        """Read from the watch on the API ``path``. On an ADDED event, start the process that the object needs; if the
        watch ended, schedule a retry.
        """
        if path not in self._watches:
            return  # closed by an earlier event of this iteration
        response = self._watches[path]
        wanted = _LOAD_BALANCER if path in self._unfiltered else _ADDED_EVENT
        try:
            while not response.exchange.complete:
                text = self._tails.get(path, b"") + response.receive()
                if response.exchange.status not in (0, 200):
                    if response.exchange.status == 400 and path.endswith(_TYPE_SELECTOR):
                        self._unfiltered.add(path)
                    break
                if wanted in text:
                    self._start(gateway.TRIGGERS[path])
                    return
                self._tails[path] = text[-_OVERLAP:]
        except ssl.SSLWantReadError:
            return
        except OSError:
            pass
        self._close(path)
        self._supervisor.chores[self._open_watches] = time.monotonic() + _RETRY_DELAY

    def _close(self, path: str) -> None:
        connection = self._watches.pop(path).socket
        self._tails.pop(path, None)
        self._supervisor.selector.unregister(connection)
        connection.close()

    def _start(self, name: str) -> None:
        for path in [path for path in self._watches if gateway.TRIGGERS[path] == name]:
            self._close(path)
        try:
            spec = Spec.load(self._home)
            self._log(f"starting {name} on demand" if spec.has_addon(name) else f"{name} is needed, but switched off")
            gateway.ensure(spec)
            self._requested.add(name)
            self._unused[name] = 0
            self._supervisor.reload()
            self._supervisor.start_failures.pop(name, None)
        except Exception as error:  # a failure here must not take down the cluster
            self._requested.discard(name)
            self._supervisor.start_failures[name] = error_text(error)
            self._log(f"{name} cannot be started: {error}")
            self._supervisor.chores[self._open_watches] = time.monotonic() + _FAILED_START_DELAY
