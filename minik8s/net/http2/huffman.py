"""Decodes HPACK's Huffman code (RFC 7541, appendix B) with zlib, since a loop in Python would cost more than the rest
of parsing a request.

Deflate (RFC 1951) builds the same canonical code from the same lengths, but allows only 15 bits. Those cover printable
ASCII except the backslash, and leave one code free, fifteen ones, which becomes deflate's end of block. HPACK pads with
ones, so two more bytes of them end the block. A string with any longer code is left to the ``hpack`` package.
"""

import zlib

from hpack.huffman_constants import REQUEST_CODES_LENGTH
from hpack.huffman_table import decode_huffman

_MAX_BITS = 15
_LENGTHS = bytes(length if length <= _MAX_BITS else 0 for length in REQUEST_CODES_LENGTH[:256])
#: HPACK fills a byte from its highest bit, deflate from its lowest.
_REVERSED = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))
_END = b"\xff\xff"


def _block_header() -> bytes:
    """Return the header of a final deflate block with HPACK's code (RFC 1951, 3.2.7). It ends on a byte's boundary."""

    def number(value: int, bits: int) -> str:
        return f"{value:0{bits}b}"[::-1]

    # The lengths 0 to 15 are themselves written in a code: of four bits each, and without the three for repeats.
    length_code = number(0, 3) * 3 + number(4, 3) * 16
    lengths = [*_LENGTHS, _MAX_BITS, 0]  # the bytes, the end of block, and one unused distance
    bits = "1" + number(2, 2) + number(0, 5) + number(0, 5) + number(15, 4) + length_code
    bits += "".join(f"{length:04b}" for length in lengths)
    empty_block = "0" + number(1, 2) + number(0, 7)
    bits = empty_block * 3 + bits  # only to fill the last byte
    return int(bits[::-1], 2).to_bytes(len(bits) // 8, "little")


#: Copying a decompressor that has read the header is faster than building its tables again.
_PRIMED = zlib.decompressobj(-zlib.MAX_WBITS)
_PRIMED.decompress(_block_header())


def decode(data: bytes) -> bytes:
    """Decode a string. Raises ``HPACKError`` if it is invalid."""
    text = _PRIMED.copy().decompress(data.translate(_REVERSED) + _END)
    padding = 8 * len(data) - sum(text.translate(_LENGTHS))
    return text if 0 <= padding < 8 else decode_huffman(data)
