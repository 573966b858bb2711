"""The MVCC key space: each write creates a revision, and any uncompacted revision can be read.

All changes inside ``with store.writing() as write`` share one main revision and get consecutive sub revisions. The
caller validates first, so a write never fails halfway.

The LMDB database ``log`` holds every change under its 12-byte revision, with a link to the key's previous change.
``index`` maps each key to the ``Record`` of its latest change: main revision (``mod``), sub revision, create revision,
version, lease and tombstone flag. The first 12 bytes of a packed record are thus a key of ``log``.
"""

import struct
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from minik8s.etcd_raft.mvcc import errors
from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.mvcc.index import RECORD, KeyIndex, Record
from minik8s.etcd_raft.proto.kv_pb2 import KeyValue

_HEADER = struct.Struct(">BQI")  # tombstone, main and sub revision of the key's previous change
_REVISION = struct.Struct(">QI")
HEADER_SIZE = _HEADER.size
_TOMBSTONE = RECORD.size - 1  # the offset of the tombstone flag in an index record
_NO_CHANGE = bytes(12)
# The changes that one step looks at. Requests wait while it runs.
_COMPACT_STEP = 100
# What a dropped change adds to the next commit: its share of the rewritten pages, which are scattered.
_DROP_BYTES = 1024
_KUBERNETES_LEASES = b"/registry/leases/"
_PAGED_LISTS = 64


@dataclass(slots=True)
class Change:
    """A put or deletion of one key in one revision, from which a watch event is built.

    ``kv`` is the encoded ``KeyValue`` after the change. ``previous`` is the 12-byte revision of the key's previous
    change, which ``Store.kv_at`` resolves to the previous value.
    """

    key: bytes
    deleted: bool
    kv: bytes
    previous: bytes


@dataclass(slots=True)
class RangeResult:
    """The result of a range read: encoded ``KeyValue`` messages up to the limit, and the total count."""

    kvs: list[bytes]
    count: int


