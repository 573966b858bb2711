"""The HTTPS server: uvicorn, extended with client certificates, direct writes and graceful shutdown.

``connection`` in the ASGI scope is the connection's ``Protocol``. Its ``user`` returns the certificate's user, and
``on_lost`` reports a disconnect, which an idle watch would otherwise not notice. A client that chooses HTTP/2
is handed to ``http2``, where an ``Exchange`` takes the place of the ``Protocol``.

This uses undocumented attributes of uvicorn; ``tests/apiserver/test_uvicorn_hooks.py`` covers them.
"""

import asyncio
import logging
import re
import socket
import ssl
from collections.abc import Callable
from email.utils import formatdate
from functools import partial
from typing import Any, override

from uvicorn.protocols.http.httptools_impl import STATUS_LINE
from uvicorn.server import ServerState

from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.encoding.pieces import BYTES_PER_TURN, Pieces
from minik8s.apiserver.http2.connection import Http2Connection, Http2Settings
from minik8s.apiserver.serving.acceptor import Acceptor
from minik8s.apiserver.timeslice import next_turn
from minik8s.componentbase.options import TlsOptions
from minik8s.componentbase.serving import connection
from minik8s.net import relay
from minik8s.net.tls import clientcerts
from minik8s.util import wait
from minik8s.util.world import current_world

log = logging.getLogger(__name__)
_KEEP_ALIVE_SECONDS = 180
#: The time allowed for a request head to arrive (upstream's ReadHeaderTimeout), and how often that is checked.
HEAD_SECONDS = 32.0
HEAD_CHECK_SECONDS = 8.0
#: Shutdown phases: announcing ``Connection: close``, finishing requests, and flushing the last writes.
_GOODBYE_SECONDS = 0.25
_GRACE_SECONDS = 5.0
_LAST_WRITE_SECONDS = 0.05
#: A response of this size fits in any socket's buffer.
_UNBUFFERED_BYTES = 1 << 14
_NOT_READ = object()
_BAD_ESCAPE = re.compile(rb"%(?![0-9a-fA-F]{2})")
_EXPECTATION_FAILED = b"HTTP/1.1 417 Expectation Failed\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
_HTTP2_DEFAULTS = Http2Settings()


