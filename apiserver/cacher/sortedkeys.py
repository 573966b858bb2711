"""An ordered set of keys with range reads. Upstream's watch cache uses a B-tree (``store_btree.go``)."""

from bisect import bisect_left
from operator import itemgetter

#: A chunk is split beyond this size, which bounds what one insertion moves.
_MAX_CHUNK = 1024
_last = itemgetter(-1)


class SortedKeys:
    """A sorted set of strings, held as a list of sorted chunks. In a range ``[start, stop)``, an empty ``stop`` means
    no limit.
    """

    __slots__ = ("_chunks",)

    def __init__(self) -> None:
        self._chunks: list[list[str]] = []

    def __bool__(self) -> bool:
        return bool(self._chunks)

    def add(self, key: str) -> None:
        """Insert a key, unless it is present."""
        chunks = self._chunks
        if not chunks:
            chunks.append([key])
            return
        number = len(chunks) - 1
        chunk = chunks[number]
        if key > chunk[-1]:
            chunk.append(key)
        else:
            number, offset = self._find(key)
            chunk = chunks[number]
            if chunk[offset] == key:
                return
            chunk.insert(offset, key)
        if len(chunk) > _MAX_CHUNK:
            chunks[number : number + 1] = chunk[: _MAX_CHUNK // 2], chunk[_MAX_CHUNK // 2 :]

    def discard(self, key: str) -> None:
        """Remove a key, if it is present."""
        chunks = self._chunks
        number, offset = self._find(key)
        if number < len(chunks) and chunks[number][offset] == key:
            del chunks[number][offset]
            if not chunks[number]:
                del chunks[number]

    def take(self, start: str, stop: str, limit: int) -> list[str]:
        """Return the first ``limit`` keys of a range, in order."""
        chunks = self._chunks
        number, offset = self._find(start)
        keys: list[str] = []
        while number < len(chunks) and len(keys) < limit:
            chunk = chunks[number]
            end = bisect_left(chunk, stop) if stop and chunk[-1] >= stop else len(chunk)
            keys += chunk[offset : min(end, offset + limit - len(keys))]
            if end < len(chunk):
                break
            number += 1
            offset = 0
        return keys

    def count(self, start: str, stop: str) -> int:
        """Return the number of keys in a range."""
        first, first_offset = self._find(start)
        last, last_offset = self._find(stop) if stop else (len(self._chunks), 0)
        if (last, last_offset) < (first, first_offset):
            return 0
        return sum(map(len, self._chunks[first:last])) - first_offset + last_offset

    def _find(self, key: str) -> tuple[int, int]:
        """Return the chunk number and offset of the first key that is not below ``key``."""
        number = bisect_left(self._chunks, key, key=_last)
        return number, bisect_left(self._chunks[number], key) if number < len(self._chunks) else 0


def scope_range(scope: str) -> tuple[str, str]:
    """Return the key range of a scope: empty for all objects, ``namespace/``, or one object's key."""
    if scope.endswith("/"):
        return scope, scope[:-1] + "0"  # "0" follows "/"
    return scope, scope and scope + "\0"