class Store:
    """The multi-version key store.

    ``revision`` is the current revision. ``compacted`` is that of the last compaction, or -1 if there was none.
    """

    def __init__(self, backend: Backend) -> None:
        self.backend = backend
        self.index = KeyIndex(backend)
        self.is_half_written = False  # the index is ahead of `revision`: inside a write that has changed something
        self.load()

    def load(self) -> None:
        """Load the revision counters from the backend, at start and after the file was replaced."""
        self.revision = self.backend.get_number(b"revision") or 1
        self._remaining_counts: dict[tuple[bytes, int], tuple[bytes, int]] = {}  # see `_read_page`
        # -1: never compacted. Compacting at 0 is allowed once, as in etcd.
        self.compacted = self._number_or(b"compacted", -1)
        self.compact_done = self._number_or(b"compact-done", -1)

    def _number_or(self, name: bytes, default: int) -> int:
        return self.backend.get_number(name) if self.backend.get_meta(name) is not None else default

    def save(self) -> None:
        """Write the current revision into the backend transaction, before a commit."""
        self.backend.put_number(b"revision", self.revision)

    # ---- reading

    def check_revision(self, revision: int) -> int:
        """Return the revision to read at (0 or less: the current one). Raises if it is compacted or in the future."""
        if revision <= 0:
            return self.revision
        if revision > self.revision:
            raise errors.FUTURE_REVISION
        if revision < self.compacted:
            raise errors.COMPACTED
        return revision

    def range(self, key: bytes, end: bytes, revision: int = 0, limit: int = 0, count_only: bool = False) -> RangeResult:
        """Read the keys in ``[key, end)`` at ``revision``, in order."""
        read_revision = self.check_revision(revision)
        if end and limit > 0 and not count_only and not self.is_half_written:
            return self._read_page(key, end, read_revision, limit)
        if revision <= 0 or (read_revision == self.revision and not self.is_half_written):
            return self._range_newest(key, end, limit, count_only)
        result = RangeResult([], 0)
        for _, record in self.index.scan(key, end):
            kv = self._as_of(record, read_revision)
            if kv is not None:
                result.count += 1
                if not count_only and (limit <= 0 or len(result.kvs) < limit):
                    result.kvs.append(kv)
        return result

    def _read_page(self, key: bytes, end: bytes, revision: int, limit: int) -> RangeResult:
        """Read the first ``limit`` keys of a range. Only the first page of a list counts all keys.

        Each page records how many keys lie from its last one to ``end``, which never changes for one revision. The
        caller reads one key more than it returns, so the next page meets that key and derives its count.
        """
        counted_from, remaining = self._remaining_counts.pop((end, revision), (b"", 0))
        if counted_from < key:
            counted_from = b""
        kvs: list[bytes] = []
        count = 0
        total = -1
        last_key = b""
        after_revision = _REVISION.pack(revision + 1, 0)
        for name, record in self.index.scan(key, end):
            is_absent = record[_TOMBSTONE] if record < after_revision else self._as_of(record, revision) is None
            if is_absent:
                continue
            if name == counted_from:
                total = count + remaining
            if count < limit:
                kv = self._as_of(record, revision)
                assert kv is not None, "the key existed at this revision"
                kvs.append(kv)
                last_key = name
            elif total >= 0:
                break
            count += 1
        total = max(total, count)
        if total > limit:
            self._remaining_counts[end, revision] = last_key, total - limit + 1
            if len(self._remaining_counts) > _PAGED_LISTS:
                del self._remaining_counts[next(iter(self._remaining_counts))]
        return RangeResult(kvs, total)

    def _range_newest(self, key: bytes, end: bytes, limit: int, count_only: bool) -> RangeResult:
        get = self.backend.txn.get
        log = self.backend.log
        kvs: list[bytes] = []
        count = 0
        max_kvs = limit if limit > 0 else 1 << 62
        if count_only:
            max_kvs = 0
        for _, record in self.index.scan(key, end):
            if record[_TOMBSTONE]:
                continue
            if count < max_kvs:
                kvs.append(get(record[:12], db=log)[HEADER_SIZE:])
            count += 1
        return RangeResult(kvs, count)

    def _as_of(self, record: bytes, revision: int) -> bytes | None:
        """Return a key's encoded ``KeyValue`` as of ``revision``, or None if the key did not exist then.

        ``record`` is the key's packed index entry. The search starts at that latest change and walks back through
        the earlier ones.
        """
        revision_key = record[:12]
        get = self.backend.txn.get
        log = self.backend.log
        while revision_key != _NO_CHANGE:
            raw = get(revision_key, db=log)
            if raw is None:
                return None  # a deletion that has been compacted
            if int.from_bytes(revision_key[:8], "big") <= revision:
                return None if raw[0] else raw[HEADER_SIZE:]
            revision_key = raw[1:HEADER_SIZE]
        return None

    def kv_at(self, revision_key: bytes) -> bytes | None:
        """Return the encoded ``KeyValue`` written by one change, or None if the change is missing or a deletion.

        ``revision_key`` is the change's packed main and sub revision, which is its key in the LMDB database ``log``.
        """
        if revision_key == _NO_CHANGE:
            return None
        raw = self.backend.txn.get(revision_key, db=self.backend.log)
        return raw[HEADER_SIZE:] if raw is not None and not raw[0] else None

    def newest(self, key: bytes) -> bytes | None:
        """Return a key's current encoded ``KeyValue``, or None."""
        raw = self.index.get_raw(key)
        return self.kv_at(raw[:12]) if raw is not None else None

    def changes(self, start: int, stop: int) -> Iterator[tuple[int, Change]]:
        """Yield (revision, change) for the revisions in ``[start, stop)``, in order."""
        txn = self.backend.txn
        with txn.cursor(db=self.backend.log) as cursor:
            if not cursor.set_range(_REVISION.pack(max(start, 0), 0)):
                return
            for revision_key, raw in cursor.iternext(keys=True, values=True):
                revision = int.from_bytes(revision_key[:8], "big")
                if revision >= stop:
                    return
                kv = raw[HEADER_SIZE:]
                yield revision, Change(_key_of(kv), bool(raw[0]), kv, raw[1:HEADER_SIZE])

    # ---- writing

    def writing(self) -> WriteTxn:
        return WriteTxn(self)

    def append_change(self, change: Change, record: Record) -> None:
        """Add a change to the history at the revision in ``record``, and make ``record`` the key's index entry.

        The caller advances the store's ``revision``.
        """
        revision_key = _REVISION.pack(record.mod, record.sub)
        flag = b"\1" if change.deleted else b"\0"
        self.backend.txn.put(revision_key, flag + change.previous + change.kv, db=self.backend.log, append=True)
        self.index.put(change.key, record)

    @staticmethod
    def revision_key_of(record: Record | None) -> bytes:
        """Return a record's main and sub revision in 12 bytes: that change's key in the LMDB database ``log``.

        For None, return twelve zero bytes, which mean "no change".
        """
        return _REVISION.pack(record.mod, record.sub) if record is not None else _NO_CHANGE

    # ---- compaction

    def check_compact(self, revision: int) -> None:
        if revision <= self.compacted:
            raise errors.COMPACTED
        if revision > self.revision:
            raise errors.FUTURE_REVISION

    def compact(self, revision: int) -> None:
        """Make the history before ``revision`` unreadable. ``compact_step`` then frees the space."""
        self.check_compact(revision)
        if self.compacting:  # restart the running compaction: what it kept may now be obsolete
            self.backend.txn.delete(b"compact-at", db=self.backend.meta)
        self.compacted = revision
        self.backend.put_number(b"compacted", revision)

    @property
    def compacting(self) -> bool:
        return self.compact_done < self.compacted

    def compact_step(self) -> bool:
        """Free one batch of compacted history and return whether more remains. Safe to repeat after a crash.

        A change is dropped if a later one up to the compacted revision supersedes it. Deletions are dropped too,
        except at the compacted revision itself, which a watch from there must still see.
        """
        backend = self.backend
        limit = self.compacted
        resume = self.backend.get_meta(b"compact-at")
        start = resume if resume is not None else _REVISION.pack(max(0, self.compact_done), 0)
        batch: list[tuple[bytes, bytes]] = []
        with backend.txn.cursor(db=backend.log) as cursor:
            if cursor.set_range(start):
                for revision_key, raw in cursor.iternext(keys=True, values=True):
                    if len(batch) >= _COMPACT_STEP or int.from_bytes(revision_key[:8], "big") > limit:
                        break
                    batch.append((revision_key, raw))
        for revision_key, raw in batch:
            self._drop_superseded(revision_key, raw, limit)
        if len(batch) >= _COMPACT_STEP:
            self.backend.put_meta(b"compact-at", batch[-1][0] + b"\0")
            return True
        backend.txn.delete(b"compact-at", db=backend.meta)
        self.compact_done = limit
        self.backend.put_number(b"compact-done", limit)
        return False

    def _drop_superseded(self, revision_key: bytes, raw: bytes, limit: int) -> None:
        txn = self.backend.txn
        backend = self.backend
        previous = raw[1:HEADER_SIZE]
        if previous != _NO_CHANGE:
            txn.delete(previous, db=backend.log)
            backend.dirty += _DROP_BYTES
        if raw[0] and int.from_bytes(revision_key[:8], "big") < limit:
            txn.delete(revision_key, db=backend.log)
            key = _key_of(raw[HEADER_SIZE:])
            newest = self.index.get_raw(key)
            if newest is not None and newest[:12] == revision_key:
                self.index.delete(key)
            backend.dirty += _DROP_BYTES


