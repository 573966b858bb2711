"""Backend connections: a keep-alive pool, and response parsing that does not trust the backend's framing."""

import asyncio
from collections.abc import Callable
from functools import cache
from typing import Any, Protocol, override

from minik8s.addons.ingress import heads
from minik8s.addons.ingress.actions import Timeouts, changed_response
from minik8s.addons.ingress.backends import Address
from minik8s.addons.ingress.exchange import LAST_CHUNK, ClientConnection, Exchange
from minik8s.net import relay
from minik8s.net.http1.parser import CHUNKED, NGINX_RESPONSES, UNTIL_CLOSE, BadHead, Parser
from minik8s.net.tls import unverified

CONNECT_SECONDS = 3.0
#: Default timeout for a backend to begin its response.
RESPONSE_TIMEOUT = 60.0
#: Shorter than most servers' keep-alive timeout, so that the proxy closes first.
_IDLE_SECONDS = 4.0
_FAILING_SECONDS = 5.0
_MAX_IDLE_PER_ENDPOINT = 64
_SWITCHING_PROTOCOLS = 101
_NO_CONTENT = 204
_BODILESS_STATUSES = (_SWITCHING_PROTOCOLS, _NO_CONTENT, 304)
#: HTTPS backends mostly have self-signed certificates, which name no pod IP.
_unverified = cache(unverified.context)


class Expiring(Protocol):
    """A connection whose ``expire`` is called once its ``deadline`` has passed; 0 means no deadline."""

    deadline: float

    def expire(self) -> None: ...


