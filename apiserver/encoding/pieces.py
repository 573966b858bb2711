"""A response body that is joined piece by piece, so that a large list shares its objects' cached bytes until it is
sent.
"""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate

#: Small enough that a joined piece is still in the CPU cache when it is encrypted.
PIECE_BYTES = 256 * 1024
#: About as much of a response as one time slice can encrypt.
BYTES_PER_TURN = 2 << 20


class Pieces:
    """A lazily joined body: ``start``, then the parts with ``separator`` between them, then ``end``."""

    __slots__ = ("_end", "_length", "_parts", "_separator", "_start")

    def __init__(self, start: bytes, separator: bytes, parts: Sequence[bytes], end: bytes) -> None:
        self._start = start
        self._separator = separator
        self._parts = parts
        self._end = end
        between = len(separator) * max(len(parts) - 1, 0)
        self._length = len(start) + sum(map(len, parts)) + between + len(end)

    def __len__(self) -> int:
        return self._length

    def __bytes__(self) -> bytes:
        return b"".join((self._start, self._separator.join(self._parts), self._end))

    def __iter__(self) -> Iterator[bytes]:
        """Yield the body in pieces of about ``PIECE_BYTES``."""
        if self._length <= PIECE_BYTES:
            yield bytes(self)
            return
        yield self._start
        prefix = b""
        for batch in batches(self._parts, PIECE_BYTES):
            yield prefix + self._separator.join(batch)
            prefix = self._separator
        yield self._end


def batches(parts: Sequence[bytes], size: int) -> Iterator[Sequence[bytes]]:
    """Split the parts into runs of up to ``size`` bytes. A larger part is a run of its own."""
    offsets = list(accumulate(map(len, parts), initial=0))
    first = 0
    while first < len(parts):
        stop = max(bisect_right(offsets, offsets[first] + size) - 1, first + 1)
        yield parts[first:stop]
        first = stop


def whole(body: bytes | Pieces) -> bytes:
    return body if isinstance(body, bytes) else bytes(body)
