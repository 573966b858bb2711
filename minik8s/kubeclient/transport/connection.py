"""One HTTP/1.1 connection, and what the clients of HTTP/1.1 and HTTP/2 share."""

import asyncio
import select
import ssl
from typing import Any, Protocol, override

import httptools

from minik8s.kubeclient.transport.wire import ConnectionBroken, Exchange, Request, ResponseReader, TransportError
from minik8s.net import keepalive, socketerror

#: A connection used this recently is reused without polling it for a hang-up.
FRESH_SECONDS = 0.05
#: Buffered bytes of a stream at which reading pauses and resumes.
HIGH_WATER = 1 << 20
_LOW_WATER = 1 << 18
#: A connection is not reused after a stream of this size: its TLS buffers, at both ends, never shrink.
_LARGE_STREAM = 1 << 16


class AsyncExchange(Exchange):
    """A response in progress, with the future on which its reader waits."""

    __slots__ = ("error", "size", "streaming", "waiter")

    def __init__(self, *, streaming: bool) -> None:
        super().__init__()
        self.streaming = streaming
        self.size = 0
        self.error: TransportError | None = None
        self.waiter: asyncio.Future[None] | None = None

    def wake(self) -> None:
        if self.waiter is not None and not self.waiter.done():
            self.waiter.set_result(None)

    def fail(self, error: TransportError) -> None:
        if not self.complete and self.error is None:
            self.error = error
            self.wake()

    async def wait(self) -> None:
        """Wait until the response completes or fails or, when streaming, until more data arrives."""
        self.waiter = asyncio.get_running_loop().create_future()
        try:
            await self.waiter
        finally:
            self.waiter = None


class Channel(Protocol):
    """What carries one request: an HTTP/1.1 connection, or a stream of :mod:`.http2`."""

    last_activity: float

    def send(self, request: Request, *, streaming: bool) -> AsyncExchange: ...

    def on_consumed(self, exchange: AsyncExchange, chunk: bytes) -> None: ...

    def abort(self, error: TransportError) -> None: ...


class Pool(Protocol):
    """The owner of a connection, which gets it back after a response and forgets it when it closes."""

    def clock(self) -> float: ...

    def release(self, connection: Http1Connection) -> None: ...

    def forget(self, connection: Http1Connection) -> None: ...


class Http1Connection(ResponseReader, asyncio.Protocol):
    """An asyncio HTTP connection that carries one request at a time."""

    def __init__(self, pool: Pool) -> None:
        super().__init__()
        self._pool = pool
        self._transport: Any = None
        self._paused = False
        self._received = 0  # the bytes of the current response
        self.closed = False
        self.last_activity = 0.0
        self.context: ssl.SSLContext | None = None  # with which it was opened

    # --- the transport ------------------------------------------------------------------------------------------

    @override
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport
        keepalive.guard_requests(transport.get_extra_info("socket"))

    @override
    def data_received(self, data: bytes) -> None:
        self.last_activity = self._pool.clock()
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserError as error:
            self.abort(ConnectionBroken.malformed(error))

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self.closed = True
        self._pool.forget(self)
        exchange = self._exchange
        if exchange is None:
            return
        if exc is not None:
            exchange.fail(ConnectionBroken(socketerror.reason(exc)))
        elif not self._finish_at_eof():
            exchange.fail(ConnectionBroken.closed_by_server())

    # --- the parser ---------------------------------------------------------------------------------------------

    @override
    def on_headers_complete(self) -> None:
        super().on_headers_complete()
        if self._exchange is not None and self._exchange.streaming:
            self._exchange.wake()

    @override
    def on_body(self, body: bytes) -> None:
        exchange = self._exchange
        if exchange is None:
            return
        exchange.chunks.append(body)
        self._received += len(body)
        if exchange.streaming:
            exchange.size += len(body)
            if exchange.size > HIGH_WATER and not self._paused:
                self._transport.pause_reading()
                self._paused = True
            exchange.wake()

    @override
    def _finish(self) -> None:
        exchange = self._exchange
        self._exchange = None
        assert exchange is not None
        exchange.complete = True
        exchange.wake()
        stays_open = self._parser.should_keep_alive() and not self._until_close and not self.closed
        was_large_stream = exchange.streaming and self._received > _LARGE_STREAM
        if stays_open and not was_large_stream:
            self._pool.release(self)
        else:
            self.close()

    # --- the caller ---------------------------------------------------------------------------------------------

    def hung_up(self) -> bool:
        """Return whether the server has closed the connection. Polls the socket, since a busy event loop may not have
        noticed yet.
        """
        if self.closed or self._transport.is_closing():
            return True
        if (sock := self._transport.get_extra_info("socket")) is None:  # a simulated connection
            return False
        if sock.fileno() < 0:
            return True
        poller = select.poll()
        poller.register(sock.fileno(), getattr(select, "POLLRDHUP", select.POLLHUP))
        return bool(poller.poll(0))

    def send(self, request: Request, *, streaming: bool) -> AsyncExchange:
        exchange = AsyncExchange(streaming=streaming)
        self._exchange = exchange
        self._until_close = False
        self._received = 0
        self.last_activity = self._pool.clock()
        self._transport.write(request.head + request.body)
        return exchange

    def on_consumed(self, exchange: AsyncExchange, chunk: bytes) -> None:
        """Account for a chunk that the reader consumed, and resume reading below the low-water mark."""
        exchange.size -= len(chunk)
        if self._paused and exchange.size < _LOW_WATER:
            self._paused = False
            if not self.closed:
                self._transport.resume_reading()

    def abort(self, error: TransportError) -> None:
        exchange = self._exchange
        self._exchange = None
        if exchange is not None:
            exchange.fail(error)
        self.closed = True
        self._transport.abort()

    def close(self) -> None:
        self.closed = True
        self._transport.close()
