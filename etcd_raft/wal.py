"""The write-ahead log, which makes Raft state durable before it is acknowledged: etcd's ``wal``, in another format.

A log is a directory of segments named ``<first frame>-<first index>.wal``. Each ``append`` writes and syncs one
frame, so one sync covers all proposals of a round, and a valid frame proves that its predecessor was synced:

    frame   = length u32 | crc32 u32 | number u64 | records      (crc over number and records)
    record  = type u8 | length u32 | data

Segments are preallocated, so zeros follow the last frame. A crash may leave one torn frame at the end; it was never
acknowledged and is truncated. Any other invalid frame, in the middle or without signs of a torn write (a zeroed
sector or a short file), is corruption: opening fails with the file and offset.

A failed write or sync is permanent, because the disk's content is then unknown and a retry could falsely succeed.

``environment.current()`` is the real clock and disk, or a simulation's.
"""

import os
import struct
import zlib
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from minik8s.etcd_raft import bulkio, environment
from minik8s.etcd_raft.buckets import DISK
from minik8s.etcd_raft.raft.codec import (
    decode_entry,
    decode_hard_state,
    decode_snapshot,
    encode_entry,
    encode_hard_state,
    encode_snapshot,
)
from minik8s.etcd_raft.raft.messages import Entry, HardState, Snapshot
from minik8s.util.histogram import Histogram
from minik8s.util.host import system

SEGMENT_BYTES = 16 << 20
_FRAME = struct.Struct("<IIQ")
_RECORD = struct.Struct("<BI")
_NUMBER = struct.Struct("<Q")
_SECTOR = 512
# RESET: a leader's snapshot replaced the log. MARK: the backend has persisted everything up to here; later entries
# stay valid.
_METADATA = 1
_HARD_STATE = 2
_ENTRY = 3
_RESET = 4
_MARK = 5
# How many later frame numbers to search for before treating an invalid frame as the last.
_LOOK_AHEAD = 64
# A thread hop costs 0.1 ms, or a few under load, so it pays off only for slower syncs.
_SLOW_SECONDS = 0.004


class WALError(Exception):
    """The WAL is corrupt or cannot be written. The message gives the location and what to do."""


@dataclass(slots=True)
class Recovered:
    """The Raft state recovered from the WAL at start-up."""

    metadata: bytes = b""
    hard_state: HardState = field(default_factory=HardState)
    snapshot: Snapshot = field(default_factory=Snapshot)
    entries: list[Entry] = field(default_factory=list)
    repaired: str = ""  # describes a truncated torn frame, for logging


class _Segment(NamedTuple):
    first_index: int
    path: Path


