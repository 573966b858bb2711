"""The WAL: synced data is recovered, torn writes are truncated, and corruption is rejected."""

import errno
import os
import random
from pathlib import Path
from unittest.mock import Mock

import pytest

from minik8s.etcd_raft import wal as wal_module
from minik8s.etcd_raft.raft.messages import ConfState, Entry, HardState, Snapshot
from minik8s.etcd_raft.wal import WAL, WALError

SEGMENT = 4096


def _filled(folder: Path, count: int, segment: int = SEGMENT) -> WAL:
    wal = WAL.create(folder, b"who", segment_bytes=segment)
    for index in range(1, count + 1):
        wal.append(HardState(1, 1, index - 1), [Entry(1, index, b"data-%d" % index)])
    return wal


def test_everything_synced_is_read_back_over_many_segments(tmp_path: Path) -> None:
    _filled(tmp_path / "wal", 200).close()
    assert len(list((tmp_path / "wal").glob("*.wal"))) > 2
    wal, found = WAL.open(tmp_path / "wal", SEGMENT)
    assert found.metadata == b"who"
    assert found.hard_state == HardState(1, 1, 199)
    assert [entry.data for entry in found.entries] == [b"data-%d" % index for index in range(1, 201)]
    wal.append(None, [Entry(2, 201, b"on")])
    wal.close()
    assert WAL.open(tmp_path / "wal", SEGMENT)[1].entries[-1] == Entry(2, 201, b"on")


def test_rewritten_entry_replaces_its_index_and_all_later_ones(tmp_path: Path) -> None:
    wal = _filled(tmp_path / "wal", 10)
    wal.append(HardState(2, 2, 4), [Entry(2, 6, b"new")])
    wal.close()
    _, found = WAL.open(tmp_path / "wal", SEGMENT)
    assert [(entry.term, entry.index) for entry in found.entries] == [*((1, i) for i in range(1, 6)), (2, 6)]


def test_release_deletes_old_segments_and_keeps_the_rest_readable(tmp_path: Path) -> None:
    wal = _filled(tmp_path / "wal", 200)
    before = len(list((tmp_path / "wal").glob("*.wal")))
    wal.release(Snapshot(150, 1, ConfState([1], [])))
    wal.close()
    assert len(list((tmp_path / "wal").glob("*.wal"))) < before
    _, found = WAL.open(tmp_path / "wal", SEGMENT)
    assert found.snapshot == Snapshot(150, 1, ConfState([1], []))
    assert [entry.index for entry in found.entries] == list(range(151, 201))


def test_snapshot_record_resets_the_log(tmp_path: Path) -> None:
    wal = _filled(tmp_path / "wal", 10)
    wal.append(HardState(5, 0, 100), (), Snapshot(100, 4, ConfState([1, 2], [3])))
    wal.append(None, [Entry(5, 101, b"next")])
    wal.close()
    _, found = WAL.open(tmp_path / "wal", SEGMENT)
    assert found.snapshot == Snapshot(100, 4, ConfState([1, 2], [3]))
    assert [entry.index for entry in found.entries] == [101]


def _last_frame(folder: Path) -> tuple[Path, int, int]:
    """Return the last segment and the start and end offsets of its last frame."""
    path = sorted(folder.glob("*.wal"))[-1]
    data = memoryview(path.read_bytes())
    number = int(path.stem.split("-")[0], 16)
    start = end = 0
    while (frame := wal_module._frame_at(data, end, number)) is not None:
        start, end = end, end + wal_module._padded(16 + len(frame))
        number += 1
    return path, start, end


def test_truncated_last_frame_loses_only_that_frame(tmp_path: Path) -> None:
    folder = tmp_path / "wal"
    _filled(folder, 5, segment=1 << 12).close()
    path, start, end = _last_frame(folder)
    whole = path.read_bytes()
    for cut in range(start, end - 8):
        path.write_bytes(whole[:cut])
        wal, found = WAL.open(folder, 1 << 12)
        wal.close()
        assert [entry.index for entry in found.entries] == [1, 2, 3, 4], f"the file ends at {cut}"


