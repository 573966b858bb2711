"""One request and its answer, between a client's connection and one to an endpoint."""

import asyncio
from collections.abc import Callable
from typing import Protocol

from minik8s.addons.ingress.backends import Address, Backend
from minik8s.addons.ingress.ways import HeaderChanges, Refusal

#: How often a request is sent before we believe that it is the request.
_ATTEMPTS = 3
#: How often, and after how many seconds, all endpoints are tried again when none takes a connection.
_WAITS, _WAIT_SECONDS = 12, 0.25
#: What a request may have sent before there is a connection for it.
_BODY_AHEAD = 1 << 16
NOWHERE = Refusal(404, "no rule is for this host and path")
CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"


class Carrier(Protocol):
    """A connection to an endpoint."""

    def carry(self, exchange: "Exchange") -> None:
        """From now on what comes is its answer."""

    def write(self, data: bytes) -> None: ...

    def pause_reading(self) -> None: ...

    def resume_reading(self) -> None: ...

    def close(self) -> None: ...

    def abort(self) -> None: ...


class Carriers(Protocol):
    """All of them. ``failing``: endpoints that took no connection, and until when they come last."""

    failing: dict[Address, float]

    def take(self, endpoint: Address) -> Carrier | None:
        """One that is idle."""

    def connect(self, endpoint: Address, exchange: "Exchange") -> None:
        """Calls the exchange's ``use`` or ``unreachable``."""


class Asker(Protocol):
    """A client's connection."""

    carriers: Carriers

    def write(self, data: bytes) -> None: ...

    def hold(self, reason: str) -> None:
        """Read no more until every reason for that is gone."""

    def let_go(self, reason: str) -> None: ...

    def refuse(self, refusal: Refusal, *, close: bool, body: bool) -> None: ...

    def done(self) -> None:
        """The current exchange is answered."""

    def tunnel_to(self, connection: Carrier, early: bytes) -> None:
        """From here on both sides speak another protocol."""

    def close(self) -> None: ...

    def abort(self) -> None: ...


class Exchange:
    """``refusal`` is what the client hears when there is no ``backend``, ``response`` what changes in the answer,
    ``patience`` as in :class:`ways.Way`.

    ``repeatable``: may be sent again when nobody can tell whether it arrived. ``last``: the client's connection ends with the answer.
    """

    __slots__ = (
        "_ahead",
        "_attempts",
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
        "patience",
        "refusal",
        "repeatable",
        "request",
        "response",
        "websocket",
    )

    def __init__(self, client: Asker, backend: Backend | None, method: bytes, request: bytes) -> None:
        self.client, self.backend, self.method, self.request = client, backend, method, request
        self.refusal = NOWHERE
        self.response: tuple[HeaderChanges, ...] = ()
        self.patience: float | None = None
        self._timers: list[asyncio.TimerHandle] = []
        self.chunked = self.websocket = self.repeatable = self.expects = self.last = False
        self.modern = True  # HTTP/1.1, which knows chunks
        self.complete = self.answered = self.over = False
        self.connection: Carrier | None = None
        self._waiting: list[bytes] = []
        self._ahead = self._attempts = self._waits = 0
        self._tried: set[Address] = set()

    # --- from the client ----------------------------------------------------------------------------------------

    def feed(self, data: bytes) -> None:
        """A piece of the request's body."""
        if self.over:
            return
        if self.chunked:
            data = b"%x\r\n%b\r\n" % (len(data), data)
        if self.connection is not None:
            self.connection.write(data)
            return
        self._waiting.append(data)
        self._ahead += len(data)
        if self._ahead > _BODY_AHEAD:
            self.client.hold("connecting")

    def end(self) -> None:
        """The request is complete."""
        self.complete = True
        if self.chunked and not self.over:
            if self.connection is not None:
                self.connection.write(b"0\r\n\r\n")
            else:
                self._waiting.append(b"0\r\n\r\n")

    def begin(self) -> None:
        """Its turn has come."""
        if self.backend is None:
            self._refuse(self.refusal)
            return
        if self.expects and not self.complete:
            self.client.write(CONTINUE)
        if self.patience:
            self._later(self.patience, self._late)
        self._try()

    def _late(self) -> None:
        """An answer that has begun may take its time."""
        if not self.answered:
            connection, self.connection = self.connection, None
            if connection is not None:
                connection.abort()
            self.refuse(504, "there was no answer in the time that the route gives")

    def abandon(self) -> None:
        """The client is gone."""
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
            if self._tried and may_wait:
                # Pods are being replaced, and the news of it is on its way.
                self._waits += 1
                self._later(_WAIT_SECONDS, self._try_again)
            elif self._tried:
                self.refuse(502, "no endpoint of the Service answers")
            else:
                self.refuse(503, self.backend.wrong or "the Service has no endpoint that is ready")
            return
        # An endpoint may close an idle connection at any moment. What cannot be repeated had better not meet that moment.
        idle = pool.take(endpoint) if self.repeatable and not self._attempts else None
        if idle is not None:
            self.use(idle)
        else:
            self._tried.add(endpoint)
            pool.connect(endpoint, self)

    def _try_again(self) -> None:
        self._tried.clear()
        self._try()

    def use(self, connection: Carrier) -> None:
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

    def unreachable(self) -> None:
        """No connection: nothing was sent, so any request may be tried elsewhere."""
        if not self.over:
            self._try()

    def broken(self, why: str, status: int = 502) -> None:
        """The connection ended, or said what is no answer, before the answer was complete."""
        self.connection = None
        if self.over:
            return
        if self.answered:
            self.over = True
            self.client.abort()  # else a piece would look like the whole
        elif self.repeatable and status == 502:
            self._try()
        else:
            self.refuse(status, why)

    # --- to the client ------------------------------------------------------------------------------------------

    def refuse(self, status: int, text: str) -> None:
        self._refuse(Refusal(status, text))

    def _refuse(self, refusal: Refusal) -> None:
        self._end()
        self.answered = True
        self.last = self.last or not self.complete
        self.client.refuse(refusal, close=self.last, body=self.method != b"HEAD")
        self.client.done()

    def finished(self) -> None:
        """The whole answer has been written."""
        self._end()
        self.connection = None
        self.client.done()

    def _end(self) -> None:
        self.over = True
        for timer in self._timers:
            timer.cancel()

    def _later(self, seconds: float, callback: Callable[[], None]) -> None:
        """Unless it is over by then."""
        self._timers.append(asyncio.get_running_loop().call_later(seconds, callback))
