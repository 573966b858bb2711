"""Forwards one request from a client to a backend, with retries and timeouts. An *exchange* is that request together
with its response.
"""

import asyncio
from collections.abc import Callable
from typing import Protocol

from minik8s.addons.ingress.actions import DEFAULT_PROXYING, TOO_LARGE, DirectResponse, HeaderChanges, changed
from minik8s.addons.ingress.backends import Address, Backend

#: Maximum attempts to send a request.
_ATTEMPTS = 3
#: How many times, and at what interval, all endpoints are retried when none accepts a connection.
_WAITS = 12
_WAIT_SECONDS = 0.25
#: Request body bytes buffered before a backend connection exists.
_BODY_AHEAD = 1 << 16
NO_ROUTE = DirectResponse(404, "no rule matches this host and path")
CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"


class BackendConnection(Protocol):
    """The interface of a connection to a backend endpoint, as an `Exchange` uses it."""

    def carry(self, exchange: "Exchange") -> None:
        """Assign this connection to the request ``exchange``, so that incoming data is parsed as its response."""

    def write(self, data: bytes) -> None: ...

    def pause_reading(self) -> None: ...

    def resume_reading(self) -> None: ...

    def close(self) -> None: ...

    def abort(self) -> None: ...


class BackendPool(Protocol):
    """The interface of the pool of backend connections.

    ``failing`` maps each endpoint that recently could not be reached to an expiry time. Until then, other endpoints
    are preferred.
    """

    failing: dict[Address, float]

    def take(self, endpoint: Address, tls: bool = False) -> BackendConnection | None:
        """Return an idle connection to the endpoint, or None."""

    def connect(self, endpoint: Address, exchange: "Exchange") -> None:
        """Open a connection to the endpoint, then call the exchange's ``use`` or, on failure, ``unreachable``."""


class ClientConnection(Protocol):
    """The interface of a client's connection to the proxy, as an `Exchange` uses it."""

    carriers: BackendPool

    def write(self, data: bytes) -> None: ...

    def hold(self, reason: str) -> None:
        """Pause reading from the client for ``reason``. Reading resumes when ``let_go`` has been called for every such
        reason.
        """

    def let_go(self, reason: str) -> None: ...

    def refuse(self, refusal: DirectResponse, *, close: bool, body: bool) -> None: ...

    def done(self) -> None:
        """Finish the current exchange, whose response has been written."""

    def tunnel_to(self, connection: BackendConnection, early: bytes) -> None:
        """Relay raw bytes between the client and the backend ``connection`` from now on, after a protocol upgrade.
        ``early`` is data that the backend sent right after its response headers.
        """

    def close(self) -> None: ...

    def abort(self) -> None: ...


