"""The gRPC client: one connection per address, opened on demand and reopened when lost.

Calls raise ``RpcError``. Its ``unsent`` flag means that the server certainly did not see the call (no connection, or
a refused stream), so even a write may be retried elsewhere.
"""

import asyncio
import select
import ssl
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Any, override

from minik8s.net.grpc.messages import PREFIX, MessageReader
from minik8s.net.grpc.status import OF_HTTP, OF_RESET, Code, RpcError, decode_text, format_timeout
from minik8s.net.http2 import frames
from minik8s.net.http2.connection import Connection, Stream
from minik8s.net.http2.frames import ConnectionFailed, ErrorCode, StreamFailed
from minik8s.net.http2.headers import MAX_LIST_SIZE, Headers, encode
from minik8s.util.backoff import Backoff
from minik8s.util.errors import error_text

# Range responses can be arbitrarily large.
_MAX_MESSAGE = (1 << 31) - 1
_WINDOW = 16 << 20
# After a failed attempt to connect, calls fail at once for this long; then the next one tries again.
_BACKOFF = Backoff(initial=0.05, cap=0.25)
_CONNECT_SECONDS = 20.0
_SETTINGS = {
    frames.HEADER_TABLE_SIZE: 0,
    frames.ENABLE_PUSH: 0,
    frames.INITIAL_WINDOW_SIZE: _WINDOW,
    frames.MAX_FRAME_SIZE: 256 * 1024,
    frames.MAX_HEADER_LIST_SIZE: MAX_LIST_SIZE,
}
_MAX_TIMEOUTS = 256

#: Takes the path of a method and an encoded request, and returns the encoded response.
type UnaryCall = Callable[[str, bytes], Awaitable[bytes]]


class ResponseHead:
    """The parsed response headers or trailers of a call."""

    __slots__ = ("code", "encoding", "http_status", "text")

    def __init__(self, headers: Headers) -> None:
        fields = dict(headers)
        self.http_status = fields.get(":status", "")
        self.encoding = fields.get("grpc-encoding", "identity")
        self.code: Code | None = None
        self.text = decode_text(fields.get("grpc-message", ""))
        status = fields.get("grpc-status")
        if status is not None:
            try:
                self.code = Code(int(status))
            except ValueError:
                self.code = Code.UNKNOWN

    def error(self) -> RpcError | None:
        """Return the error that these trailers report, or None for OK."""
        if self.code == Code.OK:
            return None
        if self.code is not None:
            return RpcError(self.code, self.text)
        if self.http_status and self.http_status != "200":
            code = OF_HTTP.get(self.http_status, Code.UNKNOWN)
            return RpcError(code, f"unexpected HTTP status code received from server: {self.http_status}")
        return RpcError(Code.INTERNAL, "server closed the stream without sending trailers")


