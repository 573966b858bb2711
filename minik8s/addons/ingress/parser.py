"""Splits a byte stream into HTTP/1 messages. It accepts what nginx accepts, unless the framing is ambiguous. No I/O.

httptools cannot do this: it knows a fixed list of methods, and refuses a URL that is not ASCII. Leniency is safe here
because the proxy writes every head and chunk anew, so the next hop never sees the odd form.
"""

import re
from collections.abc import Callable
from functools import lru_cache
from typing import NamedTuple

from minik8s.addons.ingress.heads import KINDS, BadHead, Head, Kind

#: What ``Parser.body_length`` may be instead of a number of bytes.
CHUNKED = -1
UNTIL_CLOSE = -2
_REQUEST_LINE = re.compile(rb"([A-Z_-]+) +([^\x00-\x20\x7f]+) +HTTP/1\.(\d) *")
_STATUS_LINE = re.compile(rb"HTTP/([1-9]\.\d) +([1-9]\d\d)(?:[ .](.*))?")
_CHUNK_SIZE = rb"0?([0-9a-fA-F]{1,15})[ \t]*(?:;[^\r\n\0]*)?"
_TRAILER = re.compile(rb"[^\s:]+:[^\r]*\r\n")
_BLANK_LINE = re.compile(rb"\n\r?\n")
_NUL = 0
_SPACE = ord(" ")
_PASS = Kind.PASS
_LINE_ENDS = b"\r\n"


class Syntax(NamedTuple):
    """What differs between requests and responses."""

    #: The limit in bytes on a head, on the line before a chunk, and on the trailers.
    max_head: int
    #: Whether CRLF and LF may alternate. A proxy before us might not take a lone LF for the end of a line.
    mixes_line_ends: bool
    #: Matches a message's first four bytes, so that another protocol is refused without waiting for a whole head.
    beginning: re.Pattern[bytes]
    #: Matches what stands between the data of two chunks: the end of a line, and a line with the size.
    chunk_boundary: re.Pattern[bytes]


REQUESTS = Syntax(1 << 16, False, re.compile(rb"[A-Z_-].*"), re.compile(rb"(\r\n)?%b\r\n" % _CHUNK_SIZE))
RESPONSES = Syntax(1 << 17, True, re.compile(rb"H|HT|HTT|HTTP"), re.compile(rb"(\r?\n)?%b\r?\n" % _CHUNK_SIZE))


class Parser:
    """Parses the messages of one connection. ``on_head`` finds ``start_line`` and ``head``, and sets ``body_length``.

    Each ``_read`` method is a state. It takes the input and a position, and returns the position after what it has
    consumed, which is the same one if it needs more input.
    """

    def __init__(
        self, syntax: Syntax, on_head: Callable[[], None], on_body: Callable[[bytes], None], on_end: Callable[[], None]
    ) -> None:
        self._syntax = syntax
        self._on_head = on_head
        self._on_body = on_body
        self._on_end = on_end
        self.start_line = b""
        self.head = Head()
        self.body_length = 0
        #: The beginning of a head or line that is not complete yet.
        self.pending = b""
        self._remaining = 0  # of the body, the chunk, or the limit on trailers
        self._follows_chunk = False
        self._state: Callable[[Parser, bytes, int], int] | None = None  # None between messages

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
        if data[start] in _LINE_ENDS:  # some peers send one after a body
            return len(data) - len(data[start:].lstrip(_LINE_ENDS))
        searched = max(len(self.pending) - 2, 0) if self.pending else start
        blank_line = _BLANK_LINE.search(data, searched)
        if blank_line is None:
            if not self._syntax.beginning.fullmatch(data, start, start + 4):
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

        head = Head()
        for line in lines[1:-1]:
            name, _, value = line.partition(b":")
            if KINDS[name] is _PASS and value and value[0] == _SPACE:
                head.lines.append(line)
            else:
                value = value.strip(b" \t")
                repeats_length = value == head.length and KINDS[name] is Kind.LENGTH
                if not (repeats_length and self._syntax is RESPONSES):
                    head.add(name, value)
        self.start_line = lines[0]
        self.head = head
        self.body_length = 0
        self._on_head()

        if self.body_length > 0:
            self._remaining = self.body_length
            self._state = Parser._read_data
            return self._read_data(data, end) if end < len(data) else end
        if self.body_length == 0:
            self._on_end()
        else:
            self._remaining = 0
            self._follows_chunk = False
            self._state = Parser._read_chunks if self.body_length == CHUNKED else Parser._read_until_close
        return end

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
        match = self._syntax.chunk_boundary.match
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
                raise BadHead("malformed chunk")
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


def request_line(line: bytes) -> tuple[bytes, bytes, bool]:
    """Return the method, the URL, and whether the version is HTTP/1.1. Raises BadHead."""
    match = _REQUEST_LINE.fullmatch(line)
    if match is None:
        raise BadHead("malformed HTTP request")
    method, url, minor_version = match.groups()
    return method, url, minor_version != b"0"


@lru_cache(16)
def status_line(line: bytes) -> tuple[int, bytes, bool]:
    """Return the status, the line to send on, and whether the version is HTTP/1.1. Raises BadHead."""
    match = _STATUS_LINE.fullmatch(line)
    if match is None:
        raise BadHead("malformed status line")
    version, status, reason = match.groups(b"")
    return int(status), b"HTTP/1.1 %b %b" % (status, reason), version == b"1.1"


def _too_long() -> BadHead:
    return BadHead("the head is too long", 431)
