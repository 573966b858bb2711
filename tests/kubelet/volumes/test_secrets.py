"""Secret volumes stay off the disk."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from minik8s.kubelet.volumes import secrets
from minik8s.kubelet.volumes.payload import VolumeError


def test_own_users_on_an_old_kernel_get_no_new_volume(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "uname", lambda: SimpleNamespace(release="6.1.0-18-amd64"))
    pod = {"spec": {"hostUsers": False}}
    with pytest.raises(VolumeError, match=r"need Linux 6\.3"):
        secrets.mount(tmp_path, pod, 0)
    (tmp_path / "token").write_text("of a running pod")
    secrets.mount(tmp_path, pod, 0)
    assert (tmp_path / "token").read_text() == "of a running pod"
