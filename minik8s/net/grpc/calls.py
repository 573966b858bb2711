"""One call on the gRPC server: its messages, its handler's task and its status.

A unary handler is ``run(request bytes, stream) -> reply bytes``. A streaming handler is ``run(stream)`` and uses
``await stream.receive()`` (None at the end) and ``await stream.send(message)``. ``stream.metadata`` and
``stream.common_name`` identify the caller.

A handler fails a call by raising ``RpcError``, or the exception class passed to ``Server`` as ``refusal``, which
must have a gRPC code name in ``code`` and a message in ``text``.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Protocol, override

from minik8s.net.grpc.messages import PREFIX, MessageReader, prefixed
from minik8s.net.grpc.requests import RequestHead
from minik8s.net.grpc.status import Code, RpcError, encode_text
from minik8s.net.http2 import frames
from minik8s.net.http2.connection import Stream
from minik8s.net.http2.frames import ErrorCode, StreamFailed
from minik8s.net.http2.headers import encode
from minik8s.net.http2.server import AcceptedConnection
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)

_HEAD = encode([(":status", "200"), ("content-type", "application/grpc")])
_TRAILERS = encode([("grpc-status", "0"), ("grpc-message", "")])

# The limit on buffered request bytes, over all connections.
_MAX_HELD = 256 << 20


class Unary:
    """A method with one request and one response."""

    __slots__ = ("run",)

    def __init__(self, run: Callable[[bytes, ServerStream], Awaitable[bytes]]) -> None:
        self.run = run


class Streaming:
    """A method whose handler reads and writes the stream itself."""

    __slots__ = ("run",)

    def __init__(self, run: Callable[[ServerStream], Awaitable[None]]) -> None:
        self.run = run


class _Server(Protocol):
    """What the calls of all connections share."""

    max_message: int
    refusal: type[Exception]
    tasks: set[asyncio.Task[None]]
    held: int


class CallConnection(AcceptedConnection):
    """What a call needs of its connection."""

    server: _Server
    common_name: str


class ServerStream(Stream):
    """The server side of one call."""

    __slots__ = ("_head_sent", "_inbox", "_messages", "_method", "_waiter", "deadline", "expired", "head", "task")
    connection: CallConnection

    def __init__(self, connection: CallConnection, id: int, head: RequestHead, method: Unary | Streaming) -> None:
        Stream.__init__(self, connection, id)
        self.head = head
        self.task: asyncio.Task[None] | None = None
        self.deadline = 0.0
        self.expired = False
        self._method = method
        self._messages: MessageReader | None = None
        self._inbox: deque[bytes] | None = None
        self._waiter: asyncio.Future[None] | None = None
        self._head_sent = False

    # ---- used by method handlers

    @property
    def metadata(self) -> Mapping[str, str]:
        return self.head.metadata

    @property
    def common_name(self) -> str:
        """The common name of the client's certificate, or ""."""
        return self.connection.common_name

    async def receive(self) -> bytes | None:
        """Return the client's next message, or None once it has half-closed the stream."""
        while not self._inbox:
            if self.remote_closed:
                return None
            self._waiter = asyncio.get_running_loop().create_future()
            await self._waiter
        message = self._inbox.popleft()
        self.connection.server.held -= len(message)
        self.consumed(len(message) + PREFIX.size)
        return message

    async def send(self, *messages: bytes) -> None:
        """Send messages, then wait until the send buffer is below its high-water mark."""
        self.push(*messages)
        if self.pending_size:
            await self.drain()

    def push(self, *messages: bytes) -> None:
        """Queue messages without waiting. The caller must apply back-pressure by checking ``pending_size``."""
        if self.is_ending:
            raise RpcError(Code.CANCELLED, "the call has ended")
        if not self._head_sent:
            self._send_head()
        self.write(b"".join([prefixed(message) for message in messages]))
        self.connection.answered = True

    # ---- the end of a call

    def reply(self, message: bytes) -> None:
        """Send the response and trailers of a unary call."""
        if not self.is_ending:
            self.push(message)
            self.finish(self._trailers())

    def end(self, code: Code = Code.OK, text: str = "") -> None:
        """Finish the call with a status."""
        if self.is_ending:
            return
        self.connection.answered = True
        if code == Code.OK and not self._head_sent:
            self._send_head()
        self.finish(self._trailers(code, text))

    def _send_head(self) -> None:
        self._head_sent = True
        connection = self.connection
        block = connection.prefix + _HEAD
        connection.prefix = b""
        connection.write(frames.frame(frames.HEADERS, frames.END_HEADERS, self.id, block))

    def _trailers(self, code: Code = Code.OK, text: str = "") -> bytes:
        if code == Code.OK:
            return frames.frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, self.id, _TRAILERS)
        block = encode([("grpc-status", str(int(code))), ("grpc-message", encode_text(text)[:8192])])
        if not self._head_sent:
            connection = self.connection
            block = connection.prefix + _HEAD + block
            connection.prefix = b""
        return frames.frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, self.id, block)

    # ---- frames

    @override
    def on_data(self, payload: bytes, size: int, end: bool) -> None:
        """Reassemble request messages. Start a unary call at its first, or queue them for a streaming handler."""
        server = self.connection.server
        reader = self._messages
        if reader is None:
            reader = MessageReader(server.max_message, self.head.encoding)
            self._messages = reader
        held = reader.held
        failure = None
        messages = []
        try:
            messages = reader.feed(payload)
        except RpcError as error:
            failure = error
        server.held += reader.held - held
        if failure is not None:
            self.remote_closed = end
            self._refuse(failure.code, failure.text)
            return
        if isinstance(self._method, Unary):
            self.consumed(size)
            if messages and self.task is None:
                self._start(self._unary(self._method, messages[0]))
        else:
            # Message bytes and prefixes are credited when the messages are consumed; padding is credited now.
            queued = sum(len(message) for message in messages)
            server.held += queued
            self.consumed(size - len(payload))
            if self._inbox is None:
                self._inbox = deque()
            self._inbox.extend(messages)
            self._wake()
        if server.held > _MAX_HELD:
            raise StreamFailed(self.id, ErrorCode.ENHANCE_YOUR_CALM, "too much unread request data")
        if end:
            self.on_end()

    def on_end(self) -> None:
        """Handle the client's half-close. A truncated or missing request message fails the call."""
        self.remote_closed = True
        if self._messages is not None and self._messages.held:
            self._refuse(Code.INTERNAL, "unexpected EOF")
        elif self.task is None:
            self._refuse(Code.INTERNAL, "the request has no message")
        self._wake()

    def start_stream(self) -> None:
        assert isinstance(self._method, Streaming)
        self._start(self._stream(self._method))

    @override
    def on_reset(self, code: int) -> None:
        self.release()
        if self.task is not None:
            self.task.cancel()

    def expire(self) -> None:
        """Fail the call with DEADLINE_EXCEEDED and cancel its handler."""
        self.expired = True
        self._refuse(Code.DEADLINE_EXCEEDED, "context deadline exceeded")

    def _refuse(self, code: Code, text: str) -> None:
        task = self.task
        if self.pending_size:  # the client is not reading, so trailers cannot be sent
            self.connection.reset(self.id, ErrorCode.CANCEL)
        else:
            self.end(code, text)
        if task is not None:
            task.cancel()

    def release(self) -> None:
        """Free the stream's unread messages and subtract them from the server's buffer total."""
        held = self._messages.held if self._messages is not None else 0
        if self._inbox:
            held += sum(map(len, self._inbox))
            self._inbox.clear()
        self._messages = None
        self.connection.server.held -= held

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)
            self._waiter = None

    # ---- running

    def _start(self, work: Any) -> None:
        connection = self.connection
        self.task = connection.loop.create_task(work)
        connection.server.tasks.add(self.task)
        self.task.add_done_callback(connection.server.tasks.discard)

    async def _unary(self, method: Unary, request: bytes) -> None:
        try:
            reply = await method.run(request, self)
        except Exception as error:
            self._failed(error)
        else:
            self.reply(reply)

    async def _stream(self, method: Streaming) -> None:
        try:
            await method.run(self)
        except Exception as error:
            self._failed(error)
        else:
            self.end()

    def _failed(self, error: Exception) -> None:
        if isinstance(error, RpcError):
            self.end(error.code, error.text)
        elif isinstance(error, self.connection.server.refusal):
            self.end(Code[error.code], error.text)  # type: ignore[attr-defined]
        else:
            log.error("the call %s failed", self.head.path, exc_info=error)
            self.end(Code.UNKNOWN, error_text(error))