class BackendProtocol(asyncio.Protocol):
    """An HTTP/1.1 connection from the proxy to a backend endpoint. It carries one exchange at a time."""

    def __init__(self, pool: Pool, endpoint: Address, tls: bool = False) -> None:
        self._pool = pool
        self.endpoint = endpoint
        self.tls = tls

        self._transport: Any = None
        self._write_blocked = False  # the backend does not read what we send
        self._read_paused = False  # the client does not read what the backend sends
        self._timeout = RESPONSE_TIMEOUT
        self._timeouts: Timeouts | None = None
        self.deadline = 0.0
        self.closed = False

        self._exchange: Exchange | None = None
        self._tunnel: ClientConnection | None = None
        self._on_connected: Callable[[], None] | None = None

        # The response that is being parsed.
        self._parser = Parser(NGINX_RESPONSES, self.on_headers_complete, self.on_body, self.on_message_complete)
        self._status = 0
        self._stays_open = True
        self._output: list[bytes] = []  # serialized for the client, and not yet written
        self._head_sent = False
        self._send_chunked = False
        self._ends_at_close = False  # the body has neither a length nor chunks
        self._complete = False

    # --- the transport ------------------------------------------------------------------------------------------

    @override
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport
        relay.defer_eof(transport)
        self._pool.connections.add(self)
        on_connected = self._on_connected
        self._on_connected = None
        if on_connected is not None:
            on_connected()

    @override
    def data_received(self, data: bytes) -> None:
        if self._tunnel is not None:
            self._tunnel.write(data)
            self._restart_timeout()
            return
        if self._exchange is None:
            self.abort()  # data without a request
            return
        position = 0
        try:
            while position < len(data) and not self._complete:
                position = self._parser.feed(data, position)
        except BadHead as error:
            self._fail(f"malformed response from the endpoint: {error}")
            return
        if self._timeouts is not None:
            self._restart_timeout()
        self._flush(data[position:])

    def _restart_timeout(self) -> None:
        """Set the deadline by the route's own timeouts, if it has any. Waiting for the client does not count."""
        exchange = self._exchange
        is_idle = exchange is None and self._tunnel is None
        if self._timeouts is None or self.closed or is_idle:
            return
        if self._write_blocked:
            self.deadline = self._pool.clock() + self._timeouts.send
        elif self._read_paused or (exchange is not None and not exchange.request_complete):
            self.deadline = 0.0
        else:
            self.deadline = self._pool.clock() + self._timeouts.read

    def _flush(self, rest: bytes) -> None:
        """Write the response data parsed so far to the client, then finish the exchange or start a tunnel if it is due.

        ``rest`` is the data that followed the response.
        """
        exchange = self._exchange
        assert exchange is not None
        if self._output:
            exchange.client.write(self._output[0] if len(self._output) == 1 else b"".join(self._output))
            self._output.clear()
        if self._head_sent and self._status == _SWITCHING_PROTOCOLS:
            self._exchange = None
            self._tunnel = exchange.client
            exchange.client.tunnel_to(self, rest)
        elif self._complete:
            self._finish(exchange, rest)

    def _finish(self, exchange: Exchange, rest: bytes) -> None:
        """Complete the exchange, and return the connection to the pool if it can be reused."""
        self._exchange = None
        if self._read_paused:
            self.resume_reading()
        # Extra data would be mistaken for the next request's response.
        is_at_message_boundary = exchange.request_complete and not rest
        if is_at_message_boundary and self._stays_open:
            self._pool.keep(self)
        else:
            self.close()
        exchange.finished()

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self.closed = True
        self._pool.connections.discard(self)
        self._pool.forget(self)
        if self._tunnel is not None:
            self._tunnel.close()
        exchange = self._exchange
        self._exchange = None
        if exchange is None:
            return
        if exc is None and self._head_sent and self._ends_at_close:
            if self._send_chunked:
                exchange.client.write(LAST_CHUNK)
            exchange.finished()
        else:
            exchange.backend_failed("the endpoint closed the connection")

    @override
    def pause_writing(self) -> None:
        self._write_blocked = True
        self._restart_timeout()
        client = self._client()
        if client is not None:
            client.hold("endpoint")

    @override
    def resume_writing(self) -> None:
        self._write_blocked = False
        self._restart_timeout()
        client = self._client()
        if client is not None:
            client.release("endpoint")

    def _client(self) -> ClientConnection | None:
        return self._tunnel or (self._exchange.client if self._exchange is not None else None)

    # --- the parser ---------------------------------------------------------------------------------------------

    def on_headers_complete(self, lines: list[bytes]) -> int:
        exchange = self._exchange
        assert exchange is not None
        head = heads.parse(lines, is_response=True)
        status, first_line, is_http11 = heads.status_line(lines[0])
        self._stays_open = is_http11 and not head.closes
        self._status = status
        if status == _SWITCHING_PROTOCOLS:
            if not (exchange.upgrades and exchange.request_complete and head.upgrades):
                raise BadHead("an unrequested protocol upgrade")
        elif status < 200:
            return 0  # an interim response
        return self._send_head(exchange, status, first_line, head)

    def _send_head(self, exchange: Exchange, status: int, first_line: bytes, head: heads.Head) -> int:
        """Serialize the response head for the client, with the proxy's own framing. Return the body's length."""
        framing = []
        if head.coding is not None and head.coding.lower() == b"identity":
            head.coding = None
        chunked = head.chunked
        has_body = exchange.method != b"HEAD" and status not in _BODILESS_STATUSES
        self._ends_at_close = has_body and not chunked and head.length is None
        self._send_chunked = has_body and head.length is None and exchange.is_http11
        if status == _SWITCHING_PROTOCOLS:
            framing = [b"Connection: Upgrade", b"Upgrade: " + head.upgrade]
        elif head.length is not None and status != _NO_CONTENT:
            framing.append(b"Content-Length: " + head.length)
        elif self._send_chunked:
            framing.append(b"Transfer-Encoding: chunked")
        if not exchange.is_http11 or not exchange.request_complete:
            exchange.close_after = True
        if exchange.close_after and status != _SWITCHING_PROTOCOLS:
            framing.append(b"Connection: close")
        lines = head.passed()
        heads.add_defaults(lines)
        if exchange.response:
            lines = changed_response(lines, exchange.response, status, proxied=True)
        self._output.append(heads.join(first_line, lines, framing))
        self._head_sent = True
        exchange.response_started = True
        self.deadline = 0.0
        if not has_body:
            return 0
        if head.length is not None:
            return int(head.length)
        return CHUNKED if chunked else UNTIL_CLOSE

    def on_body(self, body: bytes) -> None:
        if self._send_chunked:
            self._output += (b"%x\r\n" % len(body), body, b"\r\n")
        else:
            self._output.append(body)

    def on_message_complete(self) -> None:
        if not self._head_sent:
            return
        if self._send_chunked:
            self._output.append(LAST_CHUNK)
        self._complete = True

    # --- the exchange -------------------------------------------------------------------------------------------

    def attach(self, exchange: Exchange) -> None:
        """Assign this connection to an exchange, so that incoming data is parsed as its response."""
        self._exchange = exchange
        self._head_sent = False
        self._complete = False
        self._timeout = RESPONSE_TIMEOUT if exchange.timeout is None else exchange.timeout
        self._timeouts = exchange.proxying.timeouts

    def write(self, data: bytes) -> None:
        if self.closed:
            return
        self._transport.write(data)
        if self._timeouts is not None:
            self._restart_timeout()
        elif not self._head_sent:
            self.deadline = self._pool.clock() + self._timeout if self._timeout else 0.0

    def pause_reading(self) -> None:
        if not self.closed and not self._read_paused:
            self._read_paused = True
            self._transport.pause_reading()
            self._restart_timeout()

    def resume_reading(self) -> None:
        if self._read_paused and not self.closed:
            self._read_paused = False
            self._transport.resume_reading()
            self._restart_timeout()

    def _fail(self, why: str, status: int = 502) -> None:
        """Abort the connection, and let its exchange retry or answer with this status and text."""
        exchange = self._exchange
        self._exchange = None
        self._output.clear()
        self.abort()
        if exchange is not None:
            exchange.backend_failed(why, status)

    def expire(self) -> None:
        """Abort the connection at its deadline, failing a pending request with 504."""
        if self.closed:
            self._transport.abort()  # the backend never read the remaining data
        else:
            self._fail("the endpoint did not answer in time", 504)

    def start_idle_timeout(self) -> None:
        """Start the idle timeout."""
        self.deadline = self._pool.clock() + _IDLE_SECONDS

    def close(self) -> None:
        if not self.closed:
            self.closed = True
            self.start_idle_timeout()
            self._transport.close()

    def abort(self) -> None:
        self._exchange = None
        if not self.closed:
            self.closed = True
            self._transport.abort()


