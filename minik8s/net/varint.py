"""The protobuf varint encoder. Upstream: ``protowire.AppendVarint``.

The API server and the kubelet use it too.
The decoder is in ``net.protowire``.
"""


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
