"""Writing and rotation of the audit log file."""

from pathlib import Path

import pytest

from minik8s.apiserver.audit import log
from minik8s.apiserver.audit.log import LogFile


def test_a_full_log_is_rotated_and_the_oldest_backups_are_deleted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(log, "_MIB", 100)
    moments = iter(range(1000))
    monkeypatch.setattr("time.time", lambda: 1e9 + next(moments))
    path = tmp_path / "audit.log"
    file = LogFile(str(path), limit=1, backups=2)
    for number in range(10):
        file.write(b"%d %s\n" % (number, b"x" * 46))
    file.close()
    assert path.read_bytes().startswith(b"8 ")
    older = sorted(tmp_path.glob("audit-*.log"))
    assert [p.read_bytes()[:1] for p in older] == [b"4", b"6"]
    assert path.stat().st_mode & 0o777 == 0o600


def test_an_existing_log_is_appended_to(tmp_path: Path) -> None:
    path = tmp_path / "audit.log"
    for word in (b"one\n", b"two\n"):
        file = LogFile(str(path))
        file.write(word)
        file.close()
    assert path.read_bytes() == b"one\ntwo\n"
