"""One request and its response on an HTTP/2 stream.

An ``Exchange`` is ``connection`` in the ASGI scope, with the methods of ``server.Protocol``. What ends a connection in
HTTP/1.1 ends only the stream here, so handlers need not know which protocol they serve.
"""

import asyncio
import logging
from abc import abstractmethod
from collections.abc import Callable, Iterable
from typing import Any, override

from starlette.types import ASGIApp, Message

from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.encoding.pieces import BYTES_PER_TURN, PIECE_BYTES, Pieces, whole
from minik8s.apiserver.http2.fields import RequestHead, encode_response
from minik8s.apiserver.timeslice import next_turn
from minik8s.net.http2 import frames
from minik8s.net.http2.connection import Stream
from minik8s.net.http2.frames import ErrorCode, StreamFailed
from minik8s.net.http2.server import AcceptedConnection
from minik8s.net.http2.table import CONNECTION_HEADERS, Field, is_allowed

log = logging.getLogger(__name__)
_WITHOUT_BODY = (204, 304)
#: Buffered data is sent once the window has this size or a quarter of its full one, or else after this delay.
_MIN_WRITE_BYTES = 128 * 1024
_WINDOW_DELAY_SECONDS = 0.01


class ExchangeConnection(AcceptedConnection):
    """What an exchange needs of its connection. :mod:`.connection` implements and describes these methods."""

    @property
    @abstractmethod
    def default_headers(self) -> list[Field]: ...

    @abstractmethod
    def user(self, read: Callable[[Any], User | None]) -> User | None: ...

    @abstractmethod
    def write_response(self, data: bytes) -> None: ...

    @abstractmethod
    def on_response(self) -> None: ...

    @abstractmethod
    def on_request_end(self) -> None: ...

    @abstractmethod
    def on_stream_end(self) -> None: ...

    @abstractmethod
    def shutdown(self) -> None: ...


