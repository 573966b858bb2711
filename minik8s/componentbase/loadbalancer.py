"""One address in front of several API servers, as HAProxy provides for a highly available kubeadm cluster.

    python -m minik8s.componentbase.loadbalancer --port=6443 --servers=10.98.0.20:6443,10.98.0.21:6443

It relays TLS without decrypting it, so it needs no key. A connection goes to the ready server with the fewest
connections. If that one does not answer the ClientHello promptly, the next is tried too: no request has been sent yet,
so none is repeated. The connections of a server that has gone silent are closed, so that watches move to another.
"""

import asyncio
import contextlib
import logging
import ssl
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from minik8s.componentbase import logs, process
from minik8s.componentbase.flags import flag, parse, period
from minik8s.componentbase.host import system
from minik8s.componentbase.net import httpstream
from minik8s.componentbase.net.httpstream import Connection, HttpError, Location
from minik8s.componentbase.net.listeners import handed_over, listen
from minik8s.componentbase.options import Logging

_log = logging.getLogger(__name__)

_CHUNK = 64 * 1024
_BACKLOG = 1024
#: A TLS record starts with its type, a version and a length of two bytes.
_RECORD_HEADER = 5
_HANDSHAKE_SECONDS = 30.0
#: How long a server may take to answer a ClientHello before the next one is tried as well.
_FALLBACK_SECONDS = 1.0


def _parse_servers(text: str) -> tuple[tuple[str, int], ...]:
    servers = []
    for entry in filter(None, text.split(",")):
        url = urlsplit(f"//{entry}")
        if not (url.hostname and url.port):
            raise ValueError(f"{entry!r} is not HOST:PORT")
        servers.append((url.hostname, url.port))
    return tuple(servers)


@dataclass(frozen=True, kw_only=True)
class Options(Logging):
    bind_address: str = flag("0.0.0.0", "address to listen on")
    port: int = flag(6443, "port to listen on")
    servers: tuple[tuple[str, int], ...] = flag(
        "", "the API servers, as comma-separated HOST:PORT", read=_parse_servers, required=True
    )
    check_interval: float = period("1s", "pause between two requests for a server's /readyz", sign="positive")
    check_timeout: float = period("5s", "a server that is silent for so long loses its connections", sign="positive")


@dataclass
class _Backend:
    location: Location
    is_ready: bool = False
    relays: set[asyncio.Task[None]] = field(default_factory=set)


@dataclass(frozen=True)
class _Handshake:
    """A connection to a backend, and the first bytes of its answer to the ClientHello."""

    backend: _Backend
    connection: Connection
    answer: bytes


class _LoadBalancer:
    def __init__(self, options: Options) -> None:
        # Health checks carry no secret, and each client verifies the server for itself.
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname = False
        tls.verify_mode = ssl.CERT_NONE
        self._options = options
        self._backends = [_Backend(Location(host, port, tls)) for host, port in options.servers]
        self._clients: set[asyncio.Task[None]] = set()

    async def run(self) -> None:
        listeners = handed_over()
        address = (self._options.bind_address, self._options.port)
        if address not in [listener.getsockname()[:2] for listener in listeners]:
            listeners.append(listen(*address))
        servers = [await asyncio.start_server(self._accept, sock=each, backlog=_BACKLOG) for each in listeners]
        try:
            await process.first_failure(*map(self._monitor, self._backends))
        finally:
            for server in servers:
                server.close()
            for task in self._clients:
                task.cancel()
            await asyncio.gather(*self._clients, return_exceptions=True)

    async def _monitor(self, backend: _Backend) -> None:
        """Check a backend's health until cancelled."""
        while True:
            with contextlib.suppress(HttpError, TimeoutError):
                await self._poll_readyz(backend)
            self._set_ready(backend, False)
            await asyncio.sleep(self._options.check_interval)

    async def _poll_readyz(self, backend: _Backend) -> None:
        """Request ``/readyz`` repeatedly on one connection, until that fails. Raises HttpError or TimeoutError."""
        headers = [("Host", backend.location.authority), ("User-Agent", "mk8s-load-balancer")]
        connection = None
        try:
            while True:
                async with asyncio.timeout(self._options.check_timeout):
                    connection = connection or await httpstream.connect(backend.location)
                    response = await httpstream.exchange(connection, "GET", "/readyz", headers, b"")
                    response.keep = True
                    async for _ in response.body():
                        pass
                self._set_ready(backend, response.status < 500)  # 401 if anonymous requests are disabled
                await asyncio.sleep(self._options.check_interval)
        except TimeoutError:
            self._evict_clients(backend)
            raise
        finally:
            if connection:
                connection[1].transport.abort()

    def _set_ready(self, backend: _Backend, is_ready: bool) -> None:
        if backend.is_ready != is_ready:
            _log.info("%s is %s", backend.location.authority, "ready" if is_ready else "not ready")
        backend.is_ready = is_ready

    def _evict_clients(self, backend: _Backend) -> None:
        """Close the connections to a silent backend, unless no other could take them."""
        if any(other.is_ready for other in self._backends if other is not backend):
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
            writer.write(handshake.answer)
            relay = asyncio.create_task(_relay((reader, writer), handshake.connection))
            handshake.backend.relays.add(relay)
            relay.add_done_callback(handshake.backend.relays.discard)
            await relay

    async def _first_to_answer(self, hello: bytes) -> _Handshake:
        """Send a ClientHello to one backend after another, until one answers. Raises OSError if all fail."""
        untried = sorted(self._backends, key=lambda backend: (not backend.is_ready, len(backend.relays)))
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
    return _Handshake(backend, (reader, writer), answer)


async def _relay(client: Connection, server: Connection) -> None:
    """Copy bytes both ways until either side closes."""
    client_reader, client_writer = client
    server_reader, server_writer = server
    await asyncio.gather(_copy(client_reader, server_writer), _copy(server_reader, client_writer))


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while (data := await reader.read(_CHUNK)) and not writer.is_closing():
            writer.write(data)
            await writer.drain()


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
