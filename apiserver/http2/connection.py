"""One client's HTTP/2 connection: starts a task for each request, limits what the client may cost, and says goodbye."""

import asyncio
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Any, override

from starlette.responses import PlainTextResponse
from starlette.types import ASGIApp
from uvicorn.protocols.utils import get_local_addr, get_remote_addr
from uvicorn.server import ServerState

from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.http2.exchange import Exchange, ExchangeConnection
from minik8s.apiserver.http2.fields import BadRequest, Malformed, RequestHead, check_trailers
from minik8s.componentbase.serving.connection import MAX_HEAD_BYTES
from minik8s.net import relay
from minik8s.net.http2 import frames
from minik8s.net.http2.connection import Stream
from minik8s.net.http2.frames import ErrorCode, StreamFailed
from minik8s.net.http2.table import Field
from minik8s.net.tls import clientcerts
from minik8s.util import wait
from minik8s.util.tokenbucket import TokenBucket
from minik8s.util.world import current_world

#: Upstream's values: streams per connection, and the unread body of one.
DEFAULT_STREAMS = 100
_WINDOW = 256 * 1024
#: A reset frees its stream before its handler has ended. As in Go, handlers may outnumber streams by this factor.
_HANDLERS_PER_STREAM = 4
#: Go's client may follow any response with a reset and a ping. Those do not count as a flood.
_FREE_FRAMES_PER_RESPONSE = 2
_MAX_FREE_FRAMES = 1000
#: DATA waits while the socket is full, but other frames do not. A client that lets this much pile up is dropped.
_MAX_UNREAD_BYTES = 4 << 20
#: How long the client has to close a drained connection. Closing first could lose the end of the last response.
_LINGER_SECONDS = 1.0
_GOODBYE_PING = b"goodbye."
_NOT_READ = object()
_BAD_REQUEST = PlainTextResponse("Invalid HTTP request received.", 400)


@dataclass(frozen=True)
class Http2Settings:
    """``goaway_chance`` is the share of requests after which the client is told to reconnect."""

    max_streams: int = DEFAULT_STREAMS
    goaway_chance: float = 0.0


