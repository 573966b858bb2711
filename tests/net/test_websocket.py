import asyncio
import itertools
import struct

import pytest

from minik8s.net.websocket import WebSocket, WebSocketError, handshake


class _Writer:
    def __init__(self) -> None:
        self.sent = b""

    def write(self, data: bytes) -> None:
        self.sent += data

    def is_closing(self) -> bool:
        return False

    async def drain(self) -> None:
        return


def frame(kind: int, data: bytes, *, final: bool = True, mask: bytes | None = b"\x01\x02\x03\x04") -> bytes:
    length = len(data)
    head = bytes([(0x80 if final else 0) | kind])
    flag = 0x80 if mask else 0
    if length < 126:
        head += bytes([flag | length])
    elif length < 1 << 16:
        head += bytes([flag | 126]) + struct.pack(">H", length)
    else:
        head += bytes([flag | 127]) + struct.pack(">Q", length)
    if not mask:
        return head + data
    return head + mask + bytes(b ^ mask[i % 4] for i, b in enumerate(data))


async def received(*frames: bytes) -> tuple[list[bytes], bytes]:
    reader, writer = asyncio.StreamReader(), _Writer()
    reader.feed_data(b"".join(frames))
    reader.feed_eof()
    socket = WebSocket(reader, writer)  # type: ignore[arg-type]
    return [message async for message in socket.messages()], writer.sent


def test_handshake_matches_the_example_in_rfc_6455() -> None:
    head = handshake("dGhlIHNhbXBsZSBub25jZQ==", "chat")
    assert b"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n" in head
    assert b"Sec-WebSocket-Protocol: chat\r\n" in head


@pytest.mark.parametrize("size", [0, 1, 125, 126, 511, 512, 513, 65535, 65536, 200_000])
async def test_messages_of_every_length_arrive(size: int) -> None:
    data = bytes(i % 251 for i in range(size))
    assert (await received(frame(2, data)))[0] == [data]


async def test_fragments_are_joined_and_pings_answered_between_them() -> None:
    messages, sent = await received(frame(2, b"a", final=False), frame(9, b"p"), frame(0, b"b"))
    assert messages == [b"ab"]
    assert sent == b"\x8a\x01p"


async def test_close_frame_is_echoed_and_ends_the_messages() -> None:
    messages, sent = await received(frame(8, b"\x03\xe8"), frame(2, b"late"))
    assert messages == []
    assert sent == b"\x88\x02\x03\xe8"


@pytest.mark.parametrize(
    "frames",
    [
        pytest.param(frame(2, b"x", mask=None), id="unmasked"),
        pytest.param(frame(0x42, b"x"), id="reserved bit"),
        pytest.param(frame(3, b"x"), id="unknown opcode"),
        pytest.param(frame(0, b"x"), id="continuation of nothing"),
        pytest.param(frame(2, b"a", final=False) + frame(2, b"b"), id="message within a message"),
        pytest.param(frame(1, b"\xff"), id="text that is not UTF-8"),
        pytest.param(b"\x82\xfe\x00\x01" + bytes(5), id="short length in 16 bits"),
        pytest.param(b"\x82\xff" + struct.pack(">Q", 126) + bytes(130), id="short length in 64 bits"),
        pytest.param(b"\x82\xff" + struct.pack(">Q", 1 << 40), id="too long"),
    ],
)
async def test_invalid_frames_are_protocol_errors(frames: bytes) -> None:
    with pytest.raises(WebSocketError):
        await received(frames)


async def test_the_limit_applies_to_the_sum_of_fragments() -> None:
    reader = asyncio.StreamReader()
    reader.feed_data(frame(2, bytes(200), final=False) + frame(0, bytes(200)))
    with pytest.raises(WebSocketError, match="too long"):
        await anext(WebSocket(reader, _Writer(), 300).messages())  # type: ignore[arg-type]


async def test_frames_may_arrive_a_byte_at_a_time() -> None:
    long = bytes(range(256)) * 3
    frames = [frame(2, long), frame(1, b"text"), frame(2, b"", final=False), frame(0, b"end"), frame(2, b"last")]
    remaining = iter(b"".join(frames))

    class Reader:
        async def read(self, _size: int) -> bytes:
            return bytes(itertools.islice(remaining, 1))

    socket = WebSocket(Reader(), _Writer())  # type: ignore[arg-type]
    assert [message async for message in socket.messages()] == [long, b"text", b"end", b"last"]


@pytest.mark.parametrize(("size", "head"), [(0, 2), (125, 2), (126, 4), (65535, 4), (65536, 10)])
async def test_sent_frames_use_the_shortest_length_encoding(size: int, head: int) -> None:
    writer = _Writer()
    await WebSocket(asyncio.StreamReader(), writer).send(b"x" * size)  # type: ignore[arg-type]
    assert len(writer.sent) == size + head
    assert writer.sent == frame(2, b"x" * size, mask=None)
