"""The files that a container's output is kept in."""

import errno
import os
from pathlib import Path

import pytest

from minik8s.kubelet.cri.docker.logs import last_written
from minik8s.kubelet.cri.shim.log import MAX_LINE, LogFile, RotatingFile
from minik8s.kubelet.logfiles import rotated


def test_log_is_rotated_before_exceeding_max_size(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    file = RotatingFile(str(path), max_size=10, max_files=3)
    for number in range(4):
        file.append(b"line %d\n" % number)
    assert path.read_text() == "line 3\n"
    assert [older.read_text() for older in rotated(path)] == ["line 1\n", "line 2\n"]


def test_existing_log_content_counts_towards_max_size(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    path.write_text("line 0\n")
    RotatingFile(str(path), max_size=10, max_files=2).append(b"line 1\n")
    assert path.read_text() == "line 1\n"
    assert [older.read_text() for older in rotated(path)] == ["line 0\n"]


def test_partial_write_leaves_only_complete_log_entries(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    import posix

    path = tmp_path / "0.log"
    file = RotatingFile(str(path), max_size=1000, max_files=2)
    file.append(b"one\n")
    write, taken = posix.write, [2]

    def almost_full(fd: int, data: bytes) -> int:
        if not taken:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return write(fd, data[: taken.pop()])

    monkeypatch.setattr(posix, "write", almost_full)
    with pytest.raises(OSError, match="No space"):
        file.append(b"two\n")
    monkeypatch.undo()
    file.append(b"three\n")
    assert path.read_text() == "one\nthree\n"


def test_container_without_a_log_path_writes_no_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    log = LogFile("", 10, 2)
    log.write("stdout", b"more than the size at which a file is rotated\nand half a line")
    log.finish("stdout")
    assert list(tmp_path.iterdir()) == []
    assert capfd.readouterr() == ("", "")


def test_each_line_becomes_one_log_entry_regardless_of_chunking(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    log = LogFile(str(path), 1 << 20, 2)
    for piece in (b"one\n\ntw", b"o", b"\n" + b"x" * 16384 + b"\nshort\n" + b"y" * 16385 + b"\n", b"end"):
        log.write("stdout", piece)
    log.finish("stdout")
    entries = [line.split(b" ", 3)[1:] for line in path.read_bytes().splitlines()]
    assert [(tag, text if len(text) < 9 else len(text)) for _stream, tag, text in entries] == [
        (b"F", b"one"), (b"F", b""), (b"F", b"two"), (b"F", 16384), (b"F", b"short"), (b"P", 16384), (b"F", b"y"),
        (b"P", b"end"),
    ]  # fmt: skip


def test_resuming_a_docker_log_drops_only_its_partial_entry(tmp_path):
    path = tmp_path / "0.log"
    complete = "T1 stdout F one\n" * 50_000 + "T2 stdout F two\nT2 stderr F three\n"
    path.write_text(complete + "T3 stdo")
    assert last_written(path) == ("T2", 2)
    assert path.stat().st_size == len(complete)


@pytest.mark.parametrize("line", [b"a\rb", b"x" * (MAX_LINE - 1)], ids=["short", "long"])
def test_a_line_loses_the_carriage_return_at_its_end_as_under_containerd(tmp_path: Path, line: bytes) -> None:
    log = LogFile(str(tmp_path / "0.log"), 1 << 20, 2)
    for chunk in (line + b"\r", b"\nnext\r\r\n"):
        log.write("stdout", chunk)
    entries = (tmp_path / "0.log").read_bytes().split(b"\n")[:-1]
    assert [entry.split(b" ", 2)[2] for entry in entries] == [b"F " + line, b"F next\r"]
