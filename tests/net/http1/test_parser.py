"""Framing, with nginx's syntax and with Go's."""

import asyncio

import pytest

from minik8s.net.http1.parser import CHUNKED, GO, NGINX_REQUESTS, BadHead, Parser, Syntax
from minik8s.net.http1.reading import read_body, read_head

POST = b"POST / HTTP/1.1\r\nHost: shop.example\r\n"
CHUNKS = b"Transfer-Encoding: chunked\r\n\r\n"


class ChunkedRequests:
    """Collects the bodies of chunked requests that arrive in pieces of ``size`` bytes."""

    def __init__(self, data: bytes, size: int, syntax: Syntax = NGINX_REQUESTS) -> None:
        self.body = bytearray()
        self._parser = Parser(syntax, lambda _: CHUNKED, self.body.extend, lambda: self.body.extend(b"."))
        for start in range(0, len(data), size):
            piece = data[start : start + size]
            position = 0
            while position < len(piece):
                position = self._parser.feed(piece, position)


def test_a_message_may_be_split_anywhere() -> None:
    data = (POST + CHUNKS + b"1 ;a=b\r\nh\r\n001\r\ni\r\n0\r\nSum: 1\r\n\r\n" + b"\r\n") * 2
    for size in range(1, len(data) + 1):
        assert ChunkedRequests(data, size).body == b"hi.hi.", size


def test_ambiguous_and_endless_chunks_are_refused() -> None:
    ambiguous = (
        b"2\nhi\r\n",
        b"2;a\nb\r\n",
        b"2;a\rb\r\n",
        b"2\r\nhi\n0\r\n",
        b"1\r\nhi\r\n",
        b"0\r\n\n",
        b"0\r\n" + POST,
    )
    sizes = (b"0x2\r\n", b"-2\r\n", b"1_0\r\n", b" 2\r\n", b"\r\n", b"1" * 17 + b"\r\n")
    endless = (b"2;" + b"x" * 70_000, b"0\r\n" + b"X: %b\r\n" % (b"x" * 7000) * 10)
    for body in (*ambiguous, *sizes, *endless):
        with pytest.raises(BadHead):
            ChunkedRequests(POST + CHUNKS + body, 10_000)


def stream(data: bytes) -> asyncio.StreamReader:
    reader = asyncio.StreamReader(GO.max_head)
    reader.feed_data(data)
    reader.feed_eof()
    return reader


async def chunked_body(reader: asyncio.StreamReader) -> bytes:
    return b"".join([piece async for piece in read_body(reader, True, None)])


async def test_a_stream_is_not_read_beyond_its_message() -> None:
    reader = stream(b"HTTP/1.1 200 OK\nA: b\r\n\n2;x=y\r\n\r\n\r\n1 \r\ni\r\n0\r\nSum: 1\r\n\r\nhinext\n")
    assert await read_head(reader) == b"HTTP/1.1 200 OK\r\nA: b\r\n\r\n"
    assert await chunked_body(reader) == b"\r\ni"
    assert [piece async for piece in read_body(reader, False, 2)] == [b"hi"]
    assert [piece async for piece in read_body(reader, False, None)] == [b"next\n"]


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b"2\nhi\r\n0\r\n\r\n", "bare LF"),
        (b"1\r\nhi\r\n0\r\n\r\n", "malformed chunked encoding"),
        (b"2\r\nhi\n0\r\n\r\n", "malformed chunked encoding"),
        (b"0x2\r\nhi\r\n0\r\n\r\n", "invalid byte in chunk length"),
        (b"2 ;a\r\nhi\r\n0\r\n\r\n", "invalid byte in chunk length"),
        (b"0\r\n" + b"X: %b\r\n" % (b"x" * 7000) * 10, "too long"),
    ],
    ids=range(6),
)
async def test_bad_chunks_get_the_error_of_go(body: bytes, message: str) -> None:
    with pytest.raises(BadHead, match=message):
        await chunked_body(stream(body))


async def test_a_body_that_is_cut_off_anywhere_is_an_error() -> None:
    whole = b"2\r\nhi\r\n0\r\n\r\n"
    for size in range(len(whole)):
        with pytest.raises(asyncio.IncompleteReadError):
            await chunked_body(stream(whole[:size]))


@pytest.mark.parametrize("head", [b"\r\n" + POST, POST + b"A: b\rC: d\r\n", POST + b"A: b\r\n" * 12_000], ids=range(3))
async def test_go_refuses_a_blank_line_first_a_lone_cr_and_an_endless_head(head: bytes) -> None:
    with pytest.raises(BadHead):
        await read_head(stream(head + b"\r\n"))