class Pool:
    """Opens backend connections, and keeps idle ones for reuse, by endpoint.

    ``failing`` maps each endpoint that recently could not be reached to an expiry time. Until then, other endpoints
    are preferred.
    """

    def __init__(self, clock: Callable[[], float], connections: set[Expiring]) -> None:
        """Create an empty pool. ``connections`` is the set of all open connections, shared with the client side."""
        self.clock = clock
        self.connections = connections
        self.failing: dict[Address, float] = {}
        self._idle: dict[tuple[Address, bool], list[BackendProtocol]] = {}
        self._connecting: set[asyncio.Task[None]] = set()

    def take(self, endpoint: Address, tls: bool = False) -> BackendProtocol | None:
        """Remove and return an idle connection to the endpoint, or None."""
        idle = self._idle.get((endpoint, tls))
        while idle:
            connection = idle.pop()
            if not connection.closed:
                return connection
        return None

    def keep(self, connection: BackendProtocol) -> None:
        """Add an idle connection to the pool, or close it if its endpoint has enough."""
        idle = self._idle.setdefault((connection.endpoint, connection.tls), [])
        if len(idle) < _MAX_IDLE_PER_ENDPOINT:
            idle.append(connection)
            connection.start_idle_timeout()
        else:
            connection.close()

    def forget(self, connection: BackendProtocol) -> None:
        """Remove a closed connection from the pool."""
        idle = self._idle.get((connection.endpoint, connection.tls))
        if idle is None:
            return
        if connection in idle:
            idle.remove(connection)
        if not idle:
            del self._idle[connection.endpoint, connection.tls]

    def drop(self, endpoints: set[Address]) -> None:
        """Close the idle connections to removed endpoints. In-flight requests are left to finish."""
        for endpoint in endpoints:
            self.failing.pop(endpoint, None)
            for connection in (*self._idle.pop((endpoint, False), ()), *self._idle.pop((endpoint, True), ())):
                connection.close()

    def connect(self, endpoint: Address, exchange: Exchange) -> None:
        """Open a connection in the background, then call the exchange's ``send_on`` or, on failure, ``unreachable``."""
        task = asyncio.get_running_loop().create_task(self._connect(endpoint, exchange))
        self._connecting.add(task)
        task.add_done_callback(self._connecting.discard)

    async def _connect(self, endpoint: Address, exchange: Exchange) -> None:
        tls = exchange.proxying.tls
        timeouts = exchange.proxying.timeouts
        connection = BackendProtocol(self, endpoint, tls)
        # Before anything is read: a backend such as ``echo ... | nc -l`` answers without waiting for the request.

        def use() -> None:
            if exchange.ended:
                self.keep(connection)
            else:
                exchange.send_on(connection)

        connection._on_connected = use  # noqa: SLF001
        try:
            async with asyncio.timeout(timeouts.connect if timeouts else CONNECT_SECONDS):
                await asyncio.get_running_loop().create_connection(
                    lambda: connection, *endpoint, ssl=_unverified() if tls else None
                )
        except OSError as error:
            if connection._transport is not None:  # noqa: SLF001
                return  # the exchange has the connection, and learns of its loss
            connection._on_connected = None  # noqa: SLF001
            self.failing[endpoint] = self.clock() + _FAILING_SECONDS
            exchange.unreachable(timed_out=isinstance(error, TimeoutError))
