"""A SPDY/3.1 connection: the client opens streams, each end writes and half-closes them.

The kubelet is the server of kubectl, and the client of a container runtime's streaming server.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable

from minik8s.kubelet.spdy import frames

_CHUNK = 32 * 1024
_MAX_STREAMS = 1000
_MAX_WAITING = 1 << 20


class Stream:
    """One stream; the client opened it, and ``headers`` say what it is for."""

    def __init__(self, connection: "SpdyConnection", number: int, headers: frames.Headers) -> None:
        self._connection, self.number, self.headers = connection, number, headers
        self._received: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._waiting = 0  # bytes that nobody has read yet
        self._room = asyncio.Event()
        self._room.set()
        self._ended = False

    def feed(self, data: bytes, *, fin: bool) -> None:
        if data:
            self._received.put_nowait(data)
            self._waiting += len(data)
            if self._waiting > _MAX_WAITING:
                self._room.clear()
        if fin:
            self._received.put_nowait(None)

    async def read(self) -> AsyncIterator[bytes]:
        """Until the client half-closes it or is gone."""
        while (data := await self._received.get()) is not None:
            self._waiting -= len(data)
            if self._waiting <= _MAX_WAITING:
                self._room.set()
            yield data

    async def room(self) -> None:
        """Until its reader has caught up, or there is none any more."""
        await self._room.wait()

    def leave(self) -> None:
        self._room.set()

    async def write(self, data: bytes) -> None:
        for start in range(0, len(data), _CHUNK):
            await self._connection.send(self._connection.encoder.data(self.number, data[start : start + _CHUNK]))

    async def end(self) -> None:
        """Half-close our side."""
        if not self._ended:
            self._ended = True
            await self._connection.send(self._connection.encoder.data(self.number, b"", fin=True))


class SpdyConnection:
    """``source`` gives the client's bytes, ``write`` sends ours: a socket, or the messages of a WebSocket."""

    def __init__(self, source: AsyncIterator[bytes], write: Callable[[bytes], Awaitable[None]]) -> None:
        self._source, self._write = source, write
        self.encoder = frames.Encoder()
        self._decoder = frames.Decoder()
        self._streams: dict[int, Stream] = {}
        self._opened: asyncio.Queue[Stream | None] = asyncio.Queue()
        self._next = 1  # a client's streams have odd numbers

    async def open(self, headers: frames.Headers) -> Stream:
        """As the client."""
        stream = self._streams[self._next] = Stream(self, self._next, headers)
        self._next += 2
        await self.send(self.encoder.syn_stream(stream.number, headers))
        return stream

    async def send(self, data: bytes) -> None:
        await self._write(data)

    async def opened(self) -> AsyncIterator[Stream]:
        """Each stream as the client opens it, until it is gone."""
        while (stream := await self._opened.get()) is not None:
            yield stream

    async def run(self) -> None:
        """Read until the client is gone or says something that is not SPDY."""
        try:
            async for data in self._source:
                for frame in self._decoder.feed(data):
                    if isinstance(frame, frames.Data):
                        stream = self._streams.get(frame.stream)
                        if stream is not None:
                            stream.feed(frame.data, fin=frame.fin)
                            await stream.room()  # as upstream: who reads no input holds up its client, not our memory
                    elif not await self._control(frame):
                        return
        except (OSError, frames.SpdyError):
            return
        finally:
            for stream in self._streams.values():
                stream.feed(b"", fin=True)
            self._opened.put_nowait(None)

    async def _control(self, frame: frames.Control) -> bool:
        """Whether the connection goes on."""
        if frame.type == frames.SYN_STREAM:
            if len(self._streams) >= _MAX_STREAMS:
                await self.send(self.encoder.reset(frame.stream, 3))
                return True
            stream = self._streams[frame.stream] = Stream(self, frame.stream, frame.headers)
            await self.send(self.encoder.syn_reply(frame.stream))
            if frame.fin:
                stream.feed(b"", fin=True)
            self._opened.put_nowait(stream)
        elif frame.type == frames.PING:
            await self.send(self.encoder.ping(frame.stream))
        elif frame.type == frames.RST_STREAM:
            stream_ = self._streams.pop(frame.stream, None)
            if stream_ is not None:
                stream_.feed(b"", fin=True)
        elif frame.type == frames.GOAWAY:
            return False
        return True

    def forget(self, stream: Stream) -> None:
        self._streams.pop(stream.number, None)
        stream.leave()
