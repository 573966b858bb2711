"""Splits a byte stream into HTTP/1 messages. It accepts what Go or nginx accepts, unless the framing is ambiguous.

httptools cannot do this: it knows a fixed list of methods, and refuses a URL that is not ASCII. Leniency is safe
because our proxies write every head anew, so the next hop never sees the odd form. There is no I/O here.
"""

import re
from collections.abc import Callable
from typing import NamedTuple

#: What a body's length may be instead of a number of bytes.
CHUNKED = -1
UNTIL_CLOSE = -2
_NGINX_CHUNK_SIZE = rb"0?([0-9a-fA-F]{1,15})[ \t]*(?:;[^\r\n\0]*)?"
_TRAILER = re.compile(rb"[^\s:]+:[^\r]*\r\n")
_BLANK_LINE = re.compile(rb"\n\r?\n")
_NUL = 0
_LINE_ENDS = b"\r\n"


class BadHead(ValueError):
    """An HTTP message is invalid. ``status`` and the text make up the error response."""

    def __init__(self, text: str, status: int = 400) -> None:
        super().__init__(text)
        self.status = status


class Syntax(NamedTuple):
    """What differs between servers, and between requests and responses."""

    #: The limit in bytes on a head, on the line before a chunk, and on the trailers.
    max_head: int
    #: Whether CRLF and LF may alternate. A proxy before us might not take a lone LF for the end of a line.
    mixes_line_ends: bool
    #: Matches a message's first four bytes, so that another protocol is refused without waiting for a whole head.
    beginning: Callable[[bytes, int, int], re.Match[bytes] | None]
    #: Matches what stands between the data of two chunks: the end of a line, and a line with the size.
    chunk_boundary: Callable[[bytes, int], re.Match[bytes] | None]
    #: Whether blank lines may come before a message. Some peers send one after a body.
    skips_blank_lines: bool = True


NGINX_REQUESTS = Syntax(
    max_head=1 << 16,
    mixes_line_ends=False,
    beginning=re.compile(rb"[A-Z_-].*").fullmatch,
    chunk_boundary=re.compile(rb"(\r\n)?%b\r\n" % _NGINX_CHUNK_SIZE).match,
)
NGINX_RESPONSES = Syntax(
    max_head=1 << 17,
    mixes_line_ends=True,
    beginning=re.compile(rb"H|HT|HTT|HTTP").fullmatch,
    chunk_boundary=re.compile(rb"(\r?\n)?%b\r?\n" % _NGINX_CHUNK_SIZE).match,
)
#: For both directions. A head's lines may end in LF alone, as servers written as shell scripts need; a chunk's may not.
GO = Syntax(
    max_head=1 << 16,
    mixes_line_ends=True,
    beginning=re.compile(rb"[^\r\n].*", re.DOTALL).fullmatch,
    chunk_boundary=re.compile(rb"(\r\n)?([0-9a-fA-F]{1,16})(?:;[^\r\n]*|[ \t]*)\r\n").match,
    skips_blank_lines=False,
)


