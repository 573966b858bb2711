"""The transport of components: all requests and watches share one HTTP/2 connection, as in client-go.

Over HTTP/1.1 each watch needs a TLS handshake of its own, and those would be a third of a cluster's start. Each stream
has its own flow-control window, so a watch that is not read holds up no other. A server or proxy that does not offer
HTTP/2 gets the HTTP/1.1 of :mod:`.http`.
"""

import asyncio
import contextlib
import functools
import itertools
import ssl
from collections.abc import AsyncGenerator, Callable
from typing import Any, override

from minik8s.kubeclient.transport.connection import FRESH_SECONDS, HIGH_WATER, AsyncExchange, Channel, Http1Connection
from minik8s.kubeclient.transport.http import HttpClient
from minik8s.kubeclient.transport.wire import (
    ConnectError,
    ConnectionBroken,
    Exchange,
    ReadTimeout,
    Request,
    Response,
    TransportError,
)
from minik8s.net import socketerror
from minik8s.net.http2 import frames, headers
from minik8s.net.http2.connection import Connection, Stream
from minik8s.net.http2.frames import ConnectionFailed, ErrorCode, StreamFailed
from minik8s.net.http2.table import Field

_SETTINGS = {
    frames.ENABLE_PUSH: 0,
    frames.INITIAL_WINDOW_SIZE: HIGH_WATER,
    frames.MAX_FRAME_SIZE: 256 * 1024,
    frames.MAX_HEADER_LIST_SIZE: 1 << 20,
}
#: The streams of a connection until the server names its limit. RFC 9113 recommends no lower one.
_ASSUMED_STREAMS = 100
#: How often a request that the server has turned away unprocessed is sent again.
_MAX_RESENDS = 5
#: Seconds to wait for a connection that another request is opening. A load balancer may lead the next one elsewhere.
_SHARED_DIAL_SECONDS = 5.0


class _Unprocessed(ConnectError):
    """The server did not act on a request, so even a write may be sent again (RFC 9113, 8.7)."""


class Http2Client(HttpClient):
    """An HTTP transport that offers HTTP/2. It sets ALPN on the contexts from ``context``, so do not share them."""

    def __init__(self, base_url: str, context: Callable[[], ssl.SSLContext] | None, **kwargs: Any) -> None:
        super().__init__(base_url, functools.partial(_offering_http2, context) if context else None, **kwargs)
        #: The connections that accept new streams. A second one is opened when the first has reached its limit.
        self.sessions: list[_Session] = []
        #: False once a handshake has ended in HTTP/1.1, until one ends in HTTP/2.
        self._expects_http2 = self._context is not None
        self._dialing = asyncio.Lock()

    @override
    async def _round_trip(self, request: Request, timeout: float) -> Exchange:
        for _ in range(_MAX_RESENDS):
            with contextlib.suppress(_Unprocessed):
                return await super()._round_trip(request, timeout)
        return await super()._round_trip(request, timeout)

    @override
    async def _stream(
        self, request: Request, timeout: float, read_timeout: float | None
    ) -> AsyncGenerator[bytes | Response]:
        for resends in range(_MAX_RESENDS + 1):
            try:
                async with contextlib.aclosing(super()._stream(request, timeout, read_timeout)) as parts:
                    async for part in parts:
                        yield part
                return
            except _Unprocessed:
                if resends == _MAX_RESENDS:
                    raise

    @override
    async def _acquire(self) -> Channel:
        if stream := self._free_stream():
            return stream
        is_dialer = False
        if self._expects_http2:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_SHARED_DIAL_SECONDS):
                    await self._dialing.acquire()
                    is_dialer = True
        try:
            if self._expects_http2:
                return self._free_stream() or await self._connect_either()
        finally:
            if is_dialer:
                self._dialing.release()
        return await self._connect_either()

    def _free_stream(self) -> _RequestStream | None:
        """Return a new stream on an open connection. One with an outdated certificate is retired."""
        if not self.sessions:
            return None
        now = self.clock()
        self._check_renewal(now)
        for session in list(self.sessions):
            is_fresh = now - session.last_received < FRESH_SECONDS
            is_alive = not session.socket.closed and (is_fresh or not session.socket.hung_up())
            if not is_alive or session.socket.context is not self._current_context:
                session.retire()
            elif len(session.streams) < session.peer_streams:
                return _RequestStream(session)
        return None

    async def _connect_either(self) -> Channel:
        """Return an HTTP/1.1 connection or the first stream of an HTTP/2 connection, as the server chooses."""
        socket = await super()._acquire()
        assert isinstance(socket, _Socket)
        self._expects_http2 = socket.session is not None
        if socket.session is None:
            return socket
        if not socket.session.is_retired:
            self.sessions.append(socket.session)
        return _RequestStream(socket.session)

    @override
    def _new_connection(self) -> Http1Connection:
        return _Socket(self)