def test_lost_sectors_of_a_long_frame_are_a_torn_write(tmp_path: Path) -> None:
    generator = random.Random(1)
    folder = tmp_path / "wal"
    wal = _filled(folder, 3, segment=1 << 16)
    wal.append(None, [Entry(1, 4, generator.randbytes(5000))])
    wal.close()
    path, start, end = _last_frame(folder)
    whole = path.read_bytes()
    for _ in range(50):
        broken = bytearray(whole)
        for sector in range(start // 512 + 1, end // 512):
            if generator.random() < 0.4:
                broken[sector * 512 : sector * 512 + 512] = bytes(512)
        if bytes(broken) == whole:
            continue
        path.write_bytes(broken)
        wal, found = WAL.open(folder, 1 << 16)
        wal.close()
        assert found.repaired
        assert [entry.index for entry in found.entries] == [1, 2, 3]


def test_torn_bytes_do_not_reappear_after_repair(tmp_path: Path) -> None:
    folder = tmp_path / "wal"
    wal = _filled(folder, 3, segment=1 << 16)
    wal.append(None, [Entry(1, 4, b"x" * 2000)])
    wal.close()
    path, start, _ = _last_frame(folder)
    with path.open("r+b") as file:
        file.seek(start + 600)
        file.write(bytes(1024))
    wal, _ = WAL.open(folder, 1 << 16)
    wal.append(None, [Entry(1, 4, b"short")])
    wal.close()
    wal, found = WAL.open(folder, 1 << 16)
    wal.close()
    assert found.entries[-1] == Entry(1, 4, b"short")


def test_a_flipped_bit_anywhere_is_refused_with_file_and_offset(tmp_path: Path) -> None:
    folder = tmp_path / "wal"
    _filled(folder, 20, segment=1 << 16).close()
    path, _, end = _last_frame(folder)
    whole = path.read_bytes()
    generator = random.Random(2)
    refused = 0
    for _ in range(200):
        place = generator.randrange(end)
        broken = bytearray(whole)
        broken[place] ^= 1 << generator.randrange(8)
        path.write_bytes(broken)
        try:
            wal, found = WAL.open(folder, 1 << 16)
        except WALError as error:
            refused += 1 if path.name in str(error) and "offset" in str(error) else 0
            continue
        wal.close()
        # Padding is not covered, and a last frame whose head is hit cannot be told from one that was never written.
        indexes = [entry.index for entry in found.entries]
        assert indexes in (list(range(1, 21)), list(range(1, 20))), f"bit flipped at {place} of {end}: {indexes}"
    assert refused > 150


def test_a_missing_segment_is_refused(tmp_path: Path) -> None:
    _filled(tmp_path / "wal", 200).close()
    sorted((tmp_path / "wal").glob("*.wal"))[1].unlink()
    with pytest.raises(WALError, match="missing"):
        WAL.open(tmp_path / "wal", SEGMENT)


def test_wal_rejects_all_writes_after_a_failed_sync(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    wal = _filled(tmp_path / "wal", 3)

    def fail(fd: int) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    with monkeypatch.context() as patch:
        patch.setattr(wal_module, "sync", fail)
        with pytest.raises(WALError, match="this member stops"):
            wal.append(None, [Entry(1, 4, b"lost?")])
    with pytest.raises(WALError):  # although the disk would work again
        wal.append(None, [Entry(1, 4, b"again")])
    wal.close()


def test_open_rewrites_and_syncs_the_last_frame(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a failed sync the frame may exist only in the page cache, which the kernel considers clean."""
    _filled(tmp_path / "wal", 3, 1 << 16).close()
    done: list[bytes] = []
    pwrite, fsync = os.pwrite, os.fsync

    def written(fd: int, data: bytes, offset: int) -> int:
        done.append(bytes(data))
        return pwrite(fd, data, offset)

    def synced(fd: int) -> None:
        done.append(b"sync")
        fsync(fd)

    monkeypatch.setattr(os, "pwrite", written)
    monkeypatch.setattr(os, "fsync", synced)
    wal, found = WAL.open(tmp_path / "wal", 1 << 16)
    assert b"data-3" in done[0]
    assert b"data-2" not in done[0]
    assert done[-1] == b"sync"
    assert len(found.entries) == 3
    wal.close()


def test_reopening_an_intact_log_keeps_its_reserved_space(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    _filled(tmp_path / "wal", 3).close()
    sizes = []
    monkeypatch.setattr(WAL, "_preallocate", lambda wal: sizes.append(os.fstat(wal._fd).st_size))
    WAL.open(tmp_path / "wal", SEGMENT)[0].close()
    assert sizes == [SEGMENT]


def test_full_disk_error_says_that_the_disk_is_full(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    wal = _filled(tmp_path / "wal", 3)

    def full(fd: int, data: bytes, offset: int) -> int:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(os, "pwrite", full)
    with pytest.raises(WALError, match="the disk is full"):
        wal.append(None, [Entry(1, 4, b"x")])
    wal.close()


@pytest.mark.parametrize("size", [1, 64, 65, 200])
def test_one_byte_anywhere_tells_written_space_from_preallocated_zeros(size):
    assert wal_module._is_zero(memoryview(bytes(size)))
    for position in range(size):
        data = bytearray(size)
        data[position] = 1
        assert not wal_module._is_zero(memoryview(data))


def test_an_append_fails_if_the_name_of_its_new_segment_cannot_be_synced(tmp_path, monkeypatch):
    wal = _filled(tmp_path / "wal", 3)
    monkeypatch.setattr(wal_module, "_sync_folder", Mock(side_effect=OSError(errno.EIO, os.strerror(errno.EIO))))
    with pytest.raises(WALError, match="create"):
        wal.append(None, [Entry(1, 4, bytes(SEGMENT))])
    wal.close()