class Protocol(connection.Protocol):
    """One client connection to the API server."""

    def __init__(self, *args: Any, http2: Http2Settings | None = None, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._http2 = http2
        self._has_unknown_expectation = False
        self._user: User | None = None
        self._judge: object = _NOT_READ
        self._lost_callbacks: list[Callable[[], None]] = []
        #: The scope of the request whose head is awaited, and when that was first noticed.
        self._pending_head: tuple[Any, float] | None = None
        self._writable_callback: Callable[[], None] | None = None

    @override
    def connection_made(self, transport: Any) -> None:
        tls = transport.get_extra_info("ssl_object")
        if self._http2 is None or tls is None or tls.selected_alpn_protocol() != "h2":
            super().connection_made(transport)
            return
        successor = Http2Connection(self._application, self.server_state, self._http2)
        transport.set_protocol(successor)
        successor.connection_made(transport)

    # --- responses

    async def respond(self, cycle: Any, status: int, headers: list[tuple[bytes, bytes]], body: bytes | Pieces) -> None:
        """Send a complete response, in one write if it is small; writing headers and body separately would cost two TLS
        records and two system calls.

        Call this instead of the ASGI ``send``. ``cycle`` is uvicorn's state of the request being answered, which
        must be named because requests may be pipelined.
        """
        if self.flow.write_paused and not cycle.disconnected:
            await self.flow.drain()
        if cycle.disconnected or self.transport.is_closing():
            return
        parts = [STATUS_LINE[status]]
        for name, value in self.server_state.default_headers:
            parts += (name, b": ", value, b"\r\n")
        for name, value in headers:
            parts += (name, b": ", value, b"\r\n")
        if not cycle.keep_alive:
            parts.append(b"connection: close\r\n")
        parts.append(b"\r\n")
        if cycle.scope["method"] == "HEAD":
            self.transport.write(b"".join(parts))
        elif isinstance(body, bytes):
            parts.append(body)
            self.transport.write(b"".join(parts))
        else:
            cycle.response_started = True
            self.transport.write(b"".join(parts))
            written = 0
            for piece in body:
                if written >= BYTES_PER_TURN:
                    written = 0
                    await next_turn()  # a fast reader never causes back-pressure
                written += len(piece)
                if self.flow.write_paused and not cycle.disconnected:
                    await self.flow.drain()
                if cycle.disconnected or self.transport.is_closing():
                    return
                self.transport.write(piece)
        cycle.response_started = True
        if not cycle.keep_alive and len(body) > _UNBUFFERED_BYTES:
            await relay.flush(self.transport)
        cycle.response_complete = True
        cycle.message_event.set()
        if not cycle.keep_alive:
            self.transport.close()
        cycle.on_response()

    # --- watches

    def push(self, data: bytes) -> bool:
        """Write a chunk of the current response, bypassing ASGI. Return False, without writing, under back-pressure."""
        if self.flow.write_paused or self.transport.is_closing():
            return False
        self.transport.write(b"%x\r\n%b\r\n" % (len(data), data))
        return True

    def on_writable(self, callback: Callable[[], None] | None) -> None:
        """Register a callback to run whenever back-pressure ends."""
        self._writable_callback = callback

    @override
    def resume_writing(self) -> None:
        super().resume_writing()
        if self._writable_callback is not None:
            self._writable_callback()

    # --- requests

    def user(self, read: Callable[[Any], User | None]) -> User | None:
        """Return the user of the connection's client certificate, or None. ``read`` derives it from the
        ``ssl.SSLObject``, and again whenever the server's CAs have changed.
        """
        tls = self.transport.get_extra_info("ssl_object")
        if tls is not None and (judge := clientcerts.judge_of(tls)) is not self._judge:
            self._user = read(tls)
            self._judge = judge
        return self._user

    def on_lost(self, callback: Callable[[], None]) -> None:
        """Register a callback to run if the connection is lost during the current request."""
        if self.transport.is_closing():
            callback()
        else:
            self._lost_callbacks.append(callback)

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        callbacks = self._lost_callbacks
        self._lost_callbacks = []
        self._pending_head = None
        for callback in callbacks:
            callback()

    @override
    def on_message_begin(self) -> None:
        super().on_message_begin()
        self._lost_callbacks = []

    @override
    def on_url(self, url: bytes) -> None:
        self.url += url.replace(b"#", b"%23")  # for Go it belongs to the path or the query

    @override
    def on_headers_complete(self) -> None:
        """Refuse the heads that Go's server refuses. The parser calls :meth:`send_400_response` after the error."""
        headers = dict(self.headers)
        path = self.url.partition(b"?")[0]
        if b"host" not in headers and self.parser.get_http_version() == "1.1":
            raise ValueError("missing required Host header")
        if b"%" in path and _BAD_ESCAPE.search(path):
            raise ValueError("invalid URL escape")
        if headers.get(b"expect") and b"100-continue" not in headers[b"expect"].lower():
            self._has_unknown_expectation = True
            raise ValueError("unknown expectation")
        super().on_headers_complete()

    @override
    def send_400_response(self, msg: str) -> None:
        if self._has_unknown_expectation:
            self.transport.write(_EXPECTATION_FAILED)
            self.transport.close()
        else:
            super().send_400_response(msg)

    def overdue(self, now: float) -> bool:
        """Return whether the client has taken more than ``HEAD_SECONDS`` to send the headers of its current request, or
        to begin its first one. The server polls this periodically.

        uvicorn creates a scope when the headers begin and adds the method when they end, so this adds no work to
        requests.
        """
        scope = self.scope
        if scope is not None and "method" in scope:
            return False
        if self._pending_head is None or self._pending_head[0] is not scope:
            self._pending_head = (scope, now)
        return now - self._pending_head[1] >= HEAD_SECONDS


class _State(ServerState):
    """Makes the Date header when a response needs it, so that an idle server need not wake to keep it current."""

    _second: int | None
    _others: list[tuple[bytes, bytes]]

    @property  # type: ignore[explicit-override]  # mypy misses it beside a setter
    @override
    def default_headers(self) -> list[tuple[bytes, bytes]]:
        second = int(current_world().time())
        if second != self._second:
            self._second = second
            self._headers = [(b"date", formatdate(second, usegmt=True).encode()), *self._others]
        return self._headers

    @default_headers.setter
    def default_headers(self, headers: list[tuple[bytes, bytes]]) -> None:
        self._others = [header for header in headers if header[0] != b"date"]
        self._second = None


class Server(connection.Server):
    """A uvicorn server that sets the Date header, drops slow clients and shuts down gracefully."""

    @override
    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """Start to serve. TLS connections to the given sockets pass an ``Acceptor``."""
        self.server_state = _State()
        tls = self.config.ssl
        if tls is None or sockets is None:
            await super().startup(sockets)
            return
        await super().startup([])
        factory: Any = self.config.http_protocol_class
        protocol = partial(factory, config=self.config, server_state=self.server_state, app_state=self.lifespan.state)
        acceptors: list[Any] = [Acceptor(listener, protocol, tls, self.config.backlog) for listener in sockets]
        self.servers = acceptors

    @override
    async def main_loop(self) -> None:
        """Drop slow clients until stopped. uvicorn's own loop wakes ten times a second."""
        while not self._stop.is_set():
            self._drop_overdue()
            await wait.for_event(self._stop, HEAD_CHECK_SECONDS)

    def _drop_overdue(self) -> None:
        """Abort connections whose request head is overdue, so that slow clients cannot hold them forever."""
        now = current_world().monotonic()
        connections: list[Any] = list(self.server_state.connections)
        for client in connections:
            limits = (HEAD_SECONDS, _KEEP_ALIVE_SECONDS) if isinstance(client, Http2Connection) else ()
            if client.overdue(now, *limits):
                client.transport.abort()

    @override
    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Finish in-flight requests, then abort the connections: an idle client never completes a TLS shutdown."""
        for server in self.servers:
            server.close()
        for listener in sockets or ():
            listener.close()
        state = self.server_state
        if state.connections:
            # A request in transit fails if its connection closes, so first send ``Connection: close`` with each next
            # response, or HTTP/2's GOAWAY.
            for client in state.connections:
                if isinstance(client, Http2Connection):
                    client.announce_shutdown()
            state.default_headers = [*state.default_headers, (b"connection", b"close")]
            await asyncio.sleep(_GOODBYE_SECONDS)
        for client in list(state.connections):
            client.shutdown()
        if state.tasks:
            await asyncio.wait(state.tasks, timeout=_GRACE_SECONDS)
        for task in state.tasks:
            task.cancel()
        # Let the event loop flush the last writes.
        await asyncio.sleep(_LAST_WRITE_SECONDS)
        for client in list(state.connections):
            client.transport.abort()


def build(
    app: Any,
    cert_file: str,
    key_file: str,
    client_ca_file: str,
    proxy_ca_file: str = "",
    *,
    options: TlsOptions | None = None,
    http2: Http2Settings | None = _HTTP2_DEFAULTS,
) -> Server:
    """Build a server for the application. It requests a client certificate but does not require one.

    ``proxy_ca_file`` is an additional CA, for front proxies' certificates. With ``http2`` None, only HTTP/1.1 is
    offered.
    """
    protocol = partial(Protocol, http2=http2)
    config = connection.configure(app, http=protocol, backlog=4096, timeout_keep_alive=_KEEP_ALIVE_SECONDS)
    protocols = ("h2", "http/1.1") if http2 else ("http/1.1",)
    tls = connection.secure(config, cert_file, key_file, client_ca_file, proxy_ca_file, tls=options, alpn=protocols)
    if tls is not None:
        # A resumed session does not record which CA verified the client. And client-go never uses its tickets, which
        # take a third of a handshake.
        tls.num_tickets = 0
        tls.options |= ssl.OP_NO_TICKET
    return Server(config)