def _offering_http2(context: Callable[[], ssl.SSLContext]) -> ssl.SSLContext:
    current = context()
    current.set_alpn_protocols(["h2", "http/1.1"])
    return current


class _Socket(Http1Connection):
    """A connection of the pool. If the server chooses HTTP/2, a session reads and writes in its place."""

    _pool: Http2Client
    session: _Session | None = None

    @override
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        tls = transport.get_extra_info("ssl_object")
        if tls is not None and tls.selected_alpn_protocol() == "h2":
            self.session = _Session(self._pool, self)
            transport.set_protocol(self.session)
            self.session.connection_made(transport)

    @override
    def abort(self, error: TransportError) -> None:
        if self.session is not None:
            self.session.error = error
        super().abort(error)


class _Session(Connection):
    """The client side of one HTTP/2 connection."""

    first_bytes = frames.PREFACE

    def __init__(self, pool: Http2Client, socket: _Socket) -> None:
        super().__init__(_SETTINGS, _as_headers)
        self._pool = pool
        self.socket = socket
        self.peer_streams = _ASSUMED_STREAMS
        self.next_id = 1
        self.is_retired = False
        #: Why the connection ended, if that is known.
        self.error: TransportError | None = None

    def retire(self) -> None:
        """Open no more streams, and close once the current ones have ended."""
        self.is_retired = True
        if self in self._pool.sessions:
            self._pool.sessions.remove(self)
        self.close_if_drained()

    def close_if_drained(self) -> None:
        if self.is_retired and not self.streams and not self.socket.closed:
            self.socket.abort(ConnectionBroken.closed_by_server())

    @override
    def fail(self, error: ConnectionFailed) -> None:
        self.closed = True
        self.socket.abort(ConnectionBroken(f"malformed HTTP/2 response: {error}"))

    @override
    def connection_lost(self, error: Exception | None) -> None:
        if error is not None and self.error is None:
            self.error = ConnectionBroken(socketerror.reason(error))
        self.socket.connection_lost(error)
        super().connection_lost(error)
        self.retire()

    @override
    def on_stream_lost(self, stream: _RequestStream, reason: str) -> None:
        stream.exchange.fail(ConnectionBroken(str(self.error)) if self.error else ConnectionBroken.closed_by_server())

    @override
    def on_headers(self, id: int, meaning: dict[str, str], end: bool) -> None:
        self._reject_if_idle(id, "HEADERS")
        if stream := self.streams.get(id):
            stream.on_head(meaning, end)

    @override
    def on_goaway(self, last: int, code: int, text: str) -> None:
        for id in [id for id in self.streams if id > last]:
            stream = self.streams.pop(id)
            stream.discard()
            stream.on_reset(ErrorCode.REFUSED_STREAM)
        self.retire()

    @override
    def is_idle(self, id: int) -> bool:
        return not id & 1 or id >= self.next_id


