"""Secret volumes stay off the disk."""

import os
import shutil
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from minik8s.cluster.state.inventory import remove_secret_volumes
from minik8s.kubelet.volumes import mounting, secrets
from minik8s.kubelet.volumes.manager import VolumeFailure
from minik8s.kubelet.volumes.payload import VolumeError
from minik8s.util.linux import sharedmemory
from tests.kubelet.volumes.harness import Harness, mounted, mounting_pod


def test_own_users_on_an_old_kernel_get_no_new_volume(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "uname", lambda: SimpleNamespace(release="6.1.0-18-amd64"))
    pod = {"spec": {"hostUsers": False}}
    with pytest.raises(VolumeError, match=r"need Linux 6\.3"):
        secrets.SecretMemory("native://").create(tmp_path, pod, 0)
    (tmp_path / "token").write_text("of a running pod")
    secrets.SecretMemory("native://").create(tmp_path, pod, 0)
    assert (tmp_path / "token").read_text() == "of a running pod"


def kubelet(folder: Path, endpoint: str = "native://") -> Harness:
    harness = Harness(folder / "root")
    harness.references.objects["Secret", "default", "s"] = {"data": {"key": "MQ=="}}
    harness.volumes.keep_secrets_in_memory(endpoint, may_mount=False)
    return harness


@pytest.fixture
def shm(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Forbid mounts, and return a stand-in for /dev/shm."""
    monkeypatch.setattr(mounting, "mount_tmpfs", Mock(side_effect=PermissionError))
    monkeypatch.setattr(sharedmemory, "ROOT", tmp_path / "shm")
    monkeypatch.setattr(sharedmemory, "is_available", lambda: True)
    sharedmemory.ROOT.mkdir()
    return sharedmemory.ROOT


SECRET_POD = mounting_pod({"secret": {"secretName": "s"}})


async def test_without_the_right_to_mount_a_secret_is_in_a_private_folder_of_dev_shm(tmp_path: Path, shm: Path) -> None:
    for event in ("start", "restart", "reboot"):
        if event == "reboot":
            shutil.rmtree(*shm.iterdir())
        harness = kubelet(tmp_path)
        await harness.volumes.set_up(SECRET_POD)
        (private,) = shm.iterdir()
        assert mounted(harness, SECRET_POD).parent == private
        assert (mounted(harness, SECRET_POD) / "key").read_text() == "1"
        assert private.stat().st_mode & 0o777 == 0o700
        assert not any(files for _, _, files in os.walk(harness.layout.root))
    await harness.volumes.tear_down("uid-web")
    assert not list(shm.iterdir())


async def test_down_removes_the_private_folder(tmp_path: Path, shm: Path) -> None:
    harness = kubelet(tmp_path)
    await harness.volumes.set_up(SECRET_POD)
    assert list(shm.iterdir())
    assert remove_secret_volumes(harness.layout.root) == []
    assert not list(shm.iterdir())


async def test_secret_is_refused_if_the_runtime_sees_no_memory_of_the_kubelet(tmp_path: Path, shm: Path) -> None:
    with pytest.raises(VolumeFailure, match="cannot keep this volume off the disk"):
        await kubelet(tmp_path, f"unix://{tmp_path}/cri.sock").volumes.set_up(SECRET_POD)
    assert not list(tmp_path.rglob("key"))


async def test_plain_processes_get_no_secret_written(tmp_path: Path) -> None:
    harness = Harness(tmp_path)
    harness.references.objects["Secret", "default", "s"] = {"data": {"key": "MQ=="}}
    harness.volumes.withhold_secrets()
    await harness.volumes.set_up(SECRET_POD)
    assert not list(mounted(harness, SECRET_POD).iterdir())