class ClientStream(Stream):
    """The client side of one call. ``receive`` returns None when the call ends with status OK."""

    __slots__ = ("_inbox", "_messages", "_waiter", "answer", "deadline", "error", "unary")
    connection: ClientConnection

    def __init__(self, connection: ClientConnection, id: int, answer: asyncio.Future[bytes] | None) -> None:
        Stream.__init__(self, connection, id)
        self.answer = answer  # the response of a unary call
        self.deadline = 0.0
        self.error: RpcError | None = None
        self._messages = MessageReader(_MAX_MESSAGE)
        self._inbox: deque[bytes] = deque()
        self._waiter: asyncio.Future[None] | None = None

    # ---- public interface

    async def send(self, message: bytes) -> None:
        if self.is_ending:
            raise self.error or RpcError(Code.UNAVAILABLE, "the stream is closed")
        self.write(PREFIX.pack(0, len(message)) + message)
        if self.pending_size:
            await self.drain()

    def half_close(self) -> None:
        """Close the sending side of the stream."""
        if not self.is_ending:
            self.finish(frames.frame(frames.DATA, frames.END_STREAM, self.id))

    async def receive(self) -> bytes | None:
        """Return the next message, or None if the call ended with status OK."""
        while not self._inbox:
            if self.remote_closed:
                if self.error is not None:
                    raise self.error
                return None
            self._waiter = asyncio.get_running_loop().create_future()
            await self._waiter
        message = self._inbox.popleft()
        self.consumed(len(message) + PREFIX.size)
        return message

    def cancel(self) -> None:
        if not self.remote_closed:
            self.connection.abandon(self, RpcError(Code.CANCELLED, "cancelled by the caller"))

    # ---- frames

    def on_head(self, head: ResponseHead, end: bool) -> None:
        if end:
            self.end(head.error())
        elif head.http_status != "200":
            self.connection.abandon(self, head.error())
        else:
            self._messages.encoding = head.encoding

    @override
    def on_data(self, payload: bytes, size: int, end: bool) -> None:
        try:
            messages = self._messages.feed(payload)
        except RpcError as error:
            self.connection.abandon(self, error)
            return
        if self.answer is not None:
            self.consumed(size)  # a unary response is buffered whole, whatever its size
        else:
            # An incomplete message is credited at once too: it may be longer than the window.
            self.consumed(size - sum(len(message) + PREFIX.size for message in messages))
        self._inbox.extend(messages)
        self._wake()
        if end:
            self.end(RpcError(Code.INTERNAL, "server closed the stream without sending trailers"))

    @override
    def on_reset(self, code: int) -> None:
        error = ErrorCode(code) if code in ErrorCode.__members__.values() else ErrorCode.INTERNAL_ERROR
        text = f"stream terminated by RST_STREAM with error code: {error.name}"
        self.end(RpcError(OF_RESET.get(error, Code.INTERNAL), text, unsent=error == ErrorCode.REFUSED_STREAM))

    def end(self, error: RpcError | None) -> None:
        """Complete the call with ``error``, or with status OK if it is None, and wake its caller."""
        if self.remote_closed:
            return
        self.remote_closed = True
        self.error = error
        self.connection.ended(self)
        answer = self.answer
        if answer is not None and not answer.done():
            if error is not None:
                answer.set_exception(error)
            elif not self._inbox:
                answer.set_exception(RpcError(Code.INTERNAL, "the server sent no response"))
            else:
                answer.set_result(self._inbox[0])
        self._wake()

    @override
    def consumed(self, size: int) -> None:
        if size:
            super().consumed(size)

    def _wake(self) -> None:
        if self._waiter is not None:
            if not self._waiter.done():
                self._waiter.set_result(None)
            self._waiter = None


