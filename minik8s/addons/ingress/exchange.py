"""Forwards one request from a client to a backend, with retries and timeouts.

An *exchange* is that request together with its response.
"""

import asyncio
from collections.abc import Callable
from typing import Protocol

from minik8s.addons.ingress.actions import DEFAULT_PROXYING, TOO_LARGE, DirectResponse, HeaderChanges
from minik8s.addons.ingress.backends import Address, Backend

#: Maximum attempts to send a request.
_MAX_ATTEMPTS = 3
#: How many times, and at what interval, all endpoints are retried when none accepts a connection.
_MAX_WAITS = 12
_WAIT_SECONDS = 0.25
#: Request body bytes buffered before a backend connection exists.
_MAX_BUFFERED_BODY = 1 << 16
NO_ROUTE = DirectResponse(404, "no rule matches this host and path")
CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"
LAST_CHUNK = b"0\r\n\r\n"


class BackendConnection(Protocol):
    """The interface of a connection to a backend endpoint, as an `Exchange` uses it."""

    def attach(self, exchange: Exchange) -> None:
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

    def connect(self, endpoint: Address, exchange: Exchange) -> None:
        """Open a connection to the endpoint, then call the exchange's ``send_on`` or, on failure, ``unreachable``."""


class ClientConnection(Protocol):
    """The interface of a client's connection to the proxy, as an `Exchange` uses it."""

    pool: BackendPool

    def write(self, data: bytes) -> None: ...

    def hold(self, reason: str) -> None:
        """Pause reading from the client, until every ``reason`` has been released."""

    def release(self, reason: str) -> None:
        """Withdraw one reason to pause reading."""

    def refuse(self, refusal: DirectResponse, changes: tuple[HeaderChanges, ...], *, close: bool, body: bool) -> None:
        """Write the proxy's own response, with header ``changes``. ``body`` is False for a HEAD request."""

    def finish_exchange(self) -> None:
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
    - ``retryable``: the request is idempotent and has no body, so it can be sent again.
    - ``close_after``: the client connection closes after the response.
    - ``ended``: the exchange has completed, failed or been abandoned, and ignores further events.
    """

    __slots__ = (
        "_attempts",
        "_body_size",
        "_buffered",
        "_buffered_size",
        "_connect_timed_out",
        "_started",
        "_timers",
        "_tried",
        "_waits",
        "backend",
        "chunked",
        "client",
        "close_after",
        "connection",
        "ended",
        "expects_continue",
        "is_http11",
        "method",
        "proxying",
        "refusal",
        "request",
        "request_complete",
        "response",
        "response_started",
        "retryable",
        "timeout",
        "upgrades",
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
        self.chunked = False
        self.upgrades = False
        self.retryable = False
        self.expects_continue = False
        self.close_after = False
        self.is_http11 = True  # HTTP/1.0 has no chunked encoding
        self.request_complete = False
        self.response_started = False
        self.ended = False
        self.connection: BackendConnection | None = None
        self._started = False
        self._connect_timed_out = False
        self._body_size = 0
        self._timers: list[asyncio.TimerHandle | asyncio.Future[bool]] = []
        self._buffered: list[bytes] = []
        self._buffered_size = 0
        self._attempts = 0
        self._waits = 0
        self._tried: set[Address] = set()

    # --- from the client ----------------------------------------------------------------------------------------

    def feed(self, data: bytes) -> None:
        """Forward a piece of the request body, buffering it until there is a backend connection."""
        if self.ended:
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
        self._buffered.append(data)
        self._buffered_size += len(data)
        if self._buffered_size > _MAX_BUFFERED_BODY:
            self.client.hold("connecting")

    def _reject_body(self) -> None:
        """Fail a request whose body outgrew its limit. The backend never sees the body's end."""
        if not self._started:
            self.backend = None
            self.refusal = TOO_LARGE
            return
        self._abort_connection()
        self.backend_failed(TOO_LARGE.text, TOO_LARGE.status)

    def _abort_connection(self) -> None:
        connection = self.connection
        self.connection = None
        if connection is not None:
            connection.abort()

    def end(self) -> None:
        """Mark the request as complete, and terminate a chunked body."""
        self.request_complete = True
        if self.ended:
            return
        if self.chunked:
            if self.connection is not None:
                self.connection.write(LAST_CHUNK)
            else:
                self._buffered.append(LAST_CHUNK)
        elif self.connection is not None and self.proxying.timeouts is not None:
            self.connection.write(b"")  # starts the read timeout

    def begin(self) -> None:
        """Authenticate and forward the request. If it has no backend, send ``refusal`` instead."""
        self._started = True
        if self.backend is None:
            self._refuse(self.refusal)
        elif self.proxying.authentication is not None:
            password_check = self.proxying.authentication()
            self._timers.append(password_check)
            password_check.add_done_callback(self._on_authenticated)
        else:
            self._forward()

    def _on_authenticated(self, password_check: asyncio.Future[bool]) -> None:
        if self.ended:
            return
        if password_check.exception() is not None:
            self.refuse(500, "the password could not be checked")
        elif password_check.result():
            self._forward()
        else:
            self._refuse(self.refusal)

    def _forward(self) -> None:
        if self.expects_continue and not self.request_complete:
            self.client.write(CONTINUE)
        if self.timeout:
            self._call_later(self.timeout, self._on_timeout)
        self._choose_endpoint()

    def _on_timeout(self) -> None:
        """Fail the request on timeout, unless its response has already begun."""
        if not self.response_started:
            self._abort_connection()
            self.refuse(504, "the route's timeout expired")

    def abandon(self) -> None:
        """Cancel the exchange and abort its backend connection, because the client disconnected."""
        self._mark_ended()
        if self.connection is not None:
            self.connection.abort()

    # --- to the endpoint ----------------------------------------------------------------------------------------

    def _choose_endpoint(self) -> None:
        """Send the request to an endpoint that has not been tried, preferring those that have not failed lately."""
        assert self.backend is not None
        pool = self.client.pool
        endpoint = self.backend.pick(self._tried | pool.failing.keys()) if pool.failing else None
        endpoint = endpoint or self.backend.pick(self._tried)
        if endpoint is None or self._attempts >= _MAX_ATTEMPTS:
            self._wait_or_give_up(self.backend)
            return

        # An endpoint may close an idle connection at any moment, so non-retryable requests get a new one.
        idle = pool.take(endpoint, self.proxying.tls) if self.retryable and not self._attempts else None
        if idle is not None:
            self.send_on(idle)
        else:
            self._tried.add(endpoint)
            pool.connect(endpoint, self)

    def _wait_or_give_up(self, backend: Backend) -> None:
        """Handle a request that has run out of endpoints or attempts."""
        may_send = not self._attempts or (self.retryable and self._attempts < _MAX_ATTEMPTS)
        if self._connect_timed_out:
            self.refuse(504, "no endpoint of the Service accepted a connection in time")
        elif not self._tried:
            self.refuse(503, backend.error or "the Service has no endpoint that is ready")
        elif may_send and self._waits < _MAX_WAITS:
            # Pods may be in the middle of a replacement; wait for the endpoints to update.
            self._waits += 1
            self._call_later(_WAIT_SECONDS, self._retry_all_endpoints)
        else:
            self.refuse(502, "no endpoint of the Service answers")

    def _retry_all_endpoints(self) -> None:
        self._tried.clear()
        self._choose_endpoint()

    def send_on(self, connection: BackendConnection) -> None:
        """Send the request, with as much of its body as has arrived, on this connection."""
        self.connection = connection
        self._attempts += 1
        connection.attach(self)
        if self._buffered:
            connection.write(self.request + b"".join(self._buffered))
            self._buffered.clear()
            self._buffered_size = 0
            self.client.release("connecting")
        else:
            connection.write(self.request)

    def unreachable(self, *, timed_out: bool = False) -> None:
        """Try another endpoint after a failed connect; nothing was sent, so any request may be retried."""
        if timed_out and self.proxying.timeouts is not None:
            self._connect_timed_out = True
        if not self.ended:
            self._choose_endpoint()

    def backend_failed(self, why: str, status: int = 502) -> None:
        """Handle a backend failure before the response is complete: retry if that is safe, or else fail the request."""
        self.connection = None
        if self.ended:
            return
        if self.response_started:
            self.ended = True
            self.client.abort()  # a truncated response must not look complete
        elif self.retryable and status == 502:
            self._choose_endpoint()
        else:
            self.refuse(status, why)

    # --- to the client ------------------------------------------------------------------------------------------

    def refuse(self, status: int, text: str) -> None:
        """End the exchange with an error response of the proxy's own."""
        self._refuse(DirectResponse(status, text))

    def _refuse(self, refusal: DirectResponse) -> None:
        self._mark_ended()
        self.response_started = True
        self.close_after = self.close_after or not self.request_complete
        self.client.refuse(refusal, self.response, close=self.close_after, body=self.method != b"HEAD")
        self.client.finish_exchange()

    def finished(self) -> None:
        """Complete the exchange after the whole response has been written."""
        self._mark_ended()
        self.connection = None
        self.client.finish_exchange()

    def _mark_ended(self) -> None:
        self.ended = True
        for timer in self._timers:
            timer.cancel()

    def _call_later(self, seconds: float, callback: Callable[[], None]) -> None:
        """Schedule a callback that is cancelled when the exchange ends."""
        self._timers.append(asyncio.get_running_loop().call_later(seconds, callback))
