"""A SPDY/3.1 connection: the client opens streams, and each side writes to and half-closes them.

The kubelet is the server for kubectl, and the client of a container runtime's streaming server.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable

from minik8s.kubelet.spdy import frames

_CHUNK = 256 * 1024  # one whole read of a socket or pipe, in one frame and one write
_MAX_STREAMS = 1000
_REFUSED_STREAM = 3  # a status of RST_STREAM
_MAX_UNREAD_BYTES = 1 << 20


class Stream:
    """One stream of a connection, opened by the client. ``headers`` identify its purpose."""

    def __init__(self, connection: SpdyConnection, number: int, headers: frames.Headers) -> None:
        self._connection = connection
        self.number = number
        self.headers = headers
        self._received: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._unread_bytes = 0
        self._has_room = asyncio.Event()
        self._has_room.set()
        self._ended = False
        self._is_reset = False

    def feed(self, data: bytes, *, fin: bool) -> None:
        if data:
            self._received.put_nowait(data)
            self._unread_bytes += len(data)
            if self._unread_bytes > _MAX_UNREAD_BYTES:
                self._has_room.clear()
        if fin:
            self._received.put_nowait(None)

    async def read(self) -> AsyncIterator[bytes]:
        """Yield received data until the peer half-closes the stream or disconnects."""
        while (data := await self._received.get()) is not None:
            self._unread_bytes -= len(data)
            if self._unread_bytes <= _MAX_UNREAD_BYTES:
                self._has_room.set()
            yield data

    async def wait_drained(self) -> None:
        """Wait until the stream's unread data is within the buffer limit, or until :meth:`leave` has been called
        because nobody reads the stream any more.
        """
        await self._has_room.wait()

    def leave(self) -> None:
        self._has_room.set()

    def on_reset(self) -> None:
        self._is_reset = True
        self.feed(b"", fin=True)

    async def write(self, data: bytes) -> None:
        """Send data, waiting while the peer is slow to read. Raises OSError if it has reset the stream or is gone."""
        if self._is_reset:
            raise ConnectionResetError("the peer has reset the stream")
        for start in range(0, len(data), _CHUNK):
            await self._connection.send(self._connection.encoder.data(self.number, data[start : start + _CHUNK]))

    async def end(self) -> None:
        """Half-close our side."""
        if not self._ended:
            self._ended = True
            await self._connection.send(self._connection.encoder.data(self.number, b"", fin=True))


class SpdyConnection:
    """Multiplexes streams over a socket or WebSocket. ``source`` yields the peer's bytes, and ``write`` sends ours."""

    def __init__(self, source: AsyncIterator[bytes], write: Callable[[bytes], Awaitable[None]]) -> None:
        self._source = source
        self._write = write
        self.encoder = frames.Encoder()
        self._decoder = frames.Decoder()
        self._streams: dict[int, Stream] = {}
        self._opened: asyncio.Queue[Stream | None] = asyncio.Queue()
        self._next_number = 1  # a client's streams have odd numbers

    async def open(self, headers: frames.Headers) -> Stream:
        """Open a new stream. Only the client side may call this."""
        stream = Stream(self, self._next_number, headers)
        self._streams[self._next_number] = stream
        self._next_number += 2
        await self.send(self.encoder.syn_stream(stream.number, headers))
        return stream

    async def send(self, data: bytes) -> None:
        await self._write(data)

    async def opened(self) -> AsyncIterator[Stream]:
        """Yield each stream that the client opens, until it disconnects."""
        while (stream := await self._opened.get()) is not None:
            yield stream

    async def run(self) -> None:
        """Read and dispatch frames until the peer disconnects or violates the protocol."""
        try:
            async for data in self._source:
                for frame in self._decoder.feed(data):
                    if isinstance(frame, frames.Data):
                        stream = self._streams.get(frame.stream)
                        if stream is not None:
                            stream.feed(frame.data, fin=frame.fin)
                            await stream.wait_drained()  # back-pressure, as upstream: a slow reader blocks its client
                    elif not await self._control(frame):
                        return
        except OSError, frames.SpdyError:
            return
        finally:
            for stream in self._streams.values():
                stream.feed(b"", fin=True)
            self._opened.put_nowait(None)

    async def _control(self, frame: frames.Control) -> bool:
        """Handle a control frame, and return whether the connection stays open."""
        if frame.type == frames.SYN_STREAM:
            if len(self._streams) >= _MAX_STREAMS:
                await self.send(self.encoder.reset(frame.stream, _REFUSED_STREAM))
                return True
            stream = Stream(self, frame.stream, frame.headers)
            self._streams[frame.stream] = stream
            await self.send(self.encoder.syn_reply(frame.stream))
            if frame.fin:
                stream.feed(b"", fin=True)
            self._opened.put_nowait(stream)
        elif frame.type == frames.PING:
            await self.send(self.encoder.ping(frame.stream))
        elif frame.type == frames.RST_STREAM:
            reset_stream = self._streams.pop(frame.stream, None)
            if reset_stream is not None:
                reset_stream.on_reset()
        elif frame.type == frames.GOAWAY:
            return False
        return True

    def forget(self, stream: Stream) -> None:
        self._streams.pop(stream.number, None)
        stream.leave()
