"""Compresses response bodies with gzip (RFC 1952), as fast as zlib can."""

import struct
import zlib

from minik8s.apiserver.encoding.pieces import Pieces
from minik8s.util.preemption import checkpointed

#: Deflate, with no flags, no time and an unknown operating system.
_HEADER = b"\x1f\x8b\x08\0\0\0\0\0\0\xff"
_LAST_BLOCK = b"\x03\0"
#: The bytes that are compressed between two checkpoints.
_STEP = 32 * 1024
_SAMPLE = 4096
#: A sample that keeps more than this share of its size has no repetitions. Base64 of random bytes keeps 0.75.
_RANDOM_RATIO = 0.65


def gzipped(body: bytes | Pieces) -> Pieces:
    """Return the compressed body. Each piece gets deflate blocks of its own, with the strategy that suits it."""
    blocks = []
    checksum = 0
    for piece in (body,) if isinstance(body, bytes) else body:
        checksum = zlib.crc32(piece, checksum)
        compressor = zlib.compressobj(zlib.Z_BEST_SPEED, wbits=-zlib.MAX_WBITS, strategy=_strategy(piece))
        for start in checkpointed(range(0, len(piece), _STEP)):
            blocks.append(compressor.compress(piece[start : start + _STEP]))
        blocks.append(compressor.flush(zlib.Z_SYNC_FLUSH))
    return Pieces(_HEADER, b"", blocks, _LAST_BLOCK + struct.pack("<II", checksum, len(body) & 0xFFFFFFFF))


def _strategy(piece: bytes) -> int:
    """Skip the search for repetitions in data without any, such as a Helm release: it would take most of the time."""
    middle = len(piece) // 2
    compressed = zlib.compress(piece[middle : middle + _SAMPLE], zlib.Z_BEST_SPEED)
    return zlib.Z_HUFFMAN_ONLY if len(compressed) > _RANDOM_RATIO * _SAMPLE else zlib.Z_DEFAULT_STRATEGY
