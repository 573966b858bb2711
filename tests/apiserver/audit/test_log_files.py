"""The audit log leaves alone the files that it did not create."""

import os
from pathlib import Path
from unittest.mock import Mock

from minik8s.apiserver.audit.log import LogFile

EVENT = bytes(1 << 20)


def rotate(path):
    log = LogFile(str(path), limit=1, backups=1)
    log.write(EVENT)
    log.write(EVENT)
    log.close()


def test_a_rotation_deletes_old_backups_and_no_copy_of_the_user(tmp_path):
    backup = tmp_path / "audit-2001-01-01T00-00-00.000.log"
    copy = tmp_path / "audit-2001-01-01T00-00-00.000-incident.log"
    backup.touch()
    copy.touch()
    rotate(tmp_path / "audit.log")
    assert (backup.exists(), copy.exists()) == (False, True)


def test_a_device_keeps_its_mode_and_name(monkeypatch):
    change = Mock()
    for method in ("chmod", "rename", "unlink"):
        monkeypatch.setattr(Path, method, change)
    rotate(os.devnull)
    change.assert_not_called()
