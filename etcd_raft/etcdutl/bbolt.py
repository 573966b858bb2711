"""A sequential writer and a reader for bbolt files, the format of etcd's database and snapshots.

A file consists of pages: two meta pages, a freelist and B+trees. We write pages of 4 KiB; etcd uses the system's size.
The root tree maps each bucket name to that bucket's root page. In-place updates are not supported: our state is in
LMDB, and this format is only for exchange with etcd's tools.
Source: bbolt's page.go, node.go and db.go; little-endian.
"""

import struct
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import BinaryIO

PAGE = 4096
#: Where bbolt looks for the second meta page if the first is corrupt: 1 KiB to 16 MiB.
_PAGE_SIZES = tuple(1024 << shift for shift in range(15))
_MAGIC = 0xED0CDAED
_VERSION = 2
_HEADER = struct.Struct("<QHHI")  # id, flags, count, overflow
# magic, version, page size, flags, root page, root sequence, free list, pages, transaction
_META = struct.Struct("<IIIIQQQQQ")
_CHECKSUM = struct.Struct("<Q")
_LEAF_ITEM = struct.Struct("<IIII")  # flags, position, key size, value size
_BRANCH_ITEM = struct.Struct("<IIQ")  # position, key size, page
_BUCKET = struct.Struct("<QQ")  # root page (0: the tree's one page follows inline), sequence
_BRANCH = 0x01
_LEAF = 0x02
_METAPAGE = 0x04
_FREELIST = 0x10
_IS_BUCKET = 0x01
_MAX_ITEMS = 0xFFFF

type Item = tuple[bytes, bytes]


class FormatError(Exception):
    """The file is not a bbolt database or is corrupt."""


def is_bbolt(path: Path) -> bool:
    with path.open("rb") as file:
        head = file.read(_HEADER.size + 4)
    return len(head) == _HEADER.size + 4 and int.from_bytes(head[_HEADER.size :], "little") == _MAGIC


# ---- writing