class ClientConnection(Connection):
    """The client side of one HTTP/2 connection."""

    first_bytes = frames.PREFACE

    def __init__(self, among: set[ClientConnection], keepalive: float, keepalive_timeout: float) -> None:
        super().__init__(_SETTINGS, ResponseHead)
        self._open_connections = among
        self._poll: select.poll | None = None
        self.ready: asyncio.Future[None] = self.loop.create_future()
        self.draining = False  # the server accepts no new streams
        self._next_stream_id = 1
        self._waiting: deque[asyncio.Future[None]] = deque()  # calls waiting for a free stream
        self._deadlines: asyncio.TimerHandle | None = None
        self._keepalive = keepalive
        self._keepalive_timeout = keepalive_timeout
        self._watchdog: asyncio.TimerHandle | None = None
        self._pinged_at: float | None = None
        self._lost_reason = ""

    @property
    def usable(self) -> bool:
        return not self.closed and not self.draining

    def close_if_stale(self) -> bool:
        """Detect and close an idle connection that the server has closed but the event loop has not noticed yet.

        A call sent on it would fail with an unknown outcome. Return whether it was closed.
        """
        if self.streams or self._poll is None or not self._poll.poll(0):
            return False
        self.close()
        return True

    # ---- streams

    async def free_stream(self) -> None:
        """Wait until the server's concurrent stream limit allows another stream."""
        while len(self.streams) >= self.peer_streams and self.usable:
            waiter: asyncio.Future[None] = self.loop.create_future()
            self._waiting.append(waiter)
            await waiter
        if not self.usable:
            raise RpcError(Code.UNAVAILABLE, "the connection was lost before the call was sent", unsent=True)

    def open(self, block: bytes, answer: asyncio.Future[bytes] | None, message: bytes | None) -> ClientStream:
        """Start a call: open a stream, send the HPACK-encoded request headers ``block`` and return the stream.

        For a unary call, ``message`` is the request and ``answer`` is the future that receives the response. The
        request is sent and the stream half-closed, usually in a single write. Both are None for a streaming call.
        """
        id = self._next_stream_id
        self._next_stream_id += 2
        if self._next_stream_id > frames.MAX_WINDOW:
            self.draining = True
        stream = ClientStream(self, id, answer)
        self.streams[id] = stream
        if self.prefix:
            block = self.prefix + block
            self.prefix = b""
        head = frames.head(len(block), frames.HEADERS, frames.END_HEADERS, id) + block
        if len(self.streams) == 1:
            self._start_keepalive()
        if message is None:
            self.write(head)
            return stream
        size = len(message) + PREFIX.size
        if size <= self.peer_frame and size <= stream.send_window and size <= self.send_window and self.writable:
            self.send_window -= size
            data = frames.head(size, frames.DATA, frames.END_STREAM, id)
            self.write(b"".join((head, data, PREFIX.pack(0, len(message)), message)))
            stream.local_closed = True
            return stream
        self.write(head)
        stream.write(PREFIX.pack(0, len(message)) + message)
        stream.half_close()
        return stream

    def abandon(self, stream: ClientStream, error: RpcError | None) -> None:
        """Cancel a stream locally and send RST_STREAM to the server."""
        if self.streams.pop(stream.id, None) is not None:
            self.write(frames.rst_stream(stream.id, ErrorCode.CANCEL))
        stream.discard()
        stream.end(error)

    def ended(self, stream: ClientStream) -> None:
        """Clean up a stream that the server finished or reset, and wake a caller waiting for a free stream."""
        if self.streams.pop(stream.id, None) is not None and not stream.local_closed:
            # The server responded before the request was complete; drop the rest.
            self.write(frames.rst_stream(stream.id, ErrorCode.CANCEL))
        stream.discard()
        while self._waiting and len(self.streams) < self.peer_streams:
            waiter = self._waiting.popleft()
            if not waiter.done():
                waiter.set_result(None)
                break
        if self.draining and not self.streams:
            self.close()

    @override
    def on_headers(self, id: int, head: ResponseHead, end: bool) -> None:
        if self.is_idle(id):
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, f"HEADERS on idle stream {id}")
        stream = self.streams.get(id)
        if stream is None:
            return  # we cancelled it
        if head.http_status.startswith("1") and not end:
            return
        if not end and head.http_status == "":
            raise StreamFailed(id, ErrorCode.PROTOCOL_ERROR, "trailers without the end of the stream")
        stream.on_head(head, end)

    @override
    def on_stream_lost(self, stream: ClientStream, reason: str) -> None:
        text = self._lost_reason or reason
        stream.end(RpcError(Code.UNAVAILABLE, f"the connection was lost: {text}"))

    @override
    def on_ready(self) -> None:
        if not self.ready.done():
            self.ready.set_result(None)

    @override
    def on_goaway(self, last: int, code: int, text: str) -> None:
        self.draining = True
        is_known_code = code <= ErrorCode.HTTP_1_1_REQUIRED
        detail = (text or ErrorCode(code).name) if is_known_code else code
        reason = f"the server closes the connection: {detail}"
        for stream in [stream for stream in self.streams.values() if stream.id > last]:
            stream.local_closed = True
            stream.end(RpcError(Code.UNAVAILABLE, reason, unsent=True))
        self._lost_reason = reason
        self._release_waiting()
        if not self.streams:
            self.close()

    # ---- the socket

    @override
    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        self._open_connections.add(self)
        if (socket := transport.get_extra_info("socket")) is not None:  # asyncio does not promise a socket
            self._poll = select.poll()
            self._poll.register(socket.fileno(), select.POLLRDHUP)

    @override
    def connection_lost(self, error: Exception | None) -> None:
        super().connection_lost(error)
        self._open_connections.discard(self)
        self._poll = None
        for timer in (self._deadlines, self._watchdog):
            if timer is not None:
                timer.cancel()
        if not self.ready.done():
            self.ready.set_exception(ConnectionResetError(str(error or "the server closed the connection at once")))
        self._release_waiting()

    @override
    def fail(self, error: ConnectionFailed) -> None:
        self._lost_reason = f"the server broke the protocol: {error}"
        super().fail(error)

    def abort(self, reason: str) -> None:
        self._lost_reason = reason
        self._transport.abort()

    def _release_waiting(self) -> None:
        waiting = self._waiting
        self._waiting = deque()
        for waiter in waiting:
            if not waiter.done():
                waiter.set_result(None)

    @override
    def last_stream(self) -> int:
        return 0

    @override
    def is_idle(self, id: int) -> bool:
        return not id & 1 or id >= self._next_stream_id

    # ---- timers

    def set_deadline(self, stream: ClientStream, seconds: float) -> None:
        """Set a call's deadline. All calls share one timer, set to the earliest deadline."""
        stream.deadline = self.loop.time() + seconds
        if self._deadlines is None or stream.deadline < self._deadlines.when():
            if self._deadlines is not None:
                self._deadlines.cancel()
            self._deadlines = self.loop.call_at(stream.deadline, self._expire)

    def _expire(self) -> None:
        now = self.loop.time()
        for stream in [stream for stream in self.streams.values() if stream.deadline and stream.deadline <= now]:
            self.abandon(stream, RpcError(Code.DEADLINE_EXCEEDED, "Deadline Exceeded"))
        deadlines = [stream.deadline for stream in self.streams.values() if stream.deadline]
        self._deadlines = self.loop.call_at(min(deadlines), self._expire) if deadlines else None

    def _start_keepalive(self) -> None:
        """Start the keepalive timer, which pings a silent server during calls and disconnects if it does not reply."""
        if self._watchdog is None:
            self._pinged_at = None
            self._watchdog = self.loop.call_later(self._keepalive, self._check_keepalive)

    def _check_keepalive(self) -> None:
        """Ping the server if it has been silent for too long, or abort if it has not answered the last ping."""
        self._watchdog = None
        if self.closed or not self.streams:
            return
        if self._pinged_at is not None and self.last_received < self._pinged_at:
            self.abort("keepalive watchdog timeout")
            return
        now = self.loop.time()
        idle_seconds = now - self.last_received
        if idle_seconds >= self._keepalive:
            self._pinged_at = now
            self.write(frames.frame(frames.PING, 0, 0, b"still up"))
            self._watchdog = self.loop.call_later(self._keepalive_timeout, self._check_keepalive)
            return
        self._pinged_at = None
        self._watchdog = self.loop.call_later(self._keepalive - idle_seconds, self._check_keepalive)


