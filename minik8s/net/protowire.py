"""The protobuf wire format without a schema. Upstream: ``protowire``.

Malformed input raises ValueError, IndexError or EOFError.
"""

from collections.abc import Iterator
from typing import Any

#: Wire types, which are the low three bits of a field's tag.
_VARINT = 0
_LENGTH_DELIMITED = 2
_BEGIN_WITH_VARINT = (_LENGTH_DELIMITED, _VARINT)
_FIXED_SIZES = {1: 8, 5: 4}


def wire(data: bytes) -> Iterator[tuple[int, int, Any]]:
    """Yield (field number, wire type, value) for each field. The value is an int for varints and bytes otherwise."""
    position = 0
    length = len(data)
    value: Any
    while position < length:
        # Most tags, numbers and sizes are one byte, and reading those in place halves the time.
        tag = data[position]
        position += 1
        if tag >= 0x80:
            tag, position = varint(data, position - 1)
        wire_type = tag & 7
        if wire_type in _BEGIN_WITH_VARINT:
            value = data[position]
            position += 1
            if value >= 0x80:
                value, position = varint(data, position - 1)
        elif wire_type in _FIXED_SIZES:
            value = _FIXED_SIZES[wire_type]
        else:
            raise ValueError(f"illegal wireType {wire_type}")
        if wire_type != _VARINT:
            end = position + value
            if end > length:
                raise EOFError("unexpected EOF")
            value = data[position:end]
            position = end
        yield tag >> 3, wire_type, value


def packed(data: bytes) -> Iterator[int]:
    """Yield the varints of a packed repeated field."""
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


def encode_varint(number: int) -> bytes:
    """Encode an integer as a varint. A negative number becomes its 64-bit two's complement."""
    if 0 <= number < 0x80:
        return bytes((number,))
    if 0 < number < 0x4000:
        return bytes((number & 0x7F | 0x80, number >> 7))
    if 0 < number < 0x200000:
        return bytes((number & 0x7F | 0x80, number >> 7 & 0x7F | 0x80, number >> 14))
    number &= 0xFFFFFFFFFFFFFFFF
    out = bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    out.append(number)
    return bytes(out)
