"""The storage backend: one LMDB environment with one write transaction that is always open.

All reads and writes use that transaction, so readers see applied changes before they are on disk. ``commit`` makes
them durable together with the applied index, and opens the next transaction; LMDB never overwrites pages of the last
durable state. Between commits the write-ahead log provides durability: after a crash it is replayed from the
committed applied index.

Only the task that applies entries may use the backend. Snapshot copies read the last commit and may run in a thread.
"""

import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, BinaryIO

import lmdb

from minik8s.etcd_raft import bulkio, environment
from minik8s.etcd_raft.buckets import DISK
from minik8s.util.histogram import Histogram
from minik8s.util.host import system

# LMDB's named databases. `meta` holds individual values by name.
_DATABASES = (b"log", b"index", b"lease", b"meta")


class Backend:
    """The LMDB database file at ``path``, with one write transaction that is always open.

    ``quota`` is the space quota in bytes. The memory map is at least twice as large, which costs only address space.
    """

    def __init__(self, path: Path, quota: int) -> None:
        self.path = path
        self.quota = quota
        self.commit_times = Histogram(DISK)
        path.parent.mkdir(parents=True, exist_ok=True)
        # A transaction copies pages before it frees old ones: the map needs room beyond the quota.
        self._map_size = max(quota * 2, 1 << 30)
        self._open()

    def _open(self) -> None:
        durable = environment.current().durable  # false only in a simulation
        # LMDB's write lock must be released by the thread that took it. A simulation needs no lock, as it runs one
        # thing at a time, and cannot use one, as its threads take turns.
        self.env = lmdb.open(
            str(self.path), map_size=self._map_size, subdir=False, max_dbs=len(_DATABASES), metasync=durable,
            sync=durable, readahead=True, meminit=False, lock=durable, max_readers=16,
        )  # fmt: skip
        self._page_size = int(self.env.stat()["psize"])  # the system's: 16 KiB on Apple silicon
        self._begin()
        self.log, self.index, self.lease, self.meta = (self.env.open_db(name, txn=self.txn) for name in _DATABASES)

    def _begin(self) -> None:
        self.dirty = 0  # bytes written since the last commit, roughly
        self.renewed = 0  # those of them that only renew a Kubernetes Lease
        self._size = int(self.env.info()["last_pgno"] + 1) * self._page_size  # cached: read on every write
        self.txn: Any = self.env.begin(write=True)

    def commit(self) -> None:
        """Commit the open transaction and begin a new one. A disk error raises ``lmdb.Error`` and stops the member."""
        started = time.monotonic()
        self.txn.commit()
        self.commit_times.observe(time.monotonic() - started)
        self._begin()

    def close(self) -> None:
        """Close without committing. Uncommitted changes are still in the WAL."""
        self.txn.abort()
        self.env.close()

    # ---- metadata

    def get_meta(self, name: bytes) -> bytes | None:
        value: bytes | None = self.txn.get(name, db=self.meta)
        return value

    def put_meta(self, name: bytes, value: bytes) -> None:
        self.txn.put(name, value, db=self.meta)
        self.dirty += 64 + len(value)

    def get_number(self, name: bytes) -> int:
        value = self.get_meta(name)
        return int.from_bytes(value, "big") if value else 0

    def put_number(self, name: bytes, number: int) -> None:
        self.put_meta(name, number.to_bytes(8, "big"))

    # ---- size

    def size(self) -> int:
        """Return the allocated size of the database in bytes, as of the last commit."""
        return self._size

    def size_in_use(self) -> int:
        """Return the bytes in pages that are in use; the rest of ``size`` is free space."""
        pages = 2
        for database in (self.log, self.index, self.lease, self.meta):
            stat = self.txn.stat(database)
            pages += stat["branch_pages"] + stat["leaf_pages"] + stat["overflow_pages"]
        return pages * self._page_size

    # ---- copies

    def copy_to(self, path: Path) -> None:
        """Copy the last committed state to a new, synced file. Safe to run in a thread during writes.

        The copy is always compacting, because LMDB's plain copy waits for the write transaction, which never ends.
        """
        try:
            with bulkio.create(path) as file:
                if environment.current().durable:
                    self._copy_in_parts(file)
                else:
                    self.env.copyfd(file.fileno(), compact=True)
                file.flush()
                system.sync(file.fileno())
        except lmdb.Error as error:
            # Only the copy failed, probably for lack of space; the database is intact.
            raise OSError(f"cannot copy the state to {path}: {error}") from error

    def _copy_in_parts(self, file: BinaryIO) -> None:
        """Copy through a pipe, because LMDB would write the whole copy faster than the disk takes it."""
        read_end, write_end = os.pipe()

        def produce() -> None:
            try:
                self.env.copyfd(write_end, compact=True)
            finally:
                os.close(write_end)

        # The pipe closes first, which ends the producer if the file cannot be written.
        with ThreadPoolExecutor(1, thread_name_prefix="copy") as pool, open(read_end, "rb") as pipe:
            produced = pool.submit(produce)
            shutil.copyfileobj(pipe, file, bulkio.PART_BYTES)
            produced.result()

    def replace_with(self, path: Path) -> None:
        """Replace the database file with ``path``: a leader's snapshot or a defragmented copy."""
        self.txn.abort()
        self.env.close()
        os.replace(path, self.path)
        folder = os.open(self.path.parent, os.O_RDONLY | os.O_DIRECTORY)
        try:
            system.sync(folder)
        finally:
            os.close(folder)
        self._open()

    def defragment(self) -> None:
        """Rewrite the database to return its free pages to the file system."""
        self.commit()
        copy = self.path.with_suffix(".defrag")
        try:
            self.copy_to(copy)
        except OSError:
            copy.unlink(missing_ok=True)  # it has probably filled the disk
            raise
        self.replace_with(copy)