class _RequestStream(Stream):
    """A stream that carries one request. Streams must open in the order of their ids, so call ``send`` at once."""

    __slots__ = ("exchange", "last_activity")
    connection: _Session
    exchange: AsyncExchange

    def __init__(self, session: _Session) -> None:
        super().__init__(session, session.next_id)
        session.next_id += 2
        self.last_activity = session.loop.time()

    def send(self, request: Request, *, streaming: bool) -> AsyncExchange:
        session = self.connection
        self.exchange = AsyncExchange(streaming=streaming)
        if session.is_retired:
            self.exchange.fail(ConnectError(str(session.error or ConnectionBroken.closed_by_server())))
            return self.exchange
        session.streams[self.id] = self
        body = request.body
        block = session.prefix + _header_block(request)
        session.write(frames.header_frames(self.id, block, not body, session.peer_frame))
        session.prefix = b""
        if body:
            self.write(body)
            self.finish(frames.head(0, frames.DATA, frames.END_STREAM, self.id))
        else:
            self.local_closed = True
        if session.next_id > frames.MAX_WINDOW:
            session.retire()
        return self.exchange

    def on_consumed(self, exchange: AsyncExchange, chunk: bytes) -> None:
        if exchange.error is None:
            self.consumed(len(chunk))

    def abort(self, error: TransportError) -> None:
        """Cancel the request. If it got no answer, later ones take a new connection, which may reach another server."""
        self.exchange.fail(error)
        if self.id in self.connection.streams:
            self.connection.reset(self.id, ErrorCode.CANCEL)
            if not self.exchange.status or isinstance(error, ReadTimeout):
                self.connection.retire()

    def on_head(self, fields: dict[str, str], end: bool) -> None:
        exchange = self.exchange
        if not exchange.status:  # else these are trailers
            status = fields.pop(":status", "")
            if len(status) != 3 or not status.isdecimal() or (end and int(status) < 200):
                raise StreamFailed(self.id, ErrorCode.PROTOCOL_ERROR, "a response without a final status")
            if int(status) >= 200:
                exchange.status = int(status)
                exchange.headers = fields
        self.on_data(b"", 0, end)

    @override
    def on_data(self, payload: bytes, size: int, end: bool) -> None:
        exchange = self.exchange
        if not exchange.status and (payload or end):
            raise StreamFailed(self.id, ErrorCode.PROTOCOL_ERROR, "DATA before HEADERS")
        self.last_activity = self.connection.last_received
        if payload:
            exchange.chunks.append(payload)
        if end:
            self._complete()
        elif exchange.streaming:
            self.consumed(size - len(payload))  # padding
            exchange.wake()
        else:
            self.consumed(size)

    def _complete(self) -> None:
        self.remote_closed = True
        self.exchange.complete = True
        self.exchange.wake()
        if self.local_closed:
            del self.connection.streams[self.id]
            self.connection.close_if_drained()
        else:  # the server answered without reading the whole body
            self.connection.reset(self.id, ErrorCode.CANCEL)

    @override
    def on_reset(self, code: int) -> None:
        if code == ErrorCode.REFUSED_STREAM and not self.exchange.status:
            self.exchange.fail(_Unprocessed("the server accepts no more requests"))
        else:
            self.exchange.fail(ConnectionBroken(f"the stream was reset with HTTP/2 error {code:d}"))
        self.connection.close_if_drained()


def _header_block(request: Request) -> bytes:
    start = headers.encode(((":method", request.method), (":scheme", "https"), (":path", _latin1(request.target))))
    return start + b"".join(itertools.starmap(_field, request.headers))


@functools.lru_cache(128)
def _field(name: str, value: str) -> bytes:
    return headers.encode([(":authority" if name == "host" else _latin1(name.lower()), _latin1(value.strip(" \t")))])


def _latin1(text: str) -> str:
    """Replace the characters that have no byte, as the head for HTTP/1.1 does."""
    return text.encode("latin-1", "replace").decode("latin-1")


def _as_headers(fields: list[Field]) -> dict[str, str]:
    found = {name.decode("latin-1"): value.decode("latin-1") for name, value in fields}
    if "warning" in found:  # the only repeated header that callers read
        found["warning"] = ", ".join(value.decode("latin-1") for name, value in fields if name == b"warning")
    return found
