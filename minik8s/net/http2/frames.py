"""Encode and decode HTTP/2 frames (RFC 9113, sections 4 and 6).

``FrameReader`` splits a byte stream into ``(type, flags, stream, payload)`` and checks only lengths. ``connection``
interprets the frames.
"""

import struct
from enum import IntEnum

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM = 0x01
ACK = 0x01
END_HEADERS = 0x04
PADDED = 0x08
HAS_PRIORITY = 0x20

HEADER_TABLE_SIZE, ENABLE_PUSH, MAX_CONCURRENT_STREAMS, INITIAL_WINDOW_SIZE, MAX_FRAME_SIZE, MAX_HEADER_LIST_SIZE = (
    range(1, 7)
)  # fmt: skip

DEFAULT_WINDOW = 65_535
MAX_WINDOW = (1 << 31) - 1
DEFAULT_FRAME = 16_384
MAX_FRAME = (1 << 24) - 1
HEAD_SIZE = 9

_HEAD = struct.Struct(">HBBBL")  # length (16 + 8 bits), type, flags, stream
_SETTING = struct.Struct(">HL")
_NUMBER = struct.Struct(">L")
_GOAWAY = struct.Struct(">LL")

type Frame = tuple[int, int, int, bytes]


class ErrorCode(IntEnum):
    """HTTP/2 error codes (RFC 9113, section 7)."""

    NO_ERROR = 0x0
    PROTOCOL_ERROR = 0x1
    INTERNAL_ERROR = 0x2
    FLOW_CONTROL_ERROR = 0x3
    SETTINGS_TIMEOUT = 0x4
    STREAM_CLOSED = 0x5
    FRAME_SIZE_ERROR = 0x6
    REFUSED_STREAM = 0x7
    CANCEL = 0x8
    COMPRESSION_ERROR = 0x9
    CONNECT_ERROR = 0xA
    ENHANCE_YOUR_CALM = 0xB
    INADEQUATE_SECURITY = 0xC
    HTTP_1_1_REQUIRED = 0xD


class ConnectionFailed(Exception):
    """An HTTP/2 connection error. The peer gets a GOAWAY with this code and message."""

    def __init__(self, code: ErrorCode, text: str) -> None:
        super().__init__(text)
        self.code = code


class StreamFailed(Exception):
    """An HTTP/2 stream error. The peer gets a RST_STREAM with this code."""

    def __init__(self, stream: int, code: ErrorCode, text: str) -> None:
        super().__init__(text)
        self.stream = stream
        self.code = code


class FrameReader:
    """Splits incoming bytes into frames, buffering at most one incomplete frame."""

    __slots__ = ("_rest", "limit")

    def __init__(self, limit: int = DEFAULT_FRAME) -> None:
        self.limit = limit
        self._rest = b""

    def feed(self, data: bytes) -> list[Frame]:
        """Consume bytes and return the complete frames. Raises ``ConnectionFailed`` as soon as a frame header exceeds
        the size limit.
        """
        if self._rest:
            data = self._rest + data
        frames: list[Frame] = []
        offset = 0
        end = len(data)
        while end - offset >= HEAD_SIZE:
            high, low, kind, flags, stream = _HEAD.unpack_from(data, offset)
            length = high << 8 | low
            if length > self.limit:
                raise ConnectionFailed(
                    ErrorCode.FRAME_SIZE_ERROR, f"a frame of {length} bytes exceeds the limit of {self.limit}"
                )
            start = offset + HEAD_SIZE
            if start + length > end:
                break
            offset = start + length
            frames.append((kind, flags, stream & MAX_WINDOW, data[start:offset]))
        self._rest = data[offset:]
        return frames


def unpadded(flags: int, payload: bytes) -> bytes:
    """Return the payload of a DATA or HEADERS frame without its padding."""
    if not flags & PADDED:
        return payload
    if not payload or payload[0] >= len(payload):
        raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "a frame with more padding than payload")
    return payload[1 : len(payload) - payload[0]]


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return _HEAD.pack(len(payload) >> 8, len(payload) & 0xFF, kind, flags, stream) + payload


def head(length: int, kind: int, flags: int, stream: int) -> bytes:
    """Encode the frame header for a payload of ``length`` bytes."""
    return _HEAD.pack(length >> 8, length & 0xFF, kind, flags, stream)


def header_frames(stream: int, block: bytes, end: bool, limit: int) -> bytes:
    """Encode a header block as HEADERS, and CONTINUATION frames if it is larger than ``limit``."""
    flags = END_STREAM if end else 0
    if len(block) <= limit:
        return frame(HEADERS, flags | END_HEADERS, stream, block)
    first, *middle, last = (block[start : start + limit] for start in range(0, len(block), limit))
    continued = b"".join(frame(CONTINUATION, 0, stream, part) for part in middle)
    return frame(HEADERS, flags, stream, first) + continued + frame(CONTINUATION, END_HEADERS, stream, last)


def settings(values: dict[int, int]) -> bytes:
    return frame(SETTINGS, 0, 0, b"".join(_SETTING.pack(name, value) for name, value in values.items()))


def parse_settings(payload: bytes) -> list[tuple[int, int]]:
    """Parse a SETTINGS payload into (identifier, value) pairs, validated per section 6.5.2."""
    if len(payload) % _SETTING.size:
        raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, "SETTINGS of an odd length")
    pairs = list(_SETTING.iter_unpack(payload))
    for name, value in pairs:
        if name == INITIAL_WINDOW_SIZE and value > MAX_WINDOW:
            raise ConnectionFailed(ErrorCode.FLOW_CONTROL_ERROR, f"an initial window of {value}")
        if name == MAX_FRAME_SIZE and not DEFAULT_FRAME <= value <= MAX_FRAME:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, f"invalid MAX_FRAME_SIZE {value}")
        if name == ENABLE_PUSH and value > 1:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, f"ENABLE_PUSH {value}")
    return pairs


def window_update(stream: int, increment: int) -> bytes:
    return frame(WINDOW_UPDATE, 0, stream, _NUMBER.pack(increment))


def rst_stream(stream: int, code: int) -> bytes:
    return frame(RST_STREAM, 0, stream, _NUMBER.pack(code))


def goaway(last: int, code: int, text: str = "") -> bytes:
    return frame(GOAWAY, 0, 0, _GOAWAY.pack(last, code) + text.encode())


def parse_number(payload: bytes, what: str) -> int:
    """Parse the 32-bit payload of a WINDOW_UPDATE or RST_STREAM frame. ``what`` names the frame type in the
    ``ConnectionFailed`` raised for a payload of another length.
    """
    if len(payload) != _NUMBER.size:
        raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, f"{what} of {len(payload)} bytes")
    number: int = _NUMBER.unpack(payload)[0]
    return number


def parse_goaway(payload: bytes) -> tuple[int, int, str]:
    """Parse a GOAWAY payload into the last stream id, the error code and the debug text."""
    if len(payload) < _GOAWAY.size:
        raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, f"GOAWAY of {len(payload)} bytes")
    last, code = _GOAWAY.unpack_from(payload)
    return last & MAX_WINDOW, code, payload[_GOAWAY.size :].decode("utf-8", "replace")