class WriteTxn:
    """A write transaction. Use as a context manager: on exit the store's revision advances if anything changed."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self.main = store.revision + 1
        self.changes: list[Change] = []

    def __enter__(self) -> WriteTxn:
        return self

    def __exit__(self, kind: Any, value: Any, trace: Any) -> None:
        if self.changes:
            self._store.revision = self.main
            self._store.is_half_written = False

    @property
    def revision(self) -> int:
        """The revision that reads inside this write see."""
        return self.main if self.changes else self.main - 1

    def put(self, key: bytes, value: bytes, lease: int) -> Record | None:
        """Write a key. Return its previous record, or None if it did not exist."""
        store = self._store
        previous = store.index.get(key)
        live = previous if previous is not None and not previous.tombstone else None
        create = self.main if live is None else live.create
        version = 1 if live is None else live.version + 1
        kv = KeyValue(
            key=key, create_revision=create, mod_revision=self.main, version=version, value=value, lease=lease
        ).SerializeToString()
        dirty_before = store.backend.dirty
        self._append(key, False, kv, previous, Record(self.main, len(self.changes), create, version, lease, 0))
        if live is not None and key.startswith(_KUBERNETES_LEASES):
            store.backend.renewed += store.backend.dirty - dirty_before
        return live

    def delete(self, key: bytes) -> None:
        """Write a tombstone for a key, which must exist."""
        previous = self._store.index.get(key)
        assert previous is not None, f"{key!r} was never there"
        assert not previous.tombstone, f"{key!r} is deleted already"
        kv = KeyValue(key=key, mod_revision=self.main).SerializeToString()
        self._append(key, True, kv, previous, Record(self.main, len(self.changes), 0, 0, 0, 1))

    def _append(self, key: bytes, deleted: bool, kv: bytes, previous: Record | None, record: Record) -> None:
        store = self._store
        change = Change(key, deleted, kv, store.revision_key_of(previous))
        store.append_change(change, record)
        store.backend.dirty += len(kv) + 64
        store.is_half_written = True
        self.changes.append(change)


def _key_of(kv: bytes) -> bytes:
    """Return the key of an encoded ``KeyValue``, its first field, without parsing and copying the value."""
    length = 0
    position = 1
    shift = 0
    while True:
        byte = kv[position]
        length |= (byte & 0x7F) << shift
        position += 1
        shift += 7
        if byte < 0x80:
            return kv[position : position + length]