class Writer:
    """Writes a bbolt file page by page, in little memory. Call ``bucket`` for each bucket in name order, then
    ``finish``.
    """

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        self._next_page = 3  # after the meta pages and the freelist
        self._roots: list[Item] = []
        file.write(bytes(self._next_page * PAGE))

    def bucket(self, name: bytes, items: Iterable[Item]) -> None:
        """Write a bucket. ``items`` must be sorted by key."""
        assert not self._roots or self._roots[-1][0] < name, "buckets come in order"
        self._roots.append((name, _BUCKET.pack(self._write_tree(((key, value, 0) for key, value in items)), 0)))

    def finish(self) -> None:
        """Write the root tree, the meta pages and an empty freelist."""
        root = self._write_tree((name, value, _IS_BUCKET) for name, value in self._roots)
        for number in (0, 1):
            meta = _META.pack(_MAGIC, _VERSION, PAGE, 0, root, 0, 2, self._next_page, number)
            page = _HEADER.pack(number, _METAPAGE, 0, 0) + meta + _CHECKSUM.pack(_fnv64a(meta))
            self._file.seek(number * PAGE)
            self._file.write(page.ljust(PAGE, b"\0"))
        self._file.seek(2 * PAGE)
        self._file.write(_HEADER.pack(2, _FREELIST, 0, 0).ljust(PAGE, b"\0"))
        self._file.seek(self._next_page * PAGE)

    def _write_tree(self, items: Iterable[tuple[bytes, bytes, int]]) -> int:
        """Write a B+tree bottom-up and return its root page id."""
        level: list[tuple[bytes, int]] = []
        batch: list[tuple[bytes, bytes, int]] = []
        size = _HEADER.size
        for item in items:
            cost = _LEAF_ITEM.size + len(item[0]) + len(item[1])
            if batch and (size + cost > PAGE or len(batch) == _MAX_ITEMS):
                level.append((batch[0][0], self._write_leaf(batch)))
                batch = []
                size = _HEADER.size
            batch.append(item)
            size += cost
        level.append((batch[0][0] if batch else b"", self._write_leaf(batch)))
        while len(level) > 1:
            level = self._write_branch_level(level)
        return level[0][1]

    def _write_branch_level(self, children: list[tuple[bytes, int]]) -> list[tuple[bytes, int]]:
        """Write the branch pages above ``children``. Return the first key and the page id of each."""
        level: list[tuple[bytes, int]] = []
        batch: list[tuple[bytes, int]] = []
        size = _HEADER.size
        for key, page in children:
            cost = _BRANCH_ITEM.size + len(key)
            # At least two in each, so that every level is shorter than the one below, however long the keys are.
            if len(batch) >= 2 and (size + cost > PAGE or len(batch) == _MAX_ITEMS):
                level.append((batch[0][0], self._write_branch(batch)))
                batch = []
                size = _HEADER.size
            batch.append((key, page))
            size += cost
        level.append((batch[0][0], self._write_branch(batch)))
        return level

    def _write_leaf(self, items: list[tuple[bytes, bytes, int]]) -> int:
        headers = bytearray()
        data = bytearray()
        for number, (key, value, flags) in enumerate(items):
            # Positions are relative to the item's header.
            position = (len(items) - number) * _LEAF_ITEM.size + len(data)
            headers += _LEAF_ITEM.pack(flags, position, len(key), len(value))
            data += key + value
        return self._write_page(_LEAF, len(items), headers + data)

    def _write_branch(self, items: list[tuple[bytes, int]]) -> int:
        headers = bytearray()
        data = bytearray()
        for number, (key, page) in enumerate(items):
            position = (len(items) - number) * _BRANCH_ITEM.size + len(data)
            headers += _BRANCH_ITEM.pack(position, len(key), page)
            data += key
        return self._write_page(_BRANCH, len(items), headers + data)

    def _write_page(self, kind: int, count: int, content: bytearray) -> int:
        """Write a page, with overflow pages if the content needs them, and return its id."""
        pages = -(-(_HEADER.size + len(content)) // PAGE)
        id = self._next_page
        self._next_page += pages
        self._file.write((_HEADER.pack(id, kind, count, pages - 1) + content).ljust(pages * PAGE, b"\0"))
        return id


def _fnv64a(data: bytes) -> int:
    value = 0xCBF29CE484222325
    for byte in data:
        value = ((value ^ byte) * 0x100000001B3) & 0xFFFFFFFFFFFFFFFF
    return value


# ---- reading


class Reader:
    """Reads a bbolt file. Trailing data, such as a snapshot's checksum, is ignored."""

    def __init__(self, data: memoryview) -> None:
        self._data = data
        first = self._meta(0)
        second = self._second_meta([first[1]] if first else _PAGE_SIZES)
        metas = [meta for meta in (first, second) if meta is not None]
        if not metas:
            raise FormatError("invalid database: both meta pages are corrupt")
        _, self._size, root = max(metas)
        self._buckets = {name: value for name, value, flags in self._walk(root) if flags & _IS_BUCKET}

    def _second_meta(self, page_sizes: Iterable[int]) -> tuple[int, int, int] | None:
        """Return the second meta page, which begins one page into the file, or None if it is corrupt."""
        for size in page_sizes:
            meta = self._meta(size)
            if meta is not None and meta[1] == size:
                return meta
        return None

    def _meta(self, start: int) -> tuple[int, int, int] | None:
        """Return the transaction id, page size and root page of the meta page at ``start``; None if it is corrupt."""
        offset = start + _HEADER.size
        if len(self._data) < offset + _META.size + _CHECKSUM.size:
            return None
        raw = bytes(self._data[offset : offset + _META.size])
        magic, version, size, _, root, _, _, _, transaction = _META.unpack(raw)
        (checksum,) = _CHECKSUM.unpack_from(self._data, offset + _META.size)
        if (magic, version) != (_MAGIC, _VERSION) or checksum != _fnv64a(raw):
            return None
        return transaction, size, root

    @property
    def names(self) -> list[bytes]:
        return sorted(self._buckets)

    def bucket(self, name: bytes) -> Iterator[Item]:
        """Yield a bucket's items in key order; none if the bucket does not exist."""
        value = self._buckets.get(name)
        if value is None:
            return
        is_inline = not any(value[:8])  # the root page id is 0
        if len(value) < _BUCKET.size + (_HEADER.size if is_inline else 0):
            raise FormatError(f"invalid database: the bucket {name!r} is truncated")
        root, _ = _BUCKET.unpack_from(value)
        items = self._walk(root) if root else self._items(memoryview(value)[_BUCKET.size :])
        for key, data, flags in items:
            if not flags & _IS_BUCKET:
                yield key, data

    def _walk(self, root: int) -> Iterator[tuple[bytes, bytes, int]]:
        """Yield the key, value and flags of every item in the tree under page ``root``, in key order."""
        stack = [root]
        visited = 0
        while stack:
            visited += 1
            id = stack.pop()
            offset = id * self._size
            if offset + self._size > len(self._data) or visited > len(self._data) // self._size + 1:
                raise FormatError(f"invalid database: page {id} is not in the file")
            _, kind, count, overflow = _HEADER.unpack_from(self._data, offset)
            page = self._data[offset : offset + (overflow + 1) * self._size]
            if kind & _LEAF:
                yield from self._items(page)
            elif kind & _BRANCH and _HEADER.size + count * _BRANCH_ITEM.size <= len(page):
                headers = [_BRANCH_ITEM.unpack_from(page, _HEADER.size + n * _BRANCH_ITEM.size) for n in range(count)]
                stack += [child for _, _, child in reversed(headers)]
            else:
                raise FormatError(f"invalid database: page {id} is of the unknown kind {kind}")

    @staticmethod
    def _items(page: memoryview) -> Iterator[tuple[bytes, bytes, int]]:
        _, _, count, _ = _HEADER.unpack_from(page)
        if _HEADER.size + count * _LEAF_ITEM.size > len(page):
            raise FormatError("invalid database: more items than their page has room for")
        for number in range(count):
            offset = _HEADER.size + number * _LEAF_ITEM.size
            flags, position, key_size, value_size = _LEAF_ITEM.unpack_from(page, offset)
            start = offset + position
            key_end = start + key_size
            value_end = key_end + value_size
            if value_end > len(page):
                raise FormatError("invalid database: an item reaches beyond its page")
            yield bytes(page[start:key_end]), bytes(page[key_end:value_end]), flags
