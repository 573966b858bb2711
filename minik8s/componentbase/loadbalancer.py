"""One address in front of several API servers, as HAProxy provides for a highly available kubeadm cluster.

    python -m minik8s.componentbase.loadbalancer --port=6443 --servers=10.98.0.20:6443,10.98.0.21:6443

It relays TLS without decrypting it, so it needs no key. A connection goes to the ready server with the fewest
connections. If that one does not answer the ClientHello promptly, the next is tried too: no request has been sent yet,
so none is repeated. The connections of a server that stays silent or unready are closed, so that watches move to
another.

Each machine of a cluster runs one for its own clients, as a k3s agent does. There, a server on the same machine is
preferred, and ``--servers-file`` lists the others. While it is ready, those without clients are checked less often.
"""

import asyncio
import contextlib
import logging
import math
import socket
import ssl
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

from minik8s.componentbase import logs, process
from minik8s.componentbase.flags import flag, parse, period
from minik8s.componentbase.options import Logging
from minik8s.net import healthcheck, keepalive
from minik8s.net.httpstream import Connection, Location
from minik8s.net.listeners import listen, take_over
from minik8s.net.relay import join
from minik8s.net.tls import unverified
from minik8s.util import wait
from minik8s.util.host import system
from minik8s.util.retrylog import RetryLog

_log = logging.getLogger(__name__)

_CHUNK = 64 * 1024
_BACKLOG = 1024
#: A TLS record starts with its type, a version and a length of two bytes.
_RECORD_HEADER = 5
_HANDSHAKE_SECONDS = 30.0
#: How long a server may take to answer a ClientHello before the next one is tried as well.
_FALLBACK_SECONDS = 1.0
#: A spare server is checked after this many intervals, and at once when it may be needed.
_SPARE_INTERVALS = 15
#: Linux's socket option that allows binding an address before the host has it.
_IP_FREEBIND = 15


def _parse_servers(text: str) -> tuple[tuple[str, int], ...]:
    servers = []
    for entry in text.replace(",", " ").split():
        url = urlsplit(f"//{entry}")
        if not (url.hostname and url.port):
            raise ValueError(f"{entry!r} is not HOST:PORT")
        servers.append((url.hostname, url.port))
    return tuple(servers)


@dataclass(frozen=True, kw_only=True)
class Options(Logging):
    bind_address: str = flag("0.0.0.0", "addresses to listen on, comma-separated; all but the first may appear later")
    port: int = flag(6443, "port to listen on")
    servers: tuple[tuple[str, int], ...] = flag(
        "", "the API servers, as comma-separated HOST:PORT", read=_parse_servers, required=True
    )
    servers_file: str = flag("", "file with more servers, one HOST:PORT a line; it may change, or be missing")
    ca_file: str = flag("", "CA bundle that a server's certificate must chain to, for it to count as ready")
    check_interval: float = period("1s", "pause between two requests for a server's /readyz", sign="positive")
    check_timeout: float = period("5s", "a server that is not ready for so long loses its clients", sign="positive")


@dataclass
class _Backend:
    location: Location
    is_ready: bool = False
    ready_at: float = field(default_factory=time.monotonic)
    unready_at: float = -math.inf
    relays: set[asyncio.Task[None]] = field(default_factory=set)
    monitor: asyncio.Task[None] | None = None

    @property
    def is_local(self) -> bool:
        return self.location.host == "127.0.0.1"

    @property
    def rank(self) -> tuple[bool, bool, int]:
        """Sorts the best backend for a new connection first."""
        return not self.is_ready, not self.is_local, len(self.relays)


@dataclass(frozen=True)
class _Handshake:
    """A connection to a backend, and the first bytes of its answer to the ClientHello."""

    backend: _Backend
    connection: Connection
    answer: bytes


