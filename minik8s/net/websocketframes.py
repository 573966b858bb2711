"""Splits a WebSocket client's bytes into frames, and decodes and encodes the commonest kind: a binary message.

``kubectl port-forward`` sends each field of a SPDY frame as a message, dozens for each connection. wsproto takes
several times as long for each, and copies a large one several times. It still handles all other frames.
"""

import struct
from functools import cache
from typing import NamedTuple

#: The first byte of a binary frame that has FIN and no reserved bit.
_WHOLE_BINARY = 0x82
_MASKED = 0x80
_KEY_SIZE = 4
#: Values of the 7-bit length that announce a longer one.
_LENGTH_16 = 126
_LENGTH_64 = 127
#: Up to this size, one XOR of integers is faster than four translations.
_SHORT_PAYLOAD = 512


class Header(NamedTuple):
    """A frame's header. ``size`` is its own, with the masking key, and ``length`` is the payload's."""

    size: int
    length: int
    is_binary_message: bool


def read_header(buffer: bytearray) -> Header | None:
    """Parse the header at the start of ``buffer``. Return None if its length has not arrived yet."""
    if len(buffer) < 2:
        return None
    is_masked = buffer[1] >= _MASKED
    length = buffer[1] & ~_MASKED
    size = 2
    is_shortest_form = True
    if length >= _LENGTH_16:
        size = 4 if length == _LENGTH_16 else 10
        least = _LENGTH_16 if length == _LENGTH_16 else 1 << 16
        if len(buffer) < size:
            return None
        length = int.from_bytes(buffer[2:size])
        is_shortest_form = length >= least
    is_binary_message = buffer[0] == _WHOLE_BINARY and is_masked and is_shortest_form
    return Header(size + _KEY_SIZE * is_masked, length, is_binary_message)


def pop_payload(buffer: bytearray, header: Header) -> bytes:
    """Remove the masked frame at the start of ``buffer``, and return its payload."""
    start, length, _ = header
    key = buffer[start - _KEY_SIZE : start]
    payload = buffer[start : start + length]
    del buffer[: start + length]
    if length <= _SHORT_PAYLOAD:
        mask = (key * (length // _KEY_SIZE + 1))[:length]
        return (int.from_bytes(payload) ^ int.from_bytes(mask)).to_bytes(length)
    for index, key_byte in enumerate(key):
        payload[index::_KEY_SIZE] = payload[index::_KEY_SIZE].translate(_xor_table(key_byte))
    return bytes(payload)


@cache
def _xor_table(key_byte: int) -> bytes:
    return bytes(byte ^ key_byte for byte in range(256))


def binary_message(data: bytes) -> bytes:
    """Return a server's frame with all of ``data``."""
    length = len(data)
    if length < _LENGTH_16:
        return struct.pack(">BB", _WHOLE_BINARY, length) + data
    if length < 1 << 16:
        return struct.pack(">BBH", _WHOLE_BINARY, _LENGTH_16, length) + data
    return struct.pack(">BBQ", _WHOLE_BINARY, _LENGTH_64, length) + data
