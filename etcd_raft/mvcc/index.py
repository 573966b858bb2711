"""The key index: an ordered map from each key to its latest change.

LMDB limits keys to 511 bytes; etcd does not. Keys of ``_SPLIT`` bytes or more share one LMDB entry per
``_SPLIT``-byte prefix, whose value is the sorted list of their suffixes. This preserves key order. Such keys are
rare; normally each key has its own entry.
"""

import struct
from bisect import bisect_left
from collections.abc import Iterator
from typing import NamedTuple

from minik8s.etcd_raft.mvcc.backend import Backend

_SPLIT = 500
# main and sub revision come first, so that record[:12] is the key of the change in `log`.
RECORD = struct.Struct(">QIQQqB")
_LENGTH = struct.Struct(">I")
NO_END = b"\0"


class Record(NamedTuple):
    """The index entry for a key's latest change. A deleted key keeps a tombstone until compaction."""

    mod: int
    sub: int
    create: int
    version: int
    lease: int
    tombstone: int


class KeyIndex:
    """An ordered map, stored in LMDB, from each key to the ``Record`` of its latest change.

    ``get_raw`` and ``scan`` return records still packed as bytes, because most reads need only the revision (the
    first 12 bytes) and the tombstone flag (the last byte).
    """

    def __init__(self, backend: Backend) -> None:
        self._backend = backend

    def get(self, key: bytes) -> Record | None:
        raw = self.get_raw(key)
        return Record._make(RECORD.unpack(raw)) if raw is not None else None

    def get_raw(self, key: bytes) -> bytes | None:
        backend = self._backend
        value: bytes | None = backend.txn.get(key[:_SPLIT], db=backend.index)
        if value is None or len(key) < _SPLIT:
            return value
        rest = key[_SPLIT:]
        return next((record for suffix, record in _unpack(value) if suffix == rest), None)

    def put(self, key: bytes, record: Record) -> None:
        packed = RECORD.pack(*record)
        backend = self._backend
        if len(key) >= _SPLIT:
            entries = self._entries_with_prefix(key)
            position = bisect_left(entries, (key[_SPLIT:],))
            if position < len(entries) and entries[position][0] == key[_SPLIT:]:
                entries[position] = (key[_SPLIT:], packed)
            else:
                entries.insert(position, (key[_SPLIT:], packed))
            packed = _pack(entries)
        backend.txn.put(key[:_SPLIT], packed, db=backend.index)
        backend.dirty += len(key) + len(packed) + 64

    def delete(self, key: bytes) -> None:
        backend = self._backend
        if len(key) >= _SPLIT:
            entries = [entry for entry in self._entries_with_prefix(key) if entry[0] != key[_SPLIT:]]
            if entries:
                backend.txn.put(key[:_SPLIT], _pack(entries), db=backend.index)
                return
        backend.txn.delete(key[:_SPLIT], db=backend.index)

    def scan(self, key: bytes, end: bytes) -> Iterator[tuple[bytes, bytes]]:
        r"""Yield the keys and packed records in ``[key, end)``, including tombstones. An ``end`` of ``b""`` means one
        key, ``b"\0"`` no limit.

        The index must not change during iteration.
        """
        if not end:
            raw = self.get_raw(key)
            if raw is not None:
                yield key, raw
            return
        backend = self._backend
        with backend.txn.cursor(db=backend.index) as cursor:
            if not cursor.set_range(key[:_SPLIT]):
                return
            open_ended = end == NO_END
            for stored_key, value in cursor.iternext(keys=True, values=True):
                if not open_ended and stored_key >= end:
                    return
                if len(stored_key) < _SPLIT:
                    yield stored_key, value
                    continue
                for suffix, record in _unpack(value):
                    full_key = stored_key + suffix
                    if full_key >= key and (open_ended or full_key < end):
                        yield full_key, record

    def _entries_with_prefix(self, key: bytes) -> list[tuple[bytes, bytes]]:
        backend = self._backend
        value = backend.txn.get(key[:_SPLIT], db=backend.index)
        return _unpack(value) if value is not None else []


def _pack(entries: list[tuple[bytes, bytes]]) -> bytes:
    return b"".join(_LENGTH.pack(len(suffix)) + suffix + record for suffix, record in entries)


def _unpack(value: bytes) -> list[tuple[bytes, bytes]]:
    entries: list[tuple[bytes, bytes]] = []
    position = 0
    while position < len(value):
        (length,) = _LENGTH.unpack_from(value, position)
        start = position + _LENGTH.size
        entries.append((value[start : start + length], value[start + length : start + length + RECORD.size]))
        position = start + length + RECORD.size
    return entries