class Parser:
    """Parses the messages of one connection. ``on_head`` gets a head's lines, and returns the body's length.

    Each ``_read`` method is a state. It takes the input and a position, and returns the position after what it has
    consumed, which is the same one if it needs more input.
    """

    def __init__(
        self,
        syntax: Syntax,
        on_head: Callable[[list[bytes]], int],
        on_body: Callable[[bytes], None],
        on_end: Callable[[], None],
    ) -> None:
        self._syntax = syntax
        self._on_head = on_head
        self._on_body = on_body
        self._on_end = on_end
        #: The beginning of a head or line that is not complete yet.
        self.pending = b""
        self._remaining = 0  # of the body, the chunk, or the limit on trailers
        self._follows_chunk = False
        self._state: Callable[[Parser, bytes, int], int] | None = None  # None between messages

    @property
    def wanted(self) -> int | None:
        """How many of the next bytes are the body's data: None if all are, and 0 if a line comes next.

        A caller that reads no more than that never takes what follows the message.
        """
        if self._state is Parser._read_until_close:
            return None
        return self._remaining if self._state in (Parser._read_data, Parser._read_chunks) else 0

    def begin_body(self, length: int) -> None:
        """Expect a body of this length. Call it between messages, if the head was read elsewhere."""
        if length == 0:
            self._on_end()
        elif length > 0:
            self._remaining = length
            self._state = Parser._read_data
        else:
            self._remaining = 0
            self._follows_chunk = False
            self._state = Parser._read_chunks if length == CHUNKED else Parser._read_until_close

    def feed(self, data: bytes, position: int = 0) -> int:
        """Parse from ``position`` to the end of one message or of the data, and return that place. Raises BadHead."""
        offset = 0
        if self.pending:
            offset = position - len(self.pending)
            data = self.pending + data[position:]
            position = 0
        size = len(data)
        while position < size:
            end = self._read_head(data, position) if self._state is None else self._state(self, data, position)
            if end == position:
                if size - position > self._syntax.max_head:
                    raise _too_long()
                self.pending = data[position:]
                return offset + size
            self.pending = b""
            position = end
            if self._state is None:
                break
        return offset + position

    def _read_head(self, data: bytes, start: int) -> int:
        if data[start] in _LINE_ENDS and self._syntax.skips_blank_lines:
            return len(data) - len(data[start:].lstrip(_LINE_ENDS))
        searched = max(len(self.pending) - 2, 0) if self.pending else start
        blank_line = _BLANK_LINE.search(data, searched)
        if blank_line is None:
            if not self._syntax.beginning(data, start, start + 4):
                raise BadHead("malformed HTTP message")
            return start
        end = blank_line.end()
        if end - start > self._syntax.max_head:
            raise _too_long()
        text = data[start:end]
        lines = text.splitlines()
        ends_all_in_crlf = len(text) - len(b"".join(lines)) == 2 * len(lines)
        if _NUL in text or not (ends_all_in_crlf or self._has_acceptable_line_ends(text)):
            raise BadHead("the head has a NUL, or ambiguous line ends")

        del lines[-1]
        length = self._on_head(lines)
        self.begin_body(length)
        return self._read_data(data, end) if length > 0 and end < len(data) else end

    def _has_acceptable_line_ends(self, head: bytes) -> bool:
        return b"\r" not in (head.replace(b"\r\n", b"") if self._syntax.mixes_line_ends else head)

    def _read_until_close(self, data: bytes, start: int) -> int:
        self._on_body(data[start:])
        return len(data)

    def _read_data(self, data: bytes, start: int) -> int:
        piece = data[start : start + self._remaining]
        self._remaining -= len(piece)
        self._on_body(piece)
        if not self._remaining:
            self._state = None
            self._on_end()
        return start + len(piece)

    def _read_chunks(self, data: bytes, position: int) -> int:
        """Pass on the data of all chunks that have arrived, as one piece."""
        pieces = []
        match = self._syntax.chunk_boundary
        end = position + self._remaining
        while (boundary := match(data, end)) and (boundary[1] is not None) is self._follows_chunk:
            pieces.append(data[position:end])
            self._follows_chunk = True
            position = boundary.end()
            end = position + int(boundary[2], 16)
            if end == position:  # the last chunk
                self._remaining = self._syntax.max_head
                self._state = Parser._read_trailer
                break
        else:
            pieces.append(data[position:end])
            position = min(end, len(data))
            self._remaining = end - position
            size_line = position + len(b"\r\n") if self._follows_chunk else position
            if data.find(b"\n", size_line) >= 0:
                raise _bad_chunk(data[position:], self._follows_chunk)
        if body := b"".join(pieces):
            self._on_body(body)
        return position

    def _read_trailer(self, data: bytes, start: int) -> int:
        """Discard a trailer, as nginx does, or end the message at the blank line."""
        end = data.find(b"\n", start) + 1
        if not end:
            return start
        line = data[start:end]
        if line == b"\r\n" or (line == b"\n" and self._syntax.mixes_line_ends):
            self._state = None
            self._on_end()
            return end
        self._remaining -= len(line)
        if self._remaining < 0 or not (self._syntax.mixes_line_ends or _TRAILER.fullmatch(line)):
            raise BadHead("the trailers are malformed or too long")
        return end


def _bad_chunk(text: bytes, follows_chunk: bool) -> BadHead:
    """Return Go's error for ``text``, which stands where a chunk boundary should."""
    if follows_chunk and not text.startswith(b"\r\n"):
        return BadHead("malformed chunked encoding")
    size_line = (text[2:] if follows_chunk else text).partition(b"\n")[0]
    return BadHead("invalid byte in chunk length" if size_line.endswith(b"\r") else "chunked line ends with bare LF")


def _too_long() -> BadHead:
    return BadHead("the head is too long", 431)
