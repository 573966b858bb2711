"""HTTP/2 clients for the tests, over real TLS: ``Peer`` is the h2 library, and ``RawPeer`` sends any bytes."""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from typing import Any

import hpack
from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from hyperframe.frame import Frame, GoAwayFrame, HeadersFrame, PingFrame

from minik8s.net.http2 import frames
from tests.apiserver.harness import Pki

DEADLINE = 120


def request_fields(method: str, path: str, *headers: tuple[str, str]) -> list[tuple[str, str]]:
    return [(":method", method), (":scheme", "https"), (":authority", "test"), (":path", path), *headers]


def client_context(pki: Pki) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=str(pki.ca))
    context.set_alpn_protocols(["http/1.1", "h2"])
    return context


@dataclass
class Answer:
    """What has arrived on one stream. A stream that is not ``reading`` never reopens its window."""

    id: int
    reading: bool
    headers: dict[str, str] = field(default_factory=dict)
    body: bytearray = field(default_factory=bytearray)
    data_frames: int = 0
    continued: bool = False
    ended: bool = False
    reset: int | None = None


class Peer:
    """A client that fails at any breach of the protocol or of its windows."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self.writer = writer
        self.h2 = H2Connection(H2Configuration(header_encoding="latin-1", normalize_outbound_headers=False))
        self.answers: dict[int, Answer] = {}
        self.pongs = 0
        self.h2.initiate_connection()
        self.h2.increment_flow_control_window(1 << 30)

    def open(self, method: str, path: str, *headers: tuple[str, str], end: bool = True, reading: bool = True) -> Answer:
        answer = Answer(self.h2.get_next_available_stream_id(), reading)
        self.answers[answer.id] = answer
        self.h2.send_headers(answer.id, request_fields(method, path, *headers), end_stream=end)
        self.flush()
        return answer

    async def call(self, method: str, path: str, *headers: tuple[str, str], body: bytes = b"") -> Answer:
        answer = self.open(method, path, *headers, end=not body)
        while body:
            await self.until(lambda: self.h2.local_flow_control_window(answer.id))
            size = min(self.h2.local_flow_control_window(answer.id), self.h2.max_outbound_frame_size)
            self.h2.send_data(answer.id, body[:size], end_stream=size >= len(body))
            body = body[size:]
        await self.until(lambda: answer.ended or answer.reset is not None)
        return answer

    def resume(self, answer: Answer) -> None:
        answer.reading = True
        self.h2.increment_flow_control_window(1 << 24, answer.id)

    async def round_trip(self) -> None:
        """Wait until the server has read all that was sent."""
        expected = self.pongs + 1
        self.h2.ping(bytes(8))
        await self.until(lambda: self.pongs == expected)

    def flush(self) -> None:
        self.writer.write(self.h2.data_to_send())

    async def until(self, condition: Callable[[], Any]) -> None:
        self.flush()
        while not condition():
            data = await asyncio.wait_for(self.reader.read(1 << 20), DEADLINE)
            assert data, "the server closed the connection"
            for event in self.h2.receive_data(data):
                self._record(event)
            self.flush()

    def _record(self, event: Any) -> None:
        answer = self.answers.get(getattr(event, "stream_id", 0))
        match event:
            case events.PingAckReceived():
                self.pongs += 1
            case events.InformationalResponseReceived():
                answer.continued = True
            case events.ResponseReceived():
                answer.headers = dict(event.headers)
            case events.DataReceived():
                answer.body += event.data
                answer.data_frames += 1
                if answer.reading:
                    self.h2.acknowledge_received_data(event.flow_controlled_length, answer.id)
            case events.StreamEnded():
                answer.ended = True
            case events.StreamReset():
                answer.reset = event.error_code


class RawPeer:
    """A client that may break the rules, and that goes on after GOAWAY, which h2 does not."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self.writer = writer
        self.encoder = hpack.Encoder()
        writer.write(frames.PREFACE + frames.settings({}))

    def request(self, id: int, fields: list[tuple[str, str]], end: bool = True) -> None:
        self.writer.write(frames.header_frames(id, self.encoder.encode(fields), end, frames.DEFAULT_FRAME))

    async def next(self, *kinds: type[Frame]) -> Any:
        """Return the next frame of one of these types, or None if the connection ends first."""
        with contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
            async with asyncio.timeout(DEADLINE):
                while True:
                    frame, length = Frame.parse_frame_header(memoryview(await self.reader.readexactly(9)))
                    frame.parse_body(memoryview(await self.reader.readexactly(length)))
                    if isinstance(frame, kinds):
                        return frame
        return None

    async def expect(self, kind: type[Frame]) -> Any:
        """Return the next frame of a type, before which neither a response, a ping nor GOAWAY may come."""
        frame = await self.next(kind, HeadersFrame, GoAwayFrame, PingFrame)
        assert isinstance(frame, kind)
        return frame


@contextlib.asynccontextmanager
async def connected(port: int, context: ssl.SSLContext, kind: Any = Peer) -> AsyncIterator[Any]:
    reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
    try:
        assert writer.get_extra_info("ssl_object").selected_alpn_protocol() == "h2"
        yield kind(reader, writer)
    finally:
        writer.transport.abort()
