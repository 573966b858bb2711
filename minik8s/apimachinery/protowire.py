"""Decode the protobuf wire format without a schema.

Malformed input raises ValueError, IndexError or EOFError.
"""

from collections.abc import Iterator
from typing import Any


def wire(data: bytes) -> Iterator[tuple[int, int, Any]]:
    """Yield (field number, wire type, value) for each field. The value is an int for varints and bytes otherwise."""
    position = 0
    while position < len(data):
        tag, position = varint(data, position)
        wire_type = tag & 7
        if wire_type == 0:
            value: Any
            value, position = varint(data, position)
        else:
            if wire_type == 2:
                size, position = varint(data, position)
            elif wire_type in (1, 5):
                size = 8 if wire_type == 1 else 4
            else:
                raise ValueError(f"illegal wireType {wire_type}")
            end = position + size
            if end > len(data):
                raise EOFError("unexpected EOF")
            value = data[position:end]
            position = end
        yield tag >> 3, wire_type, value


def packed(data: bytes) -> Iterator[int]:
    position = 0
    while position < len(data):
        number, position = varint(data, position)
        yield number


def varint(data: bytes, position: int) -> tuple[int, int]:
    """Decode the varint at ``position``. Return its value and the position after it."""
    number = 0
    shift = 0
    while True:
        byte = data[position]
        position += 1
        number |= (byte & 0x7F) << shift
        if byte < 0x80:
            return number, position
        shift += 7
        if shift > 63:
            raise ValueError("integer overflow")