class Exchange:
    """Forwards one client request to an endpoint of ``backend``, and tracks it until its response is complete.

    - ``refusal``: the response to send if there is no backend.
    - ``response``: the changes to make to the response headers.
    - ``timeout``: seconds until the response must begin; 0 for unlimited, None for the proxy's default.
    - ``proxying``: the route's limits, TLS and authentication.
    - ``repeatable``: the request is safe to retry.
    - ``last``: the client connection closes after the response.
    """

    __slots__ = (
        "_ahead",
        "_attempts",
        "_begun",
        "_body_size",
        "_connect_timed_out",
        "_timers",
        "_tried",
        "_waiting",
        "_waits",
        "answered",
        "backend",
        "chunked",
        "client",
        "complete",
        "connection",
        "expects",
        "last",
        "method",
        "modern",
        "over",
        "proxying",
        "refusal",
        "repeatable",
        "request",
        "response",
        "timeout",
        "websocket",
    )

    def __init__(self, client: ClientConnection, backend: Backend | None, method: bytes, request: bytes) -> None:
        self.client = client
        self.backend = backend
        self.method = method
        self.request = request
        self.refusal = NO_ROUTE
        self.response: tuple[HeaderChanges, ...] = ()
        self.timeout: float | None = None
        self.proxying = DEFAULT_PROXYING
        self._begun = False
        self._connect_timed_out = False
        self._body_size = 0
        self._timers: list[asyncio.TimerHandle | asyncio.Future[bool]] = []
        self.chunked = False
        self.websocket = False
        self.repeatable = False
        self.expects = False
        self.last = False
        self.modern = True  # HTTP/1.1, which supports chunked encoding
        self.complete = False
        self.answered = False
        self.over = False
        self.connection: BackendConnection | None = None
        self._waiting: list[bytes] = []
        self._ahead = 0
        self._attempts = 0
        self._waits = 0
        self._tried: set[Address] = set()

    # --- from the client ----------------------------------------------------------------------------------------

    def feed(self, data: bytes) -> None:
        """Forward a piece of the request body, buffering it until there is a backend connection."""
        if self.over:
            return
        if self.chunked:
            self._body_size += len(data)
            if 0 < self.proxying.max_body < self._body_size:
                self._reject_body()
                return
            data = b"%x\r\n%b\r\n" % (len(data), data)
        if self.connection is not None:
            self.connection.write(data)
            return
        self._waiting.append(data)
        self._ahead += len(data)
        if self._ahead > _BODY_AHEAD:
            self.client.hold("connecting")

    def _reject_body(self) -> None:
        """Fail a request whose body outgrew its limit. The backend never sees the body's end."""
        if not self._begun:
            self.backend = None
            self.refusal = TOO_LARGE
            return
        connection = self.connection
        self.connection = None
        if connection is not None:
            connection.abort()
        self.broken(TOO_LARGE.text, TOO_LARGE.status)

    def end(self) -> None:
        """Mark the request as complete, and terminate a chunked body."""
        self.complete = True
        if self.chunked and not self.over:
            if self.connection is not None:
                self.connection.write(b"0\r\n\r\n")
            else:
                self._waiting.append(b"0\r\n\r\n")
        elif self.connection is not None and self.proxying.timeouts is not None and not self.over:
            self.connection.write(b"")  # starts the read timeout

    def begin(self) -> None:
        """Start forwarding the request. If it has no backend, send the prepared error or redirect (``refusal``)
        instead.
        """
        self._begun = True
        if self.backend is None:
            self._refuse(self.refusal)
        elif self.proxying.authentication is not None:
            checking = self.proxying.authentication()
            self._timers.append(checking)
            checking.add_done_callback(self._on_authenticated)
        else:
            self._forward()

    def _on_authenticated(self, checking: asyncio.Future[bool]) -> None:
        if self.over:
            return
        if checking.exception() is not None:
            self.refuse(500, "the password could not be checked")
        elif checking.result():
            self._forward()
        else:
            self._refuse(self.refusal)

    def _forward(self) -> None:
        if self.expects and not self.complete:
            self.client.write(CONTINUE)
        if self.timeout:
            self._later(self.timeout, self._on_timeout)
        self._try()

    def _on_timeout(self) -> None:
        """Fail the request on timeout, unless its response has already begun."""
        if not self.answered:
            connection = self.connection
            self.connection = None
            if connection is not None:
                connection.abort()
            self.refuse(504, "the route's timeout expired")

    def abandon(self) -> None:
        """Cancel the exchange and abort its backend connection, because the client disconnected."""
        self._end()
        if self.connection is not None:
            self.connection.abort()

    # --- to the endpoint ----------------------------------------------------------------------------------------

    def _try(self) -> None:
        assert self.backend is not None
        pool = self.client.carriers
        endpoint = self.backend.pick(self._tried | pool.failing.keys()) if pool.failing else None
        endpoint = endpoint or self.backend.pick(self._tried)
        if endpoint is None or self._attempts >= _ATTEMPTS:
            may_wait = self._waits < _WAITS and (not self._attempts or (self.repeatable and self._attempts < _ATTEMPTS))
            if self._connect_timed_out:
                self.refuse(504, "no endpoint of the Service accepted a connection in time")
            elif self._tried and may_wait:
                # Pods may be in the middle of a replacement; wait for the endpoints to update.
                self._waits += 1
                self._later(_WAIT_SECONDS, self._try_again)
            elif self._tried:
                self.refuse(502, "no endpoint of the Service answers")
            else:
                self.refuse(503, self.backend.wrong or "the Service has no endpoint that is ready")
            return
        # An endpoint may close an idle connection at any moment, so non-retryable requests get a new one.
        idle = pool.take(endpoint, self.proxying.tls) if self.repeatable and not self._attempts else None
        if idle is not None:
            self.use(idle)
        else:
            self._tried.add(endpoint)
            pool.connect(endpoint, self)

    def _try_again(self) -> None:
        self._tried.clear()
        self._try()

    def use(self, connection: BackendConnection) -> None:
        self.connection = connection
        self._attempts += 1
        connection.carry(self)
        if self._waiting:
            connection.write(self.request + b"".join(self._waiting))
            self._waiting.clear()
            self._ahead = 0
            self.client.let_go("connecting")
        else:
            connection.write(self.request)

    def unreachable(self, *, timed_out: bool = False) -> None:
        """Try another endpoint after a failed connect; nothing was sent, so any request may be retried."""
        if timed_out and self.proxying.timeouts is not None:
            self._connect_timed_out = True
        if not self.over:
            self._try()

    def broken(self, why: str, status: int = 502) -> None:
        """Handle a backend failure before the response is complete: retry if safe, else send an error or abort the
        client.
        """
        self.connection = None
        if self.over:
            return
        if self.answered:
            self.over = True
            self.client.abort()  # a truncated response must not look complete
        elif self.repeatable and status == 502:
            self._try()
        else:
            self.refuse(status, why)

    # --- to the client ------------------------------------------------------------------------------------------

    def refuse(self, status: int, text: str) -> None:
        self._refuse(DirectResponse(status, text))

    def _refuse(self, refusal: DirectResponse) -> None:
        self._end()
        self.answered = True
        self.last = self.last or not self.complete
        if self.response:
            refusal = refusal._replace(headers=tuple(changed(list(refusal.headers), self.response)))
        self.client.refuse(refusal, close=self.last, body=self.method != b"HEAD")
        self.client.done()

    def finished(self) -> None:
        """Complete the exchange after the whole response has been written."""
        self._end()
        self.connection = None
        self.client.done()

    def _end(self) -> None:
        self.over = True
        for timer in self._timers:
            timer.cancel()

    def _later(self, seconds: float, callback: Callable[[], None]) -> None:
        """Schedule a callback that is cancelled when the exchange ends."""
        self._timers.append(asyncio.get_running_loop().call_later(seconds, callback))
