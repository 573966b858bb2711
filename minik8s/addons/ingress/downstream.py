"""Client connections: parses requests, routes them to a backend, and responds in order."""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Any

import httptools

from minik8s.addons.ingress import heads
from minik8s.addons.ingress.actions import DirectResponse, RouteAction, changed
from minik8s.addons.ingress.backends import Backend
from minik8s.addons.ingress.exchange import BackendConnection, BackendPool, Exchange
from minik8s.addons.ingress.routes import BadPath
from minik8s.addons.ingress.upstream import Expiring, Pool

#: Client timeouts: sending a request head, pausing in a body, idling, and leaving a response unread.
_HEAD_SECONDS = 30.0
_BODY_SECONDS = 60.0
_IDLE_SECONDS = 75.0
_UNREAD_SECONDS = 60.0
_MAX_HEAD = 1 << 16
#: Limit on idle client connections; each may buffer up to the maximum head size.
_MAX_IDLE_CLIENTS = 4096
#: Bytes parsed at a time from input that may hold many pipelined requests.
_PIECE = 1 << 12
_PIECE_OF_CHUNKS = 1 << 14
#: Closing while the client still sends would reset the connection and lose the response.
_LINGER_SECONDS = 1.0
_SAFE_TO_REPEAT = frozenset((b"GET", b"HEAD", b"OPTIONS", b"PUT", b"DELETE", b"TRACE"))
_SWEEP_SECONDS = 1.0


#: (method, host, URL, head) -> backend or action; may raise :class:`BadPath`.
Find = Callable[[bytes, bytes, bytes, heads.Head], Backend | RouteAction | None]


class ProxyState:
    """State shared by all connections of the proxy: the clock, the open connections and the backend pool."""

    def __init__(self) -> None:
        self.clock = asyncio.get_running_loop().time
        self.connections: set[Expiring] = set()
        self.pool = Pool(self.clock, self.connections)

    async def sweep(self) -> None:
        """Periodically close timed-out and excess idle connections, until cancelled."""
        while True:
            await asyncio.sleep(_SWEEP_SECONDS)
            now = self.clock()
            for connection in [c for c in self.connections if 0.0 < c.deadline < now]:
                connection.expire()
            self._close_excess_idle()
            for endpoint in [e for e, until in self.pool.failing.items() if until < now]:
                del self.pool.failing[endpoint]

    def _close_excess_idle(self) -> None:
        """Close idle client connections beyond the limit, nearest deadline first."""
        unused = [c for c in self.connections if isinstance(c, ClientProtocol) and c.deadline and not c.busy]
        for connection in sorted(unused, key=lambda c: c.deadline)[: max(0, len(unused) - _MAX_IDLE_CLIENTS)]:
            connection.expire()

    @property
    def busy(self) -> bool:
        """Whether any client has a request in progress."""
        return any(isinstance(c, ClientProtocol) and c.busy for c in self.connections)