class Exchange(Stream):
    """A stream that carries one request. It is also its own ``transport``, as far as handlers use one."""

    __slots__ = (
        "_awaits_window", "_body", "_changed", "_expects_continue", "_is_read", "_lost_callbacks", "_missing",
        "_omits_body", "_started", "_was_refused", "_writable_callback", "more_body",
    )  # fmt: skip
    connection: ExchangeConnection

    def __init__(self, connection: ExchangeConnection, id: int, head: RequestHead, has_body: bool) -> None:
        Stream.__init__(self, connection, id)
        self.remote_closed = not has_body
        self.more_body = has_body
        self._body = bytearray()  # received, and not yet read by the application
        self._missing = head.length  # what Content-Length still promises
        self._is_read = False
        self._expects_continue = head.expects_continue
        self._changed: asyncio.Event | None = None
        self._omits_body = head.method == b"HEAD"
        self._started = False
        self._was_refused = False
        self._awaits_window = False
        self._lost_callbacks: list[Callable[[], None]] = []
        self._writable_callback: Callable[[], None] | None = None

    async def run(self, app: ASGIApp, scope: dict[str, Any]) -> None:
        """Run the application. Reset the stream if it fails or leaves the response unfinished."""
        try:
            if not (self.local_closed or self.connection.closed):
                await app(scope, self.receive, self.send)
                if not self.is_closing():
                    log.error("%s %s: the response was left unfinished", scope["method"], scope["path"])
        except Exception:
            log.exception("%s %s", scope["method"], scope["path"])
        finally:
            self.abort()
            self._body.clear()
            self._lost_callbacks.clear()
            self.connection.on_request_end()

    # --- the request

    def user(self, read: Callable[[Any], User | None]) -> User | None:
        return self.connection.user(read)

    async def receive(self) -> Message:
        """ASGI's ``receive``. The client may send more only as fast as this is called."""
        if self._expects_continue and not self._started and not self.is_closing():
            self._expects_continue = False
            self.connection.write(self._head_frames(100, (), False))
        while not self.is_closing():
            if self._body or (self.remote_closed and not self._is_read):
                body = bytes(self._body)
                self._body.clear()
                self._is_read = self.remote_closed
                self.consumed(len(body))
                return {"type": "http.request", "body": body, "more_body": self.more_body}
            await self._wait()
        return {"type": "http.disconnect"}

    @override
    def on_data(self, payload: bytes, size: int, end: bool) -> None:
        if self._missing is not None:
            self._missing -= len(payload)
            if self._missing < 0 or (end and self._missing):
                raise StreamFailed(self.id, ErrorCode.PROTOCOL_ERROR, "a body that differs from its content-length")
        if not self._final:  # else nobody would read it
            self._body += payload
        self.remote_closed = end
        self.more_body = not end
        if size > len(payload):
            self.consumed(size - len(payload))  # padding
        self._wake()

    async def _wait(self) -> None:
        """Wait until data arrives, the send buffer empties or the stream ends."""
        self._changed = self._changed or asyncio.Event()
        self._changed.clear()
        await self._changed.wait()

    def _wake(self) -> None:
        if self._changed is not None:
            self._changed.set()

    # --- the response

    async def respond(self, cycle: Any, status: int, headers: list[Field], body: bytes | Pieces) -> None:
        """Send a complete response, bypassing ASGI. A small one takes one write, and never waits for the client."""
        if self.is_closing():
            return
        connection = self.connection
        size = 0 if self._omits_body or status in _WITHOUT_BODY else len(body)
        head = self._start(status, headers, not size)
        room = min(connection.peer_frame, self.send_window, connection.send_window, PIECE_BYTES)
        if not size:
            self._end(head)
        elif size <= room and connection.writable:
            connection.send_window -= size
            data_head = frames.head(size, frames.DATA, frames.END_STREAM, self.id)
            connection.write_response(b"".join((head, data_head, whole(body))))
            self.local_closed = True
            connection.after_final(self)
            self._wake()
        else:
            connection.write(head)
            await self._write_body(body)
            self._end_body()

    async def send(self, message: Message) -> None:
        """ASGI's ``send``."""
        if self.is_closing():
            return
        if message["type"] == "http.response.start":
            status = message["status"]
            self._omits_body = self._omits_body or status in _WITHOUT_BODY
            self.connection.write(self._start(status, _checked(message.get("headers", ())), False))
            return
        if not self._started:
            raise RuntimeError(f"{message['type']} before http.response.start")
        body = message.get("body", b"")
        if not self._omits_body:
            await self._write_body(body)
        if not message.get("more_body"):
            # A connection without handlers may time out, but the end of a log must wait for a reader however slow.
            while self.pending_size and not body:
                await self._wait()
            self._end_body()

    def _start(self, status: int, headers: list[Field], end: bool) -> bytes:
        if self._started:
            raise RuntimeError("the response has begun already")
        self._started = True
        self.connection.on_response()
        return self._head_frames(status, self.connection.default_headers + headers, end)

    def _head_frames(self, status: int, headers: Iterable[Field], end: bool) -> bytes:
        """Return the frames of a header block, which the caller must write at once."""
        connection = self.connection
        block = connection.prefix + encode_response(status, headers)
        connection.prefix = b""
        return frames.header_frames(self.id, block, end, connection.peer_frame)

    async def _write_body(self, body: bytes | Pieces) -> None:
        """Write piece by piece, so that a client that stops reading holds two pieces at most."""
        written = 0
        for piece in _pieces(body):
            if written >= BYTES_PER_TURN:
                written = 0
                await next_turn()  # a fast reader never causes back-pressure
            if self.is_closing():
                return
            if piece:
                written += len(piece)
                self.write(piece)
                await self.drain()

    def _end_body(self) -> None:
        if not self.is_closing():
            self._end(frames.head(0, frames.DATA, frames.END_STREAM, self.id))

    def _end(self, last_frames: bytes) -> None:
        self.finish(last_frames)
        self._wake()

    # --- watches

    def push(self, data: bytes) -> bool:
        """Write a part of the response, bypassing ASGI. Return False, without writing, under back-pressure."""
        if self.pending_size or self.local_closed:
            self._was_refused = True
            return False
        self.write(data)
        return True

    def on_writable(self, callback: Callable[[], None] | None) -> None:
        """Register a callback to run whenever back-pressure ends."""
        self._writable_callback = callback

    @override
    def on_window_update(self) -> None:
        """Avoid silly window syndrome: let small updates add up for a moment.

        Go's client sends one for each event that it has read, and a write for each would be costly for both sides.
        """
        if self.send_window >= min(self.pending_size, self.connection.peer_window // 4, _MIN_WRITE_BYTES):
            self.flush()
        elif not self._awaits_window:
            self._awaits_window = True
            self.connection.loop.call_later(_WINDOW_DELAY_SECONDS, self._use_small_window)

    def _use_small_window(self) -> None:
        self._awaits_window = False
        if self.pending_size:
            self.flush()

    @override
    def flush(self) -> None:
        super().flush()
        if self.pending_size:
            return
        self._wake()
        if self._was_refused:
            self._was_refused = False
            self.connection.loop.call_soon(self._notify_writable)  # not now: the callback may be what is writing

    def _notify_writable(self) -> None:
        if self._writable_callback is not None:
            self._writable_callback()

    # --- the end

    def on_lost(self, callback: Callable[[], None]) -> None:
        """Register a callback to run if the stream is reset or the connection is lost."""
        if self.is_closing():
            callback()
        else:
            self._lost_callbacks.append(callback)

    @override
    def on_reset(self, code: int) -> None:
        self._body.clear()
        self._wake()
        # Not now: a handler that aborts its own stream does not expect to be called back from within.
        for callback in self._lost_callbacks:
            self.connection.loop.call_soon(callback)
        self._lost_callbacks.clear()
        self.connection.on_stream_end()

    def shutdown(self) -> None:
        """Close the whole connection once its current requests have ended."""
        self.connection.shutdown()

    @property
    def transport(self) -> Exchange:
        return self

    def is_closing(self) -> bool:
        return self.local_closed or bool(self._final)

    def abort(self) -> None:
        """Reset the stream unless its response is complete, so that the client sees the truncation."""
        if not self.is_closing():
            self.connection.reset(self.id, ErrorCode.INTERNAL_ERROR)

    def get_extra_info(self, name: str) -> Any:
        """Describe the connection. A stream has no socket of its own to wait for."""
        return None if name == "socket" else self.connection.extra(name)


def _pieces(body: bytes | Pieces) -> Iterable[bytes]:
    if isinstance(body, Pieces):
        return body
    return (body[start : start + PIECE_BYTES] for start in range(0, len(body), PIECE_BYTES))


def _checked(headers: Iterable[Field]) -> list[Field]:
    """Return headers as HTTP/2 needs them. They may come from a proxied backend."""
    lowered = [(name.lower(), value) for name, value in headers]
    kept = [field for field in lowered if field[0] not in CONNECTION_HEADERS]
    if not all(is_allowed(name, value) and not name.startswith(b":") for name, value in kept):
        raise RuntimeError("invalid response header")
    return kept
