"""Reads an HTTP/1 message from an asyncio stream, with Go's syntax.

Nothing after the message is read, so the stream can then carry another message or another protocol.
"""

import asyncio
from collections.abc import AsyncIterator

from minik8s.net.http1.parser import CHUNKED, GO, UNTIL_CLOSE, BadHead, Parser

_PIECE_BYTES = 64 * 1024


class _Message:
    """Collects what the parser finds."""

    def __init__(self) -> None:
        self.lines: list[bytes] = []
        self.pieces: list[bytes] = []
        self.is_complete = False

    def parser(self) -> Parser:
        return Parser(GO, self._on_head, self.pieces.append, self._on_end)

    def _on_head(self, lines: list[bytes]) -> int:
        self.lines = lines
        return 0  # the body is read apart

    def _on_end(self) -> None:
        self.is_complete = True


async def read_head(reader: asyncio.StreamReader) -> bytes:
    """Read a head, and return it with CRLF line ends. Raises BadHead, or IncompleteReadError at the stream's end."""
    message = _Message()
    parser = message.parser()
    try:
        while not message.is_complete:
            parser.feed(await reader.readuntil(b"\n"))
    except asyncio.IncompleteReadError as error:
        raise asyncio.IncompleteReadError(parser.pending + error.partial, None) from None
    except asyncio.LimitOverrunError:
        raise BadHead("the head is too long", 431) from None
    return b"\r\n".join(message.lines) + b"\r\n\r\n"


async def read_body(reader: asyncio.StreamReader, chunked: bool, length: int | None) -> AsyncIterator[bytes]:
    """Yield a body in pieces: all its chunks, ``length`` bytes, or else everything until the connection closes.

    Trailers are discarded. Raises IncompleteReadError if the body is truncated, and a ValueError if it is malformed.
    """
    message = _Message()
    parser = message.parser()
    unchunked = UNTIL_CLOSE if length is None else length
    parser.begin_body(CHUNKED if chunked else unchunked)
    while not message.is_complete:
        wanted = parser.wanted
        data = await (reader.readline() if wanted == 0 else reader.read(min(wanted or _PIECE_BYTES, _PIECE_BYTES)))
        if not data:
            if wanted is None:
                return
            raise asyncio.IncompleteReadError(b"", wanted)
        parser.feed(data)
        if message.pieces:
            yield message.pieces.pop()
