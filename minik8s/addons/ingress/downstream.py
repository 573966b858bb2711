"""Client connections: parses requests, routes them to a backend, and responds in order."""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, override

from minik8s.addons.ingress import heads
from minik8s.addons.ingress.actions import (
    LIMITED,
    DirectResponse,
    HeaderChanges,
    RouteAction,
    changed,
    changed_response,
)
from minik8s.addons.ingress.backends import Backend
from minik8s.addons.ingress.exchange import BackendConnection, BackendPool, Exchange
from minik8s.addons.ingress.frontproxy import TrustedProxies
from minik8s.addons.ingress.routes import BadPath
from minik8s.addons.ingress.upstream import Expiring, Pool
from minik8s.net import relay
from minik8s.net.http1.parser import CHUNKED, NGINX_REQUESTS, BadHead, Parser

#: Client timeouts: sending a request head, pausing in a body, idling, and leaving a response unread.
_HEAD_SECONDS = 30.0
_BODY_SECONDS = 60.0
_IDLE_SECONDS = 75.0
_UNREAD_SECONDS = 60.0
#: Limit on idle client connections; each may buffer up to the maximum head size.
_MAX_IDLE_CLIENTS = 4096
#: Closing while the client still sends would reset the connection and lose the response.
_LINGER_SECONDS = 1.0
_IDEMPOTENT_METHODS = frozenset((b"GET", b"HEAD", b"OPTIONS", b"PUT", b"DELETE", b"TRACE"))
_SWEEP_SECONDS = 1.0


#: (method, host, URL, head) -> backend or action; may raise :class:`BadPath`.
type Find = Callable[[bytes, bytes, bytes, heads.Head], Backend | RouteAction | None]


class ProxyState:
    """State shared by all connections of the proxy: the clock, the open connections and the backend pool.

    The ``X-Forwarded-`` headers of clients in ``trusted_proxies``, which are addresses and CIDRs, are believed.
    """

    def __init__(self, trusted_proxies: Iterable[str] = ()) -> None:
        self.trusted_proxies = TrustedProxies(trusted_proxies)
        self.clock = asyncio.get_running_loop().time
        self.connections: set[Expiring] = set()
        self.pool = Pool(self.clock, self.connections)

    async def sweep(self) -> None:
        """Periodically close timed-out and excess idle connections, until cancelled."""
        while True:
            await asyncio.sleep(_SWEEP_SECONDS)
            now = self.clock()
            overdue = [connection for connection in self.connections if 0.0 < connection.deadline < now]
            for connection in overdue:
                connection.expire()
            self._close_excess_idle()

            recovered = [endpoint for endpoint, until in self.pool.failing.items() if until < now]
            for endpoint in recovered:
                del self.pool.failing[endpoint]

    def _close_excess_idle(self) -> None:
        """Close idle client connections beyond the limit, nearest deadline first."""
        idle = [c for c in self.connections if isinstance(c, ClientProtocol) and c.deadline and not c.busy]
        idle.sort(key=lambda connection: connection.deadline)
        for connection in idle[:-_MAX_IDLE_CLIENTS]:
            connection.expire()

    @property
    def busy(self) -> bool:
        """Whether any client has a request in progress."""
        return any(isinstance(c, ClientProtocol) and c.busy for c in self.connections)