class Channel:
    """A gRPC channel to ``HOST:PORT`` or ``unix:PATH`` that connects on the first call.

    ``context`` is called for each new connection and returns its ``SSLContext``. If it is None, the channel uses
    plaintext. ``verify`` makes the first calls on each new connection, and rejects it by raising ``RpcError``.
    """

    def __init__(
        self,
        address: str,
        context: Callable[[], ssl.SSLContext] | None = None,
        *,
        keepalive: float = 10.0,
        keepalive_timeout: float = 5.0,
        user_agent: str = "minik8s",
        verify: Callable[[UnaryCall], Awaitable[None]] | None = None,
    ) -> None:
        self._verify = verify
        self.address = address
        self._socket = address.removeprefix("unix:") if address.startswith("unix:") else ""
        self._host, self._port = ("", 0) if self._socket else _split(address)
        self._authority = "localhost" if self._socket else address
        self._context = context
        self._keepalive = (keepalive, keepalive_timeout)
        self._user_agent = user_agent
        self._connection: ClientConnection | None = None
        self._open: set[ClientConnection] = set()  # includes draining connections
        self._connecting: asyncio.Task[ClientConnection] | None = None
        self._pauses = _BACKOFF.delays()
        self._retry_at = 0.0
        self._last_error = ""
        self._closed = False
        self._header_blocks: dict[Any, bytes] = {}
        self._timeouts: dict[float, bytes] = {}

    # ---- calls

    async def unary(
        self, path: str, request: bytes, timeout: float | None = None, metadata: Iterable[tuple[str, str]] = ()
    ) -> bytes:
        """Make a unary call and return the encoded response. Raises ``RpcError``."""
        block = self._header_block(path, metadata, timeout)
        connection = self._connection
        if (
            connection is None
            or not connection.usable
            or len(connection.streams) >= connection.peer_streams
            or connection.close_if_stale()
        ):
            connection = await self._connect_within(timeout)
        answer: asyncio.Future[bytes] = connection.loop.create_future()
        stream = connection.open(block, answer, request)
        if timeout is not None:
            connection.set_deadline(stream, timeout)
        try:
            return await answer
        except asyncio.CancelledError:
            stream.cancel()
            raise

    async def stream(self, path: str, metadata: Iterable[tuple[str, str]] = ()) -> ClientStream:
        connection = await self._connected()
        return connection.open(self._header_block(path, metadata, None), None, None)

    def _header_block(self, path: str, metadata: Iterable[tuple[str, str]], timeout: float | None) -> bytes:
        """Return the request header block of a call. The part that is constant per method is cached."""
        key = (path, tuple(metadata))
        block = self._header_blocks.get(key)
        if block is None:
            scheme = "https" if self._context is not None else "http"
            head = [(":method", "POST"), (":scheme", scheme), (":path", path), (":authority", self._authority)]
            head += [
                ("te", "trailers"),
                ("content-type", "application/grpc"),
                ("user-agent", self._user_agent),
                *key[1],
            ]
            block = encode(head)
            self._header_blocks[key] = block
        if timeout is None:
            return block
        field = self._timeouts.get(timeout)
        if field is None:
            if len(self._timeouts) >= _MAX_TIMEOUTS:
                self._timeouts.clear()
            field = encode([("grpc-timeout", format_timeout(timeout))])
            self._timeouts[timeout] = field
        return block + field

    # ---- the connection

    async def _connect_within(self, timeout: float | None) -> ClientConnection:
        try:
            async with asyncio.timeout(timeout):
                return await self._connected()
        except TimeoutError:
            raise RpcError(Code.DEADLINE_EXCEEDED, "Deadline Exceeded", unsent=True) from None

    async def _connected(self) -> ClientConnection:
        """Return a connection with room for another stream, connecting if necessary."""
        connection = self._connection
        if connection is None or not connection.usable or connection.close_if_stale():
            connection = await self._connect()
        await connection.free_stream()
        return connection

    async def _connect(self) -> ClientConnection:
        """Open a new connection. Concurrent callers share one attempt, and fail at once during a back-off."""
        if self._closed:
            raise RpcError(Code.CANCELLED, "the channel is closed", unsent=True)
        if self._connecting is None:
            loop = asyncio.get_running_loop()
            if loop.time() < self._retry_at:
                raise RpcError(Code.UNAVAILABLE, self._last_error, unsent=True)
            self._connecting = loop.create_task(self._dial(), name=f"grpc-{self.address}")
            self._connecting.add_done_callback(self._dialled)
        dialling = self._connecting
        await asyncio.wait((dialling,))  # from Python 3.14 on, shield() logs a failure once its caller has left
        if dialling.cancelled() and not self._closed:
            raise RpcError(Code.UNAVAILABLE, f"{self.address} does not answer", unsent=True)
        return dialling.result()

    def _dialled(self, task: asyncio.Task[ClientConnection]) -> None:
        self._connecting = None
        if not task.cancelled():
            task.exception()  # mark as retrieved; any waiters get it too

    async def _dial(self) -> ClientConnection:
        """Connect and wait for the server's SETTINGS. A failure starts a back-off and raises ``RpcError``."""
        loop = asyncio.get_running_loop()
        connection: ClientConnection | None = None
        try:
            context = self._context() if self._context is not None else None
            if context is not None:
                context.set_alpn_protocols(["h2"])
            async with asyncio.timeout(_CONNECT_SECONDS):
                connection = await self._open_connection(context)
                await connection.ready
                if self._verify is not None:
                    await self._verify(partial(self._unary_on, connection))
        except (OSError, TimeoutError, ValueError, RpcError) as error:
            if connection is not None:
                connection.close()
            reason = getattr(error, "strerror", None) or error_text(error)
            self._last_error = f"failed to connect to all addresses; last error: {self.address}: {reason}"
            self._retry_at = loop.time() + next(self._pauses)
            raise RpcError(Code.UNAVAILABLE, self._last_error, unsent=True) from None
        self._pauses = _BACKOFF.delays()
        if self._closed:
            connection.close()
        self._connection = connection
        return connection

    async def _unary_on(self, connection: ClientConnection, path: str, request: bytes) -> bytes:
        await connection.free_stream()
        answer: asyncio.Future[bytes] = connection.loop.create_future()
        connection.open(self._header_block(path, (), None), answer, request)
        return await answer

    async def _open_connection(self, context: ssl.SSLContext | None) -> ClientConnection:
        loop = asyncio.get_running_loop()

        def protocol_factory() -> ClientConnection:
            return ClientConnection(self._open, *self._keepalive)

        if self._socket:
            # A leading @ denotes an abstract socket name.
            path = f"\0{self._socket[1:]}" if self._socket.startswith("@") else self._socket
            return (await loop.create_unix_connection(protocol_factory, path))[1]
        return (await loop.create_connection(protocol_factory, self._host, self._port, ssl=context))[1]

    @property
    def last_received(self) -> float:
        """The event loop's time at which the server last sent anything; 0 without a connection."""
        return self._connection.last_received if self._connection is not None else 0.0

    def abort(self) -> None:
        """Drop the connections to a silent server, and any attempt to connect."""
        if self._connecting is not None:
            self._connecting.cancel()
        for connection in list(self._open):
            connection.abort("the server does not answer")

    async def close(self) -> None:
        self._closed = True
        if self._connecting is not None:
            self._connecting.cancel()
        self._connection = None
        for connection in list(self._open):
            for stream in list(connection.streams.values()):
                connection.abandon(stream, RpcError(Code.CANCELLED, "the channel is closed"))
            connection.close()


def _split(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    if not host or not port.isdigit():
        raise ValueError(f"the address {address!r} is not of the form HOST:PORT")
    return host.strip("[]"), int(port)