class Http2Connection(ExchangeConnection):
    """Serves ``app`` to one client. It joins uvicorn's ``state``, so the server stops it with its other connections."""

    def __init__(self, app: ASGIApp, state: ServerState, settings: Http2Settings) -> None:
        announced = {
            frames.MAX_CONCURRENT_STREAMS: settings.max_streams,
            frames.INITIAL_WINDOW_SIZE: _WINDOW,
            frames.MAX_HEADER_LIST_SIZE: MAX_HEAD_BYTES,
        }
        super().__init__(announced, list)
        self._app = app
        self._state: Any = state
        self._options = settings
        self._scope: dict[str, Any] = {}
        self._user: User | None = None
        self._judge: object = _NOT_READ
        self._handlers_running = 0
        self._free_frames = 0
        self._unread_bytes = 0
        self._is_leaving = False
        self._drained = asyncio.Event()
        self._lost = asyncio.Event()
        #: What had been achieved when the connection was first seen without a handler, and when that was.
        self._idle: tuple[tuple[int, int], float] | None = None

    @property
    def transport(self) -> Any:
        return self._transport

    # --- the socket

    @override
    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        self._state.connections.add(self)
        self._scope = {
            "type": "http",
            "asgi": {"version": "3.0", "spec_version": "2.3"},
            "http_version": "2",
            "scheme": "https",
            "root_path": "",
            "server": get_local_addr(transport),
            "client": get_remote_addr(transport),
        }

    @override
    def connection_lost(self, error: Exception | None) -> None:
        super().connection_lost(error)
        self._state.connections.discard(self)
        self._drained.set()
        self._lost.set()

    @override
    def resume_writing(self) -> None:
        self._unread_bytes = 0
        super().resume_writing()

    @override
    def write_response(self, data: bytes) -> None:
        """Send a whole response: at once if its request is the only one, else together with the others' frames."""
        if len(self.streams) > 1 or self._outgoing or self.closed or self._transport.is_closing():
            self.write(data)
        else:
            self._transport.write(data)

    @override
    def _send_outgoing(self) -> None:
        if not self.writable:
            self._unread_bytes += self._outgoing_size
            if self._unread_bytes > _MAX_UNREAD_BYTES:
                self.closed = True
                self._transport.abort()
        super()._send_outgoing()

    @override
    def user(self, read: Callable[[Any], User | None]) -> User | None:
        """Return the user of the client certificate, or None.

        ``read`` derives it from the ``ssl.SSLObject``, and again whenever the server's CAs have changed.
        """
        tls = self.extra("ssl_object")
        if tls is not None and (judge := clientcerts.judge_of(tls)) is not self._judge:
            self._user = read(tls)
            self._judge = judge
        return self._user

    # --- requests

    @override
    def on_request(self, id: int, head: list[Field], end: bool) -> None:
        limit = self._options.max_streams
        if len(self.streams) >= limit or self._handlers_running >= limit * _HANDLERS_PER_STREAM:
            self._spend(self._reset_budget, "refused streams")
            raise StreamFailed(id, ErrorCode.REFUSED_STREAM, "too many requests at once")
        try:
            request = RequestHead(head, not end)
        except Malformed as error:
            raise StreamFailed(id, ErrorCode.PROTOCOL_ERROR, str(error)) from None
        if end and request.length:
            raise StreamFailed(id, ErrorCode.PROTOCOL_ERROR, "a content-length without a body")
        exchange = Exchange(self, id, request, not end)
        self.streams[id] = exchange
        app = self._app
        try:
            scope = request.scope(self._scope)
        except BadRequest:
            scope = {"type": "http", "method": "", "path": ""}
            app = _BAD_REQUEST
        scope["connection"] = exchange
        self._handlers_running += 1
        self._start(exchange.run(app, scope))
        chance = self._options.goaway_chance
        if chance and current_world().random.random() < chance:
            self.announce_shutdown()

    def _start(self, work: Coroutine[Any, Any, None]) -> None:
        task = self.loop.create_task(work)
        self._state.tasks.add(task)
        task.add_done_callback(self._state.tasks.discard)

    @override
    def on_trailers(self, stream: Exchange, trailers: list[Field]) -> None:
        try:
            check_trailers(trailers)
        except Malformed as error:
            raise StreamFailed(stream.id, ErrorCode.PROTOCOL_ERROR, str(error)) from None
        stream.on_data(b"", 0, True)

    @property
    @override
    def default_headers(self) -> list[Field]:
        """The server's Date header. While it stops, it adds one that only HTTP/1.1 has."""
        headers: list[Field] = self._state.default_headers[:1]
        return headers

    @override
    def on_response(self) -> None:
        if self._free_frames < _MAX_FREE_FRAMES:
            self._free_frames += _FREE_FRAMES_PER_RESPONSE

    @override
    def on_request_end(self) -> None:
        self._handlers_running -= 1

    @override
    def after_final(self, stream: Stream) -> None:
        super().after_final(stream)
        self.on_stream_end()

    @override
    def on_stream_end(self) -> None:
        if self.draining and not self.streams:
            self._drained.set()

    # --- floods

    @override
    def _spend(self, budget: TokenBucket, frame_type: str) -> None:
        if self._free_frames:
            self._free_frames -= 1
        else:
            super()._spend(budget, frame_type)

    @override
    def on_ping(self) -> None:
        self._spend(self._control_budget, "pings")

    @override
    def on_pong(self, payload: bytes) -> None:
        self._spend(self._control_budget, "pings")
        if self._is_leaving and payload == _GOODBYE_PING:
            self.shutdown()

    # --- the end

    def overdue(self, now: float, head_seconds: float, idle_seconds: float) -> bool:
        """Return whether to drop the connection. The server polls this periodically.

        A client that begins no request and reads no data is asked to leave: after ``head_seconds`` if it owes a first
        request or the end of one's headers, else after ``idle_seconds``. It is overdue another ``head_seconds`` later.
        """
        progress = (self._last_stream_id, self.unsent)
        if self._handlers_running:
            self._idle = None
            return False
        if self._idle is None or self._idle[0] != progress:
            self._idle = (progress, now)
        awaits_head = not self._last_stream_id or self._block is not None
        excess = now - self._idle[1] - (head_seconds if awaits_head else idle_seconds)
        if excess >= 0:
            self.shutdown()
        return excess >= head_seconds

    def announce_shutdown(self) -> None:
        """Tell the client to send new requests elsewhere, but still serve those in transit (RFC 9113, 6.8).

        They have all arrived once the client answers the ping, and ``shutdown`` follows then.
        """
        if not self._is_leaving:
            self._is_leaving = True
            ping = frames.frame(frames.PING, 0, 0, _GOODBYE_PING)
            self.write(frames.goaway(frames.MAX_WINDOW, ErrorCode.NO_ERROR) + ping)

    @override
    def shutdown(self) -> None:
        """Accept no more requests, and close once the current ones have been answered."""
        if not self.draining and not self.closed:
            self._is_leaving = True
            self.send_goaway()
            self.on_stream_end()
            self._start(self._close_when_drained())

    async def _close_when_drained(self) -> None:
        await self._drained.wait()
        self._send_outgoing()
        await relay.flush(self._transport)
        await wait.for_event(self._lost, _LINGER_SECONDS)
        self.close()
