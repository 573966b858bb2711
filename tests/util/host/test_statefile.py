import contextlib
import errno
import fcntl
import json
import logging
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.util.host import statefile


@pytest.fixture
def full_disk(tmp_path: Path) -> Iterator[Path]:
    """Yield a full 64 KiB file system that holds one state file."""
    place = tmp_path / "disk"
    place.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", place], check=True)
    try:
        statefile.save(place / "state", b"[1]")
        with open(place / "filler", "wb", buffering=0) as filler, contextlib.suppress(OSError):
            while True:
                filler.write(bytes(4096))
        yield place
    finally:
        subprocess.run(["umount", place], check=True)


@pytest.mark.root
def test_write_to_a_full_disk_keeps_the_old_content_and_no_temporary_file(full_disk: Path) -> None:
    with pytest.raises(OSError, match="No space") as raised:
        statefile.save(full_disk / "state", b"[2]")
    assert raised.value.filename == str(full_disk / "state")
    assert statefile.load(full_disk / "state", json.loads) == [1]
    assert sorted(os.listdir(full_disk)) == ["filler", "state", "state.spare"]


@pytest.mark.parametrize("damage", [b"", b"[1", b"\0" * 3, b"\xff\xfe", b"null"])
def test_corrupt_state_file_is_restored_from_its_backup(
    tmp_path: Path, damage: bytes, caplog: pytest.LogCaptureFixture
) -> None:
    path = tmp_path / "state"
    statefile.save(path, b"[1]")
    path.write_bytes(damage)
    with caplog.at_level(logging.WARNING):
        assert statefile.load(path, lambda data: [*json.loads(data)]) == [1]
    assert "is damaged" in caplog.text
    assert (tmp_path / "state.damaged").read_bytes() == damage
    assert path.read_bytes() == b"[1]"


def test_load_does_not_bring_back_a_deleted_file(tmp_path):
    path = tmp_path / "state"
    statefile.save(path, b"[1]")
    path.unlink()
    assert statefile.load(path, json.loads) == [1]
    assert os.listdir(tmp_path) == ["state.spare"]


def test_earlier_damage_does_not_bring_back_a_deleted_file(tmp_path):
    path = tmp_path / "state"
    statefile.save(path, b"[1]")
    path.write_bytes(b"{")
    statefile.load(path, json.loads)
    path.unlink()
    assert statefile.load(path, json.loads) == [1]
    assert sorted(os.listdir(tmp_path)) == ["state.damaged", "state.spare"]


def test_load_returns_none_if_both_copies_are_corrupt_or_removed(tmp_path: Path) -> None:
    path = tmp_path / "state"
    statefile.save(path, b"[1]")
    path.write_bytes(b"{")
    statefile.backup_path(path).write_bytes(b"}")
    assert statefile.load(path, json.loads) is None
    assert sorted(os.listdir(tmp_path)) == ["state.damaged", "state.spare.damaged"]
    statefile.save(path, b"[2]")
    statefile.remove(path)
    assert statefile.load(path, json.loads) is None


def test_interrupted_stream_keeps_the_old_content_and_no_temporary_file(tmp_path):
    path = tmp_path / "state"
    statefile.write(path, b"old")

    def stream():
        with statefile.writing(path) as file:
            file.write(b"half")
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        stream()
    assert (os.listdir(tmp_path), path.read_bytes()) == (["state"], b"old")


@pytest.mark.parametrize("refusal", [None, errno.ENOTSUP])
def test_flush_prefers_a_full_fsync_where_the_system_has_one(tmp_path, monkeypatch, refusal):
    calls = []

    def control(descriptor, command):
        calls.append(command)
        if refusal:
            raise OSError(refusal, os.strerror(refusal))

    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", control)
    monkeypatch.setattr(os, "fsync", lambda descriptor: calls.append("fsync"))
    statefile.sync(tmp_path)
    assert calls == ([51, "fsync"] if refusal else [51])


def test_tree_is_flushed_file_by_file_before_its_rename_where_there_is_no_syncfs(tmp_path, monkeypatch):
    new = tmp_path / "new"
    (new / "bin").mkdir(parents=True)
    (new / "bin/tool").write_bytes(b"x")
    (new / "dangling").symlink_to("nowhere")
    flushed = []
    monkeypatch.setattr(os, "uname", lambda: os.uname_result(("Darwin", "", "", "", "arm64")))
    monkeypatch.setattr(statefile, "sync", flushed.append)
    statefile.publish_tree(new, tmp_path / "tree")
    assert set(flushed) == {new, new / "bin", new / "bin/tool", tmp_path}
    assert (tmp_path / "tree/bin/tool").read_bytes() == b"x"


@pytest.mark.root
def test_a_corrupt_state_file_is_restored_on_a_full_disk(full_disk):
    with open(full_disk / "state", "r+b") as file:
        file.write(b"}")
    assert statefile.load(full_disk / "state", json.loads) == [1]
    assert (full_disk / "state").read_bytes() == b"[1]"