class _LoadBalancer:
    def __init__(self, options: Options) -> None:
        # Health checks carry no secret, and each client verifies the server for itself.
        tls = unverified.context()
        if options.ca_file:  # another cluster may have taken over a server's address
            tls.verify_mode = ssl.CERT_REQUIRED
            tls.load_verify_locations(options.ca_file)
        self._tls = tls
        self._options = options
        self._backends: dict[tuple[str, int], _Backend] = {}
        self._clients: set[asyncio.Task[None]] = set()
        self._file_errors = RetryLog(_log)
        self._spares_needed = asyncio.Event()

    async def run(self) -> None:
        options = self._options
        listeners, missing = take_over(options.bind_address, options.port)
        first = options.bind_address.partition(",")[0]
        listeners += [listen(host, port) if host == first else _bind_freely((host, port)) for host, port in missing]
        self._sync_backends()
        servers = [await asyncio.start_server(self._accept, sock=each, backlog=_BACKLOG) for each in listeners]
        try:
            while True:
                await asyncio.sleep(options.check_interval)
                self._sync_backends()
                self._evict_clients()
        finally:
            for server in servers:
                server.close()
            tasks = [*self._clients, *(backend.monitor for backend in self._backends.values() if backend.monitor)]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    def _sync_backends(self) -> None:
        """Monitor the servers that are listed now, and close the connections to those that no longer are."""
        listed = list(self._options.servers)
        try:
            if self._options.servers_file:
                listed += _parse_servers(Path(self._options.servers_file).read_text())
        except FileNotFoundError:
            pass
        except (OSError, ValueError) as error:
            self._file_errors.failed(f"cannot read {self._options.servers_file}", error)
            listed += self._backends
        for address in self._backends.keys() - listed:
            backend = self._backends.pop(address)
            for task in filter(None, (backend.monitor, *backend.relays)):
                task.cancel()
        for address in listed:
            if address not in self._backends:
                backend = _Backend(Location(*address, self._tls))
                backend.monitor = asyncio.create_task(self._monitor(backend))
                self._backends[address] = backend

    async def _monitor(self, backend: _Backend) -> None:
        """Check a backend's health until cancelled."""
        with contextlib.closing(healthcheck.Endpoint(backend.location, "/readyz", "mk8s-load-balancer")) as endpoint:
            while True:
                health = await endpoint.check(self._options.check_timeout)
                self._set_ready(backend, 0 < health.status < 500)  # 401 if anonymous requests are disabled
                await self._pause(backend)

    async def _pause(self, backend: _Backend) -> None:
        """Wait until a backend's next check. Each check costs the store a round of messages between its members."""
        has_local = any(other.is_local and other.is_ready for other in self._backends.values())
        is_spare = has_local and backend.is_ready and not backend.is_local and not backend.relays
        if not is_spare:
            await asyncio.sleep(self._options.check_interval)
            return
        self._spares_needed.clear()
        await wait.for_event(self._spares_needed, self._options.check_interval * _SPARE_INTERVALS)
        backend.ready_at = time.monotonic()  # the pause does not count towards the eviction of its clients

    def _set_ready(self, backend: _Backend, is_ready: bool) -> None:
        if backend.is_ready != is_ready:
            _log.info("%s is %s", backend.location.authority, "ready" if is_ready else "not ready")
            self._spares_needed.set()
        backend.is_ready = is_ready
        if is_ready:
            backend.ready_at = time.monotonic()
        else:
            backend.unready_at = time.monotonic()

    def _evict_clients(self) -> None:
        """Close the connections to backends that have not been ready for a while, unless no other could take them.

        A server that is cut off from the store still answers, but its watches report nothing. After a stall of the
        store, all servers recover at about the same time, so the first to do so does not count yet.
        """
        backends = self._backends.values()
        long_ago = time.monotonic() - self._options.check_timeout
        if not any(backend.is_ready and backend.unready_at < long_ago for backend in backends):
            return
        for backend in backends:
            if not backend.is_ready and backend.ready_at < long_ago:
                for relay in backend.relays:
                    relay.cancel()

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(self._serve(reader, writer))
        self._clients.add(task)
        task.add_done_callback(self._clients.discard)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            async with asyncio.timeout(_HANDSHAKE_SECONDS):
                header = await reader.readexactly(_RECORD_HEADER)
                hello = header + await reader.readexactly(int.from_bytes(header[-2:]))
                handshake = await self._first_to_answer(hello)
            if not any(backend is handshake.backend for backend in self._backends.values()):
                handshake.connection[1].close()  # it was delisted meanwhile, so nothing would ever end this relay
                return
            writer.write(handshake.answer)
            relay = asyncio.create_task(join((reader, writer), handshake.connection))
            if not handshake.backend.is_local:
                self._spares_needed.set()
            handshake.backend.relays.add(relay)
            relay.add_done_callback(handshake.backend.relays.discard)
            await relay

    async def _first_to_answer(self, hello: bytes) -> _Handshake:
        """Send a ClientHello to one backend after another, until one answers. Raises OSError if all fail."""
        untried = sorted(self._backends.values(), key=lambda backend: backend.rank)
        attempts: set[asyncio.Task[_Handshake]] = set()
        try:
            while untried or attempts:
                if untried:
                    attempts.add(asyncio.create_task(_begin_handshake(untried.pop(0), hello)))
                done, _ = await asyncio.wait(attempts, timeout=_FALLBACK_SECONDS, return_when=asyncio.FIRST_COMPLETED)
                for attempt in done:
                    attempts.remove(attempt)
                    if attempt.exception() is None:
                        return attempt.result()
            raise ConnectionRefusedError("no API server answers")
        finally:
            for attempt in attempts:
                has_finished = not attempt.cancel()
                if has_finished and attempt.exception() is None:
                    attempt.result().connection[1].close()


def _bind_freely(address: tuple[str, int]) -> socket.socket:
    host, _ = address
    listener = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.setsockopt(socket.SOL_IP, _IP_FREEBIND, 1)
    listener.bind(address)
    return listener


async def _begin_handshake(backend: _Backend, hello: bytes) -> _Handshake:
    reader, writer = await asyncio.open_connection(backend.location.host, backend.location.port)
    try:
        writer.write(hello)
        answer = await reader.read(_CHUNK)
        if not answer:
            raise ConnectionResetError("closed during the handshake")
    except BaseException:
        writer.close()
        raise
    keepalive.guard_stream(reader, writer)  # clients' probes reach only this process
    return _Handshake(backend, (reader, writer), answer)


async def run(options: Options) -> None:
    """Balance connections until cancelled. Raises OSError if the port is taken."""
    await _LoadBalancer(options).run()


def main(argv: Sequence[str] | None = None) -> int:
    options = parse(Options, argv, "loadbalancer", "Balances connections over API servers.")
    logs.setup(options.verbosity)
    system.raise_open_file_limit()
    return process.run(run(options))


if __name__ == "__main__":
    sys.exit(main())
