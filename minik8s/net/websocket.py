"""The server side of WebSocket (RFC 6455) on an upgraded connection.

wsproto does the framing, except for whole binary messages. It is imported on first use, so that a process that serves
no WebSocket does not load it.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING

from minik8s.net import websocketframes
from minik8s.net.httprequest import encode_response_head

if TYPE_CHECKING:
    from wsproto.frame_protocol import Frame

TEXT = 0x1
BINARY = 0x2
_CLOSE = 0x8
_PING = 0x9
_MAX_MESSAGE = 32 << 20
_CHUNK = 1 << 18
_NORMAL_CLOSURE = 1000


class WebSocketError(Exception):
    """The client violated the protocol; the connection must be closed."""


def handshake(key: str, protocol: str) -> bytes:
    """Return the 101 response that accepts an upgrade with this ``Sec-WebSocket-Key`` and subprotocol."""
    from wsproto.utilities import generate_accept_token  # noqa: PLC0415

    accept = generate_accept_token(key.encode()).decode()
    headers = {"Upgrade": "websocket", "Connection": "Upgrade", "Sec-WebSocket-Accept": accept}
    if protocol:
        headers["Sec-WebSocket-Protocol"] = protocol
    return encode_response_head(101, headers.items())


class WebSocket:
    """A WebSocket connection after its handshake. ``most`` limits the size of a client's message, in bytes."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, most: int = _MAX_MESSAGE) -> None:
        from wsproto.frame_protocol import FrameProtocol  # noqa: PLC0415

        self._reader = reader
        self._writer = writer
        self._max_message = most
        self._frames = FrameProtocol(client=False, extensions=[])
        self._buffer = bytearray()
        #: The start of a message whose last frame is still to come.
        self._fragments: bytearray | None = None
        self._closed = False

    async def messages(self) -> AsyncIterator[bytes]:
        """Yield the client's text and binary messages until it closes or disconnects. Answers pings."""
        buffer = self._buffer
        while True:
            header = websocketframes.read_header(buffer)
            if header is not None and header.length > self._max_message:
                raise WebSocketError("message too long")
            if header is None or len(buffer) < header.size + header.length:
                if not await self._read_more():
                    return
            elif header.is_binary_message and self._fragments is None:
                yield websocketframes.pop_payload(buffer, header)
            else:
                frame = self._pop_frame(header.size + header.length)
                if frame.opcode == _CLOSE:
                    await self.close()
                    return
                if (message := await self._receive(frame)) is not None:
                    yield message

    async def _read_more(self) -> bool:
        """Add input to the buffer. Return False if the connection has ended."""
        try:
            data = await self._reader.read(_CHUNK)
        except OSError:
            return False
        self._buffer += data
        return bool(data)

    def _pop_frame(self, size: int) -> Frame:
        """Have wsproto validate and decode the frame that is the buffer's first ``size`` bytes."""
        from wsproto.frame_protocol import ParseFailed  # noqa: PLC0415

        self._frames.receive_bytes(bytes(self._buffer[:size]))
        del self._buffer[:size]
        try:
            return next(self._frames.received_frames())
        except ParseFailed as error:
            raise WebSocketError(str(error)) from None

    async def _receive(self, frame: Frame) -> bytes | None:
        """Answer a ping, or add a fragment to its message. Return the message if it is complete."""
        assert not isinstance(frame.payload, tuple)
        payload = frame.payload.encode() if isinstance(frame.payload, str) else frame.payload
        if frame.opcode == _PING:
            with contextlib.suppress(OSError):  # the messages after it are still to be read
                await self._write(self._frames.pong(payload))
        if frame.opcode.iscontrol():
            return None
        message = self._fragments or bytearray()
        message += payload
        if len(message) > self._max_message:
            raise WebSocketError("message too long")
        self._fragments = None if frame.message_finished else message
        return bytes(message) if frame.message_finished else None

    async def send(self, data: bytes, kind: int = BINARY) -> None:
        """Send one message, waiting while the client is slow to read. A TEXT message must be UTF-8."""
        if kind == TEXT:
            await self._write(self._frames.send_data(data.decode(errors="replace")))
        else:
            await self._write(websocketframes.binary_message(data))

    async def _write(self, frame: bytes | bytearray) -> None:
        if self._closed or self._writer.is_closing():
            raise ConnectionResetError("the connection is closed")
        self._writer.write(frame)
        await self._writer.drain()

    async def close(self, code: int = _NORMAL_CLOSURE) -> None:
        """Send a close frame, unless one was sent already."""
        with contextlib.suppress(OSError):
            await self._write(self._frames.close(code))
        self._closed = True
