"""A sans-I/O codec of SPDY/3.1 frames, in the moby/spdystream dialect that kubectl uses.

Flow control is left to TCP, as in Kubernetes' own clients and servers.
"""

import struct
import zlib
from collections.abc import Iterator
from dataclasses import dataclass

# The header compression dictionary (section 2.6.10.1 of the protocol): length-prefixed names, then common values.
_WORDS = (
    "options|head|post|put|delete|trace|accept|accept-charset|accept-encoding|accept-language|"
    "accept-ranges|age|allow|authorization|cache-control|connection|content-base|content-encoding|"
    "content-language|content-length|content-location|content-md5|content-range|content-type|date|etag|"
    "expect|expires|from|host|if-match|if-modified-since|if-none-match|if-range|if-unmodified-since|"
    "last-modified|location|max-forwards|pragma|proxy-authenticate|proxy-authorization|range|referer|"
    "retry-after|server|te|trailer|transfer-encoding|upgrade|user-agent|vary|via|warning|"
    "www-authenticate|method|get|status|200 OK|version|HTTP/1.1|url|public|set-cookie|keep-alive|origin"
)
_TAIL = (
    "100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505203 Non-Au"
    "thoritative Information204 No Content301 Moved Permanently400 Bad Request401 Unauthorized403 Forbidd"
    "en404 Not Found500 Internal Server Error501 Not Implemented503 Service UnavailableJan Feb Mar Apr Ma"
    "y Jun Jul Aug Sept Oct Nov Dec 00:00:00 Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMTchunked,text/html,imag"
    "e/png,image/jpg,image/gif,application/xml,application/xhtml+xml,text/plain,text/javascript,publicpri"
    "vatemax-age=gzip,deflate,sdchcharset=utf-8charset=iso-8859-1,utf-,*,enq=0."
)
DICTIONARY = b"".join(struct.pack(">I", len(w)) + w.encode() for w in _WORDS.split("|")) + _TAIL.encode()

SYN_STREAM = 1
SYN_REPLY = 2
RST_STREAM = 3
SETTINGS = 4
PING = 6
GOAWAY = 7
HEADERS = 8
WINDOW_UPDATE = 9
FIN = 0x01
_VERSION = 0x8003  # with the bit that marks a control frame
_HEADER_SIZE = 8
_STREAM_ID_MASK = 0x7FFFFFFF
MAX_FRAME = 1 << 24
_MAX_HEADERS = 1 << 16  # decompressed; Kubernetes' headers are under a hundred bytes

type Headers = dict[str, str]


class SpdyError(Exception):
    """The peer violated the SPDY/3.1 protocol."""


@dataclass(slots=True)
class Control:
    """A control frame. ``stream`` is the stream ID, the ping ID for PING, or 0 if the frame has none."""

    type: int
    stream: int
    headers: Headers
    fin: bool = False
    status: int = 0


@dataclass(slots=True)
class Data:
    """A data frame. ``fin`` marks the last one of its stream in this direction."""

    stream: int
    data: bytes
    fin: bool


class Decoder:
    """Decodes frames. Header compression is stateful, so each connection needs its own decoder and encoder."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._inflate = zlib.decompressobj(zdict=DICTIONARY)

    def feed(self, data: bytes) -> Iterator[Control | Data]:
        """Add received bytes, and yield the frames that they complete. Raises SpdyError."""
        self._buffer += data
        offset = 0
        try:
            while len(self._buffer) >= offset + _HEADER_SIZE:
                # A control frame starts with its version and type, and a data frame with its stream ID.
                identity, flags_and_length = struct.unpack_from(">II", self._buffer, offset)
                flags = flags_and_length >> 24
                end = offset + _HEADER_SIZE + (flags_and_length & 0xFFFFFF)
                if len(self._buffer) < end:
                    return
                body = bytes(self._buffer[offset + _HEADER_SIZE : end])
                offset = end
                if identity <= _STREAM_ID_MASK:
                    yield Data(identity, body, bool(flags & FIN))
                elif identity >> 16 != _VERSION:
                    raise SpdyError(f"version {identity >> 16 & 0x7FFF} of SPDY, not 3")
                else:
                    yield self._control(identity & 0xFFFF, flags, body)
        finally:
            del self._buffer[:offset]  # once per feed, even if the consumer stops early

    def _control(self, type_: int, flags: int, body: bytes) -> Control:
        try:
            if type_ in (SYN_STREAM, SYN_REPLY, HEADERS):
                skip = 10 if type_ == SYN_STREAM else 4
                (stream,) = struct.unpack(">I", body[:4])
                return Control(type_, stream & _STREAM_ID_MASK, self._headers(body[skip:]), bool(flags & FIN))
            if type_ in (PING, GOAWAY, RST_STREAM, WINDOW_UPDATE):
                (number,) = struct.unpack(">I", body[:4])
                status = struct.unpack(">I", body[4:8])[0] if len(body) >= 8 else 0
                return Control(type_, number, {}, status=status)
        except (struct.error, zlib.error, UnicodeDecodeError) as error:
            raise SpdyError(f"broken frame of type {type_}: {error}") from None
        return Control(type_, 0, {})

    def _headers(self, block: bytes) -> Headers:
        """Decompress and parse a header block: a count, then length-prefixed names and values."""
        text = self._inflate.decompress(block, _MAX_HEADERS)
        if self._inflate.unconsumed_tail:
            raise SpdyError(f"the headers of a frame are longer than {_MAX_HEADERS} bytes")
        (count,) = struct.unpack(">I", text[:4])
        position = 4
        headers = {}
        for _ in range(count):
            pair = []
            for _ in range(2):
                (size,) = struct.unpack(">I", text[position : position + 4])
                pair.append(text[position + 4 : position + 4 + size].decode())
                position += 4 + size
            name, value = pair
            headers[name.lower()] = value
        return headers


class Encoder:
    """Encodes the frames of one connection. Send them in the order in which they were encoded."""

    def __init__(self) -> None:
        self._deflate = zlib.compressobj(zdict=DICTIONARY)

    def _block(self, headers: Headers) -> bytes:
        text = struct.pack(">I", len(headers))
        for name, value in headers.items():
            for part in (name.lower().encode(), value.encode()):
                text += struct.pack(">I", len(part)) + part
        return self._deflate.compress(text) + self._deflate.flush(zlib.Z_SYNC_FLUSH)

    @staticmethod
    def _frame(type_: int, flags: int, body: bytes) -> bytes:
        return struct.pack(">HHI", _VERSION, type_, flags << 24 | len(body)) + body

    def syn_stream(self, stream: int, headers: Headers, *, fin: bool = False) -> bytes:
        return self._frame(SYN_STREAM, FIN * fin, struct.pack(">IIH", stream, 0, 0) + self._block(headers))

    def syn_reply(self, stream: int, headers: Headers | None = None, *, fin: bool = False) -> bytes:
        return self._frame(SYN_REPLY, FIN * fin, struct.pack(">I", stream) + self._block(headers or {}))

    def data(self, stream: int, data: bytes, *, fin: bool = False) -> bytes:
        assert len(data) < MAX_FRAME, "the writer must split longer data"
        return struct.pack(">II", stream, (FIN * fin) << 24 | len(data)) + data

    def ping(self, number: int) -> bytes:
        return self._frame(PING, 0, struct.pack(">I", number))

    def reset(self, stream: int, status: int) -> bytes:
        return self._frame(RST_STREAM, 0, struct.pack(">II", stream, status))