class ClientProtocol(asyncio.Protocol):
    """An HTTP/1.1 connection from a client to the proxy. ``find`` returns the backend or action for each request.
    ``scheme`` and ``port`` are those of the listener that accepted the connection.
    """

    def __init__(self, front: ProxyState, find: Find, scheme: str, port: int) -> None:
        self._front = front
        self._find = find
        self._scheme = scheme
        self._port = port
        self.carriers: BackendPool = front.pool
        self._parser = httptools.HttpRequestParser(self)
        self._transport: Any = None
        self._forwarded: list[bytes] = []
        self._address = ""
        self._head = heads.Head()
        self._url = b""
        self._reading: Exchange | None = None
        self._current: Exchange | None = None
        self._queue: deque[Exchange] = deque()
        self._advancing = False
        self._ending = False
        self._unread = False
        self._holds: set[str] = set()
        self._unparsed = 0
        self._early = b""
        self._announced = b""
        self._rest = b""
        self._expected = 0  # bytes of the body that is being read
        self._tunnel: BackendConnection | None = None
        self.deadline = 0.0
        self.closed = False

    @property
    def busy(self) -> bool:
        return self._current is not None

    # --- the transport ------------------------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport
        peer = transport.get_extra_info("peername")
        self._address = peer[0] if peer else ""
        self._forwarded = list(heads.forwarded(self._address or "unknown", self._scheme, self._port))
        self._front.connections.add(self)
        self.deadline = self._front.clock() + _IDLE_SECONDS

    def data_received(self, data: bytes) -> None:
        if self._tunnel is not None:
            self._tunnel.write(data)
            return
        self._rest += data
        self._parse_buffered()

    def _parse_buffered(self) -> None:
        """Parse buffered client input, stopping while a pipelined request is already waiting its turn. The rest stays
        unparsed, because a parsed request takes far more memory than its bytes.
        """
        while self._rest and not (self._ending or self.closed or "pipeline" in self._holds):
            size = max(self._expected, _PIECE)
            piece = self._rest[:size]
            self._rest = self._rest[size:]
            self._read(piece)
        if self._ending or self.closed:
            self._rest = b""
        elif self._rest:
            self.hold("rest")
        else:
            self.let_go("rest")

    def _read(self, data: bytes) -> None:
        if self._reading is None and self._current is None and not self._unparsed:
            self.deadline = self._front.clock() + _HEAD_SECONDS
        self._unparsed += len(data)
        try:
            self._parse(data)
        except (httptools.HttpParserError, heads.BadHead) as error:
            cause = error if isinstance(error, heads.BadHead) else error.__context__
            self._handle_bad_request(
                cause if isinstance(cause, heads.BadHead) else heads.BadHead("malformed HTTP request")
            )
            return
        if self._unparsed > _MAX_HEAD:
            self._handle_bad_request(_too_long())
            return
        if self._reading is None or not self._rest:  # a fully buffered request is forwarded in one piece
            self._advance()

    def _parse(self, data: bytes) -> None:
        try:
            self._parser.feed_data(data)
            return
        except httptools.HttpParserUpgrade as upgrade:
            rest = data[upgrade.args[0] :]
        if not self._announced:
            # The rest is the upgraded protocol if the backend agrees; otherwise the connection closes after the
            # response.
            self._early = rest + self._rest
            self._rest = b""
            self.hold("upgrade")
            return
        # The parser treats the body as upgraded data, so a second parser reads just the body.
        self._parser = httptools.HttpRequestParser(_Body(self))
        self._parser.feed_data(b"POST / HTTP/1.1\r\n%b\r\n\r\n" % self._announced)
        self._announced = b""
        self._parse(rest)

    def _handle_bad_request(self, error: heads.BadHead) -> None:
        """Handle a malformed request: discard further input, answer earlier requests, then send the error and close."""
        self._rest = b""
        reading = self._reading
        self._reading = None
        if reading is not None and reading is self._current:
            self.abort()  # the end of its body is unknown
            reading.abandon()
            return
        if reading is not None and reading in self._queue:
            self._queue.remove(reading)
        wrong = Exchange(self, None, b"GET", b"")
        wrong.refusal = DirectResponse(error.status, str(error))
        self._queue.append(wrong)
        self.hold("misread")
        self._advance()

    def connection_lost(self, exc: Exception | None) -> None:
        self.closed = True
        self._front.connections.discard(self)
        self._queue.clear()
        if self._tunnel is not None:
            self._tunnel.close()
        if self._current is not None:
            self._current.abandon()
            self._current = None

    def pause_writing(self) -> None:
        """Pause reading from the backend, because the client reads too slowly."""
        self._unread = True
        self.deadline = self._front.clock() + _UNREAD_SECONDS
        source = self._source()
        if source is not None:
            source.pause_reading()

    def resume_writing(self) -> None:
        self._unread = False
        self.deadline = 0.0
        source = self._source()
        if source is not None:
            source.resume_reading()
        elif self._current is None and not self._ending:
            self.deadline = self._front.clock() + _IDLE_SECONDS
            self._advance()

    def _source(self) -> BackendConnection | None:
        return self._tunnel or (self._current.connection if self._current is not None else None)

    # --- the parser ---------------------------------------------------------------------------------------------

    def on_message_begin(self) -> None:
        self._head = heads.Head()
        self._url = b""

    def on_url(self, url: bytes) -> None:
        self._url += url

    def on_header(self, name: bytes, value: bytes) -> None:
        if self._reading is None:  # otherwise it is a trailer, which must not add headers
            self._head.add(name, value)

    def on_headers_complete(self) -> None:
        if self._unparsed > _MAX_HEAD and len(self._url) + sum(map(len, self._head.lines)) > _MAX_HEAD:
            raise _too_long()  # else it was a body, or several requests
        self._unparsed = 0
        exchange = self._build_exchange()
        self._reading = exchange
        self._expected = _PIECE_OF_CHUNKS if exchange.chunked else int(self._head.length or 0)
        self._queue.append(exchange)
        if self._current is not None:
            self.hold("pipeline")

    def _build_exchange(self) -> Exchange:
        """Validate and route the request whose headers were just parsed, and return the `Exchange` that tracks it and
        its response. Raises :class:`heads.BadHead` for an invalid request.
        """
        head = self._head
        method = self._parser.get_method()
        modern = self._parser.get_http_version() == "1.1"
        if method == b"CONNECT":
            raise heads.BadHead("CONNECT is not supported", 405)
        host, url = heads.target(method, self._url, head)
        if modern and not host:
            raise heads.BadHead("there must be one Host")
        chunked = head.chunked
        if chunked and not modern:
            raise heads.BadHead("HTTP/1.0 does not support Transfer-Encoding")
        head.client = self._address
        head.secure = self._scheme == "https"
        try:
            found = self._find(method, host, url, head)
        except BadPath:
            raise heads.BadHead("the path is ambiguous or contains dot segments") from None
        websocket = head.websocket
        backend, way = (found, None) if not isinstance(found, RouteAction) else (found.backend, found)
        lines = head.passed()
        own = [b"Host: " + host, b"X-Forwarded-Host: " + host]
        if way is not None:
            lines = changed(lines, way.request)
            own[0] = b"Host: " + way.host
            url = way.url
        framing = b"Transfer-Encoding: chunked" if chunked else b"Content-Length: " + (head.length or b"")
        if chunked or head.length is not None:
            own.append(framing)
        bodiless = not chunked and head.length in (None, b"0")
        if self._parser.should_upgrade() and not bodiless:
            if websocket:
                raise heads.BadHead("a WebSocket handshake must not have a body")
            self._announced = framing
        if websocket:
            own += (b"Connection: Upgrade", b"Upgrade: websocket")
        request = heads.join(b"%b %b HTTP/1.1" % (method, url), own, self._forwarded, lines)
        exchange = Exchange(self, backend, method, request)
        if way is not None:
            exchange.response = way.response
            exchange.refusal = way.refusal
            exchange.timeout = way.timeout
            exchange.proxying = way.proxying
        exchange.chunked = chunked
        exchange.websocket = websocket
        exchange.modern = modern
        exchange.repeatable = bodiless and not websocket and method in _SAFE_TO_REPEAT
        exchange.expects = modern and head.expect.lower() == b"100-continue"
        exchange.last = not modern or bool(head.upgrade) or b"close" in head.connection.lower()
        return exchange

    def on_body(self, body: bytes) -> None:
        self._unparsed = 0
        if self._reading is not None and not self._reading.chunked:
            self._expected -= len(body)
        self.deadline = self._front.clock() + _BODY_SECONDS
        if self._reading is not None:
            self._reading.feed(body)

    def on_message_complete(self) -> None:
        if self._announced:
            return  # its body is still to come
        self._unparsed = 0
        self.deadline = 0.0
        exchange = self._reading
        self._reading = None
        self._expected = 0
        if exchange is not None:
            exchange.end()

    # --- responses

    def _advance(self) -> None:
        """Start the queued requests in order, until one is waiting for its backend. Requests that the proxy rejects
        itself are answered immediately.
        """
        if self._advancing:
            return
        self._advancing = True
        while self._current is None and self._queue and not (self._ending or self._unread):
            self._current = self._queue.popleft()
            if not self._queue:
                self.let_go("pipeline")
                if self._rest:
                    asyncio.get_running_loop().call_soon(self._parse_buffered)
            if self._current.complete:
                self.deadline = 0.0  # from here on the backend's timeout applies
            self._current.begin()
        self._advancing = False

    def done(self) -> None:
        """Mark the current request as answered, then start the next pipelined request or close the connection."""
        exchange = self._current
        self._current = None
        if exchange is None or self.closed:
            return
        for reason in ("connecting", "endpoint"):
            self.let_go(reason)
        if exchange.last:
            self._end()
        else:
            self.deadline = self._front.clock() + (_UNREAD_SECONDS if self._unread else _IDLE_SECONDS)
            self._advance()

    def refuse(self, refusal: DirectResponse, *, close: bool, body: bool) -> None:
        self.write(
            heads.plain(
                refusal.status, refusal.text, location=refusal.location, close=close, body=body, headers=refusal.headers
            )
        )

    def write(self, data: bytes) -> None:
        if not self.closed:
            self._transport.write(data)

    def tunnel_to(self, connection: BackendConnection, early: bytes) -> None:
        """Relay raw bytes between the client and the backend ``connection`` from now on, after a protocol upgrade.
        ``early`` is data that the backend sent right after its response headers.
        """
        self._current = None
        self._tunnel = connection
        self.deadline = 0.0
        if early:
            self.write(early)
        if self._early:
            connection.write(self._early)
        self.let_go("upgrade")

    def hold(self, reason: str) -> None:
        """Pause reading from the client for ``reason``. Reading resumes when ``let_go`` has been called for every such
        reason.
        """
        if not self._holds and not self.closed:
            self._transport.pause_reading()
        self._holds.add(reason)

    def let_go(self, reason: str) -> None:
        if reason in self._holds:
            self._holds.discard(reason)
            if not self._holds and not self.closed:
                self._transport.resume_reading()

    def _end(self) -> None:
        """Close the connection after the last response. If the client is still sending, discard its input for a moment
        first, so that a TCP reset does not lose the response.
        """
        self._ending = True
        if self._reading is None and not self._holds:
            self.close()
            return
        if self.closed:
            return
        if self._holds:
            self._holds.clear()
            self._transport.resume_reading()
        if self._transport.can_write_eof():
            self._transport.write_eof()
        self.deadline = self._front.clock() + _LINGER_SECONDS

    def expire(self) -> None:
        if self._transport.is_closing() or self._current is not None:
            self.abort()
        else:
            self.close()

    def close(self) -> None:
        if not self.closed:
            self.deadline = self._front.clock() + _UNREAD_SECONDS
            self._transport.close()

    def abort(self) -> None:
        if not self.closed:
            self._transport.abort()


class _Body:
    """Parser callbacks that forward only a request's body events."""

    def __init__(self, client: ClientProtocol) -> None:
        self.on_body = client.on_body
        self.on_message_complete = client.on_message_complete


def _too_long() -> heads.BadHead:
    return heads.BadHead("the request's head is too long", 431)