class WAL:
    """A write-ahead log. Use ``WAL.create`` or ``WAL.open``; ``append`` returns only after syncing."""

    def __init__(self, folder: Path, metadata: bytes, segment_bytes: int) -> None:
        self.folder = folder
        self.metadata = metadata
        self.segment_bytes = segment_bytes
        self.failed: WALError | None = None
        self._fd = -1
        self._path = folder
        self._offset = 0
        self._next_frame = 0  # sequence number of the next frame
        self._segments: list[_Segment] = []
        self._hard_state = HardState()
        self._snapshot = Snapshot()
        self._last_index = 0
        self._average_sync_seconds = 0.0
        self.sync_times = Histogram(DISK)

    # ---- opening

    @classmethod
    def exists(cls, folder: Path) -> bool:
        return folder.is_dir() and any(folder.glob("*.wal"))

    @classmethod
    def create(
        cls, folder: Path, metadata: bytes, snapshot: Snapshot | None = None, segment_bytes: int = SEGMENT_BYTES
    ) -> WAL:
        """Create a new WAL that starts after ``snapshot``, or empty."""
        folder.mkdir(parents=True, exist_ok=True)
        if cls.exists(folder):
            raise WALError(f"{folder} already contains a WAL")
        wal = cls(folder, metadata, segment_bytes)
        wal._snapshot = snapshot or Snapshot()
        wal._last_index = wal._snapshot.index
        # Never start below the snapshot's term, or that term could be used twice.
        wal._hard_state = HardState(wal._snapshot.term, 0, wal._snapshot.index)
        wal._cut()
        _sync_folder(folder.parent)
        return wal

    @classmethod
    def open(cls, folder: Path, segment_bytes: int = SEGMENT_BYTES) -> tuple[WAL, Recovered]:
        """Read an existing WAL and truncate a torn last frame. Return it, ready to append, and the recovered state."""
        paths = sorted(folder.glob("*.wal"))
        if not paths:
            raise WALError(f"{folder} contains no WAL")
        wal = cls(folder, b"", segment_bytes)
        recovered = Recovered()
        by_index: dict[int, Entry] = {}
        last_frame = 0
        end = 0
        for path in paths:
            first_frame, first_index = _parse_name(path)
            if wal._segments and first_frame != wal._next_frame:
                raise WALError(
                    f"{path}: starts with frame {first_frame}, expected {wal._next_frame}: a segment is missing"
                )
            wal._next_frame = first_frame
            wal._segments.append(_Segment(first_index, path))
            last_frame, end = wal._read_segment(path, path == paths[-1], recovered, by_index)
        recovered.entries = _contiguous(by_index, recovered.snapshot.index, folder)
        wal.metadata = recovered.metadata
        wal._hard_state = HardState(recovered.hard_state.term, recovered.hard_state.vote, recovered.hard_state.commit)
        wal._snapshot = recovered.snapshot
        wal._last_index = recovered.entries[-1].index if recovered.entries else recovered.snapshot.index
        wal._resume(paths[-1], last_frame, end, is_torn=bool(recovered.repaired))
        return wal, recovered

    def _read_segment(
        self, path: Path, is_last: bool, recovered: Recovered, by_index: dict[int, Entry]
    ) -> tuple[int, int]:
        """Replay a segment's frames: its entries go into ``by_index``, the rest of the state into ``recovered``.

        Only the newest segment (``is_last``) may end in a torn frame. Return the start and end offsets of the last
        valid frame.
        """
        data = memoryview(path.read_bytes())
        frame_start = 0
        offset = 0
        while True:
            frame = _frame_at(data, offset, self._next_frame)
            if frame is None:
                break
            _replay_records(frame, recovered, by_index, path, offset)
            frame_start = offset
            offset += _padded(_FRAME.size + len(frame))
            self._next_frame += 1
        rest = data[offset:]
        if not is_last:
            if self._next_frame == _parse_name(path)[0] or not _is_zero(rest):
                raise WALError(_corruption_message(path, offset))
            return frame_start, offset
        if _is_zero(rest):
            return frame_start, offset
        _require_torn(rest, self._next_frame, path, offset)
        recovered.repaired = f"{path}: wiped a torn write at offset {offset}, it was never acknowledged"
        return frame_start, offset

    def _resume(self, path: Path, last_frame: int, end: int, *, is_torn: bool) -> None:
        """Reopen a segment for appending at ``end``, rewriting its last frame.

        That frame's sync may have failed, leaving it only in the page cache, marked clean: fsync reports an error
        just once.
        """
        self._path = path
        self._offset = end
        try:
            self._fd = os.open(path, os.O_RDWR | os.O_CLOEXEC)
            os.pwrite(self._fd, os.pread(self._fd, end - last_frame, last_frame), last_frame)
            # A torn frame must not reappear after new frames. An intact log keeps its reserved space, which a full
            # disk might not give back.
            if is_torn:
                os.ftruncate(self._fd, end)
            self._preallocate()
            system.sync(self._fd)
            if hasattr(os, "posix_fadvise"):
                # Reading has cached the segment in large folios, and each small append would dirty a whole one.
                os.posix_fadvise(self._fd, 0, 0, os.POSIX_FADV_DONTNEED)
        except OSError as error:
            raise self._fail("open", error) from error
        if end == 0:  # the crash happened while creating the segment, so its header is missing
            self._write_and_sync(self._segment_header())

    # ---- writing

    def append(self, hard_state: HardState | None, entries: Sequence[Entry], snapshot: Snapshot | None = None) -> None:
        """Write a hard state, entries and an optional snapshot record to the log as one frame, and sync it.

        After a ``WALError`` the member must stop: nothing later may be acknowledged.
        """
        if self.write(hard_state, entries, snapshot):
            self.sync()
            self.settle()

    def write(self, hard_state: HardState | None, entries: Sequence[Entry], snapshot: Snapshot | None = None) -> bool:
        """Write a frame without syncing it. Return whether there was anything to write.

        Call ``sync`` and ``settle`` before the next write, because each frame proves that its predecessor was
        synced.
        """
        if self.failed is not None:
            raise self.failed
        if not hard_state and not entries and not snapshot:
            return False
        parts: list[bytes] = []
        if snapshot is not None:
            self._snapshot = snapshot
            self._last_index = snapshot.index
            parts += _record(_RESET, encode_snapshot(snapshot))
        if hard_state is not None:
            self._hard_state = hard_state
            parts += _record(_HARD_STATE, encode_hard_state(hard_state))
        for entry in entries:
            parts += _record(_ENTRY, encode_entry(entry))
        if entries:
            self._last_index = entries[-1].index
        self._write_frame(b"".join(parts))
        return True

    def sync(self) -> None:
        """Sync the written frame to disk. Safe to run in a thread."""
        started = environment.current().monotonic()
        try:
            sync(self._fd)
        except OSError as error:
            raise self._fail("write", error) from error
        duration = environment.current().monotonic() - started
        self.sync_times.observe(duration)
        self._average_sync_seconds += (duration - self._average_sync_seconds) / 8

    def settle(self) -> None:
        """Start a new segment if the current one is full."""
        if self._offset >= self.segment_bytes:
            self._cut()

    @property
    def slow(self) -> bool:
        """Whether recent syncs were slow enough that the next one should run in a thread."""
        return self._average_sync_seconds > _SLOW_SECONDS

    def _write_frame(self, records: bytes) -> None:
        frame = _pack_frame(self._next_frame, records)
        write = environment.current().write
        try:
            bytes_written = write(self._fd, frame, self._offset)
            while bytes_written < len(frame):
                bytes_written += write(self._fd, frame[bytes_written:], self._offset + bytes_written)
        except OSError as error:
            raise self._fail("write", error) from error
        self._offset += len(frame)
        self._next_frame += 1

    def _write_and_sync(self, records: bytes) -> None:
        self._write_frame(records)
        self.sync()

    def _segment_header(self) -> bytes:
        parts = _record(_METADATA, self.metadata)
        parts += _record(_MARK, encode_snapshot(self._snapshot))
        parts += _record(_HARD_STATE, encode_hard_state(self._hard_state))
        return b"".join(parts)

    def _cut(self) -> None:
        """Start a new segment, beginning with the metadata, the snapshot marker and the hard state."""
        path = self.folder / f"{self._next_frame:016x}-{self._last_index + 1:016x}.wal"
        try:
            if self._fd >= 0:
                os.close(self._fd)
            self._fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
            self._path = path
            self._offset = 0
            self._preallocate()
        except OSError as error:
            raise self._fail("create", error) from error
        self._segments.append(_Segment(self._last_index + 1, path))
        self._write_and_sync(self._segment_header())
        try:
            _sync_folder(self.folder)
        except OSError as error:
            raise self._fail("create", error) from error

    def _preallocate(self) -> None:
        missing = self.segment_bytes - self._offset
        if missing > 0:
            environment.current().allocate(self._fd, self._offset, missing)

    def _fail(self, operation: str, error: OSError) -> WALError:
        hint = " (the disk is full)" if error.errno == 28 else ""
        self.failed = WALError(
            f"{self._path}: cannot {operation} the log at offset {self._offset}: {error.strerror or error}{hint}; "
            "this member stops, because it cannot tell what is on its disk"
        )
        return self.failed

    # ---- releasing segments

    def release(self, snapshot: Snapshot) -> None:
        """Record that the backend holds everything up to ``snapshot``, and delete the segments before it."""
        if snapshot.index > self._snapshot.index:
            if self.failed is not None:
                raise self.failed
            self._snapshot = snapshot
            self._write_and_sync(b"".join(_record(_MARK, encode_snapshot(snapshot))))
        while len(self._segments) > 1 and self._segments[1].first_index <= snapshot.index + 1:
            path = self._segments.pop(0).path
            bulkio.delete(path)  # in steps, so that it does not hold up the next sync

    def close(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1


def sync(fd: int) -> None:
    """Wait until everything written to ``fd`` is on the disk. Tests replace this to inject faults."""
    environment.current().sync(fd)


def _sync_folder(folder: Path) -> None:
    if not environment.current().durable:
        return
    fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        system.sync(fd)
    finally:
        os.close(fd)


def _record(kind: int, data: bytes) -> list[bytes]:
    return [_RECORD.pack(kind, len(data)), data]


def _padded(size: int) -> int:
    return (size + 7) & ~7


def _pack_frame(number: int, records: bytes) -> bytes:
    crc = zlib.crc32(records, zlib.crc32(_NUMBER.pack(number)))
    frame = _FRAME.pack(len(records), crc, number) + records
    return frame + bytes(_padded(len(frame)) - len(frame))


def _frame_at(data: memoryview, offset: int, number: int) -> memoryview | None:
    """Return the records of frame ``number`` at ``offset``, or None if there is no such valid frame."""
    if offset + _FRAME.size > len(data):
        return None
    length, crc, stored_number = _FRAME.unpack_from(data, offset)
    start = offset + _FRAME.size
    if stored_number != number or length == 0 or start + length > len(data):
        return None
    records = data[start : start + length]
    return records if zlib.crc32(records, zlib.crc32(_NUMBER.pack(number))) == crc else None


def _replay_records(
    frame: memoryview, recovered: Recovered, by_index: dict[int, Entry], path: Path, offset: int
) -> None:
    position = 0
    while position < len(frame):
        kind, length = _RECORD.unpack_from(frame, position)
        start = position + _RECORD.size
        data = bytes(frame[start : start + length])
        position = start + length
        if kind == _ENTRY:
            entry, _ = decode_entry(data)
            by_index[entry.index] = entry
            _truncate_after(by_index, entry.index)
        elif kind == _HARD_STATE:
            recovered.hard_state = decode_hard_state(data)
        elif kind == _RESET:
            recovered.snapshot = decode_snapshot(data)[0]
            by_index.clear()
        elif kind == _MARK:
            _replay_mark(decode_snapshot(data)[0], recovered, by_index)
        elif kind == _METADATA:
            recovered.metadata = data
        else:
            raise WALError(f"{path}: unknown record {kind} in the frame at offset {offset}: a newer version wrote it")


def _truncate_after(by_index: dict[int, Entry], index: int) -> None:
    """Drop the entries after ``index``, since a rewritten entry invalidates all later ones."""
    index += 1
    while index in by_index:
        del by_index[index]
        index += 1


def _replay_mark(snapshot: Snapshot, recovered: Recovered, by_index: dict[int, Entry]) -> None:
    if snapshot.index <= recovered.snapshot.index:
        return
    recovered.snapshot = snapshot
    for index in [i for i in by_index if i <= snapshot.index]:
        del by_index[index]


def _contiguous(by_index: dict[int, Entry], start: int, folder: Path) -> list[Entry]:
    entries = [by_index[index] for index in sorted(by_index) if index > start]
    for position, entry in enumerate(entries):
        if entry.index != start + 1 + position:
            raise WALError(f"{folder}: entry {start + 1 + position} is missing before {entry.index}")
    return entries


def _require_torn(rest: memoryview, number: int, path: Path, offset: int) -> None:
    """Raise ``WALError`` unless the data after the last valid frame can be explained by a torn write."""
    raw = bytes(rest)
    for later in range(number + 1, number + 1 + _LOOK_AHEAD):
        position = raw.find(_NUMBER.pack(later))
        while position >= 0:
            if position >= 8 and _frame_at(rest, position - 8, later) is not None:
                raise WALError(_corruption_message(path, offset))  # a later frame is good, so this one had been synced
            position = raw.find(_NUMBER.pack(later), position + 1)
    length, _, stored_number = _FRAME.unpack_from(raw + bytes(_FRAME.size))
    size = _FRAME.size + length
    if stored_number != number or size > len(raw):
        return  # its header is missing, or the file ends inside it
    first_boundary = _SECTOR - offset % _SECTOR
    boundaries = [0, *range(first_boundary, size, _SECTOR), size]
    if not any(_is_zero(rest[a:b]) for a, b in pairwise(boundaries)):
        raise WALError(_corruption_message(path, offset))


def _corruption_message(path: Path, offset: int) -> str:
    return (
        f"{path}: the frame at offset {offset} is corrupt, and it had been acknowledged; this member refuses to start "
        "on it: restore it from a snapshot, or remove it from the cluster and add it again with an empty data directory"
    )


def _is_zero(data: memoryview) -> bool:
    return not any(data[:64]) and (len(data) <= 64 or bytes(data).count(0) == len(data))


def _parse_name(path: Path) -> tuple[int, int]:
    try:
        frame, index = path.stem.split("-")
        return int(frame, 16), int(index, 16)
    except ValueError:
        raise WALError(f"{path}: not the name of a log segment") from None