class ClientProtocol(asyncio.Protocol):
    """An HTTP/1.1 connection from a client to the proxy.

    ``find`` returns the backend or action for each request. ``scheme`` and ``port`` are those of the listener that
    accepted the connection.
    """

    def __init__(self, front: ProxyState, find: Find, scheme: str, port: int) -> None:
        self._state = front
        self._find = find
        self._scheme = scheme
        self._port = port
        self.pool: BackendPool = front.pool

        self._transport: Any = None
        self._address = ""
        self._is_trusted_proxy = False
        self._forwarded: list[bytes] = []
        self._holds: set[str] = set()  # the reasons for which reading is paused
        self._write_blocked = False
        self._closing = False
        self._lingering: asyncio.Task[None] | None = None
        self.deadline = 0.0
        self.closed = False

        self._parser = Parser(NGINX_REQUESTS, self.on_headers_complete, self.on_body, self.on_message_complete)
        self._input = b""  # received, and not yet parsed
        self._asks_for_upgrade = False  # the request that is being parsed
        self._has_last_request = False  # what follows is not HTTP

        # With pipelining, the request that is being received may be ahead of the one that is being answered.
        self._receiving: Exchange | None = None
        self._responding: Exchange | None = None
        self._queue: deque[Exchange] = deque()
        self._advancing = False
        #: Tells the route's limits that the request being answered, or its tunnel, has ended.
        self._leave_limits: Callable[[], None] | None = None

        self._tunnel: BackendConnection | None = None

    @property
    def busy(self) -> bool:
        return self._responding is not None

    # --- the transport ------------------------------------------------------------------------------------------

    @override
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport
        relay.defer_eof(transport)
        peer = transport.get_extra_info("peername")
        self._address = peer[0] if peer else ""
        self._is_trusted_proxy = self._address in self._state.trusted_proxies
        self._forwarded = list(heads.forwarded(self._address or "unknown", self._scheme, self._port))
        self._state.connections.add(self)
        self.deadline = self._state.clock() + _IDLE_SECONDS

    @override
    def data_received(self, data: bytes) -> None:
        if self._tunnel is not None:
            self._tunnel.write(data)
            return
        self._input += data
        self._parse_buffered()

    def _parse_buffered(self) -> None:
        """Parse buffered client input, stopping while a pipelined request is already waiting its turn.

        The rest stays unparsed, because a parsed request takes far more memory than its bytes.
        """
        data = self._input
        position = 0
        try:
            while position < len(data) and not (self._closing or self.closed):
                if self._has_last_request or "pipeline" in self._holds:
                    break
                is_idle = self._receiving is None and self._responding is None and not self._parser.pending
                position = self._parser.feed(data, position)
                if is_idle and (self._parser.pending or self._receiving is not None):
                    self.deadline = self._state.clock() + (_HEAD_SECONDS if self._receiving is None else _BODY_SECONDS)
                self._advance()
        except BadHead as error:
            self._handle_bad_request(error)
            return
        self._input = b"" if self._closing or self.closed else data[position:]
        if self._input:
            self.hold("rest")
        elif self._holds:
            self.release("rest")

    def _handle_bad_request(self, error: BadHead) -> None:
        """Handle a malformed request: discard further input, answer earlier requests, then send the error and close."""
        self._input = b""
        partial = self._receiving
        self._receiving = None
        if partial is not None and partial is self._responding:
            self.abort()  # the end of its body is unknown
            partial.abandon()
            return
        if partial is not None and partial in self._queue:
            self._queue.remove(partial)
        rejection = Exchange(self, None, b"GET", b"")
        rejection.refusal = DirectResponse(error.status, str(error))
        self._queue.append(rejection)
        self._has_last_request = True
        self.hold("misread")
        self._advance()

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self.closed = True
        self._state.connections.discard(self)
        self._queue.clear()
        self._end_admission()
        if self._tunnel is not None:
            self._tunnel.close()
        if self._responding is not None:
            self._responding.abandon()
            self._responding = None

    @override
    def pause_writing(self) -> None:
        """Pause reading from the backend, because the client reads too slowly."""
        self._write_blocked = True
        self.deadline = self._state.clock() + _UNREAD_SECONDS
        source = self._backend_connection()
        if source is not None:
            source.pause_reading()

    @override
    def resume_writing(self) -> None:
        self._write_blocked = False
        self.deadline = 0.0
        source = self._backend_connection()
        if source is not None:
            source.resume_reading()
        elif self._responding is None and not self._closing:
            self.deadline = self._state.clock() + _IDLE_SECONDS
            self._advance()

    def _backend_connection(self) -> BackendConnection | None:
        return self._tunnel or (self._responding.connection if self._responding is not None else None)

    # --- the parser ---------------------------------------------------------------------------------------------

    def on_headers_complete(self, lines: list[bytes]) -> int:
        head = heads.parse(lines)
        self._asks_for_upgrade = bool(head.upgrade)
        exchange = self._build_exchange(lines[0], head)
        self._receiving = exchange
        self._queue.append(exchange)
        if self._responding is not None or self._write_blocked:
            self.hold("pipeline")
        return CHUNKED if exchange.chunked else int(head.length or 0)

    def _build_exchange(self, request_line: bytes, head: heads.Head) -> Exchange:
        """Validate and route the request whose head was just parsed. Raises :class:`BadHead` if it is invalid."""
        method, url, is_http11 = heads.request_line(request_line)
        if method == b"CONNECT":
            raise BadHead("CONNECT is not supported", 405)
        host, url = heads.target(method, url, head)
        if is_http11 and not host:
            raise BadHead("there must be one Host")
        chunked = head.chunked
        if chunked and not is_http11:
            raise BadHead("HTTP/1.0 does not support Transfer-Encoding")

        head.client = self._address
        head.secure = self._scheme == "https"
        if self._is_trusted_proxy:
            forwarded = self._state.trusted_proxies.apply(head, host, self._scheme, self._port)
        else:
            forwarded = [b"X-Forwarded-Host: " + host, *self._forwarded]
        try:
            route = self._find(method, host, url, head)
        except BadPath:
            raise BadHead("the path is ambiguous or contains dot segments") from None
        if isinstance(route, RouteAction):
            action = route
            backend = route.backend
        else:
            action = None
            backend = route

        # Serialize the head again, with the proxy's own host, framing and upgrade headers.
        upgrades = is_http11 and bool(head.upgrade) and head.upgrades
        client_lines = head.passed()
        proxy_lines = [b"Host: " + host]
        if action is not None:
            if action.request:  # which also apply to what a trusted proxy claims
                client_lines = changed([*forwarded, *client_lines], action.request)
                forwarded = []
            proxy_lines[0] = b"Host: " + action.host
            url = action.url
        length = int(head.length) if head.length else 0
        if chunked:
            proxy_lines.append(b"Transfer-Encoding: chunked")
        elif head.length is not None:
            proxy_lines.append(b"Content-Length: %d" % length)
        if upgrades:
            proxy_lines += (b"Connection: Upgrade", b"Upgrade: " + head.upgrade)
        request = heads.join(b" ".join((method, url, b"HTTP/1.1")), proxy_lines, forwarded, client_lines)

        exchange = Exchange(self, backend, method, request)
        if action is not None:
            exchange.response = action.response
            exchange.refusal = action.refusal
            exchange.timeout = action.timeout
            exchange.proxying = action.proxying
        exchange.chunked = chunked
        exchange.upgrades = upgrades
        exchange.is_http11 = is_http11
        exchange.retryable = not (chunked or length or upgrades) and method in _IDEMPOTENT_METHODS
        exchange.expects_continue = is_http11 and head.expect.lower() == b"100-continue"
        exchange.close_after = not is_http11 or bool(head.upgrade) or head.closes
        return exchange

    def on_body(self, body: bytes) -> None:
        self.deadline = self._state.clock() + _BODY_SECONDS
        if self._receiving is not None:
            self._receiving.feed(body)

    def on_message_complete(self) -> None:
        self.deadline = 0.0
        exchange = self._receiving
        self._receiving = None
        if self._asks_for_upgrade:
            # What follows is the new protocol if the backend agrees. Otherwise the response closes the connection.
            self._has_last_request = True
        if exchange is not None:
            exchange.end()

    # --- responses ----------------------------------------------------------------------------------------------

    def _advance(self) -> None:
        """Start the queued requests in order, until one is waiting for its backend.

        Requests that the proxy itself rejects are answered immediately.
        """
        if self._advancing:
            return
        self._advancing = True
        while self._responding is None and self._queue and not (self._closing or self._write_blocked):
            self._responding = self._queue.popleft()
            if not self._queue and "pipeline" in self._holds:
                self.release("pipeline")
                asyncio.get_running_loop().call_soon(self._parse_buffered)
            if self._responding.request_complete:
                self.deadline = 0.0  # from here on the backend's timeout applies
            if (admission := self._responding.proxying.admission) is not None:
                self._leave_limits = admission()
                if self._leave_limits is None:
                    self._responding.backend = None
                    self._responding.refusal = LIMITED
            self._responding.begin()
        self._advancing = False

    def _end_admission(self) -> None:
        if self._leave_limits is not None:
            self._leave_limits()
            self._leave_limits = None

    def finish_exchange(self) -> None:
        """Mark the current request as answered, then start the next pipelined request or close the connection."""
        exchange = self._responding
        self._responding = None
        self._end_admission()
        if exchange is None or self.closed:
            return
        if self._holds:
            self.release("connecting")
            self.release("endpoint")
        if exchange.close_after:
            self._close_gracefully()
        else:
            self.deadline = self._state.clock() + (_UNREAD_SECONDS if self._write_blocked else _IDLE_SECONDS)
            if self._queue:
                self._advance()

    def refuse(self, refusal: DirectResponse, changes: tuple[HeaderChanges, ...], *, close: bool, body: bool) -> None:
        """Write the proxy's own response, with header ``changes``. ``body`` is False for a HEAD request."""
        status, text, location, headers = refusal
        change = partial(changed_response, changes=changes, status=status, proxied=False)
        self.write(heads.plain(status, text, location=location, close=close, body=body, headers=headers, change=change))

    def write(self, data: bytes) -> None:
        if not self.closed:
            self._transport.write(data)

    def tunnel_to(self, connection: BackendConnection, early: bytes) -> None:
        """Relay raw bytes between the client and the backend ``connection`` from now on, after a protocol upgrade.
        ``early`` is data that the backend sent right after its response headers.
        """
        self._responding = None
        self._tunnel = connection
        self.deadline = 0.0
        if early:
            self.write(early)
        if self._input:
            connection.write(self._input)
            self._input = b""
        self.release("rest")

    def hold(self, reason: str) -> None:
        """Pause reading from the client, until every ``reason`` has been released."""
        if not self._holds and not self.closed:
            self._transport.pause_reading()
        self._holds.add(reason)

    def release(self, reason: str) -> None:
        """Withdraw one reason to pause reading, and resume if it was the last."""
        if reason in self._holds:
            self._holds.discard(reason)
            if not self._holds and not self.closed:
                self._transport.resume_reading()

    def _close_gracefully(self) -> None:
        """Close the connection after the last response.

        If the client is still sending, discard its input for a moment, so that a TCP reset does not lose the response.
        """
        self._closing = True
        if self._receiving is None and not self._holds:
            self.close()
            return
        if self.closed:
            return
        if self._holds:
            self._holds.clear()
            self._transport.resume_reading()
        if self._transport.can_write_eof():
            self._transport.write_eof()
        self.deadline = self._state.clock() + _LINGER_SECONDS

    def expire(self) -> None:
        """Close the connection at its deadline, by force if a request or unsent data is pending."""
        is_stalled_tunnel = self._tunnel is not None and self._write_blocked
        if self._transport.is_closing() or self._responding is not None or is_stalled_tunnel:
            self.abort()
        else:
            self.close()

    def close(self) -> None:
        """Close the connection after all that was written."""
        if self.closed or self._lingering is not None:
            return
        if self._tunnel is None and not self._write_blocked:
            self.deadline = self._state.clock() + _UNREAD_SECONDS
            self._transport.close()
            return
        # The client is behind, or may send more, which would reset a closed connection.
        self._closing = True
        self.deadline = 0.0
        for reason in list(self._holds):
            self.release(reason)
        self._lingering = asyncio.create_task(relay.linger(self._transport, _UNREAD_SECONDS))

    def abort(self) -> None:
        if not self.closed:
            may_lack_framing = self._tunnel is not None or (self._responding and not self._responding.is_http11)
            if may_lack_framing:  # a normal close would look like the end of the data
                relay.reset_on_close(self._transport)
            self._transport.abort()
