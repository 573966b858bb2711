"""State hashes for comparing members: equal histories give equal hashes."""

import asyncio
import zlib

from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.mvcc.store import HEADER_SIZE, Store

_SLICE = 5_000


async def hash_keys(store: Store, revision: int) -> int:
    """Hash all changes up to ``revision`` that are still visible after the last compaction.

    Changes that compaction has yet to free are skipped, so its progress does not affect the hash.
    """
    compacted = store.compacted
    checksum = zlib.crc32(compacted.to_bytes(8, "big", signed=True))
    compacted_changes: dict[bytes, tuple[int, bool, bytes]] = {}
    start = 0
    last = 0
    while start <= revision:
        # Work in slices and hold no cursor across an await: another task may commit, which invalidates cursors.
        seen = 0
        stop = revision + 1
        for change_revision, change in store.changes(start, revision + 1):
            if seen >= _SLICE and change_revision > last:
                stop = change_revision
                break
            seen += 1
            last = change_revision
            if change_revision < compacted:
                compacted_changes[change.key] = (change_revision, change.deleted, change.kv)
                continue
            if change_revision == compacted:
                compacted_changes.pop(change.key, None)
            checksum = zlib.crc32(b"\1" if change.deleted else b"\0", zlib.crc32(change.kv, checksum))
        start = stop
        await asyncio.sleep(0)
        if store.compacted != compacted:
            return await hash_keys(store, store.check_revision(revision))
    for key in sorted(compacted_changes):
        change_revision, deleted, kv = compacted_changes[key]
        if not deleted:
            checksum = zlib.crc32(kv, checksum)
    return checksum


def hash_all(backend: Backend) -> int:
    """Hash this member's whole backend, including tombstones that are not yet freed."""
    checksum = 0
    for database in (backend.log, backend.index, backend.lease):
        with backend.txn.cursor(db=database) as cursor:
            for key, data in cursor.iternext(keys=True, values=True):
                value = data[HEADER_SIZE:] if database is backend.log else data
                checksum = zlib.crc32(value, zlib.crc32(key, checksum))
    return checksum
