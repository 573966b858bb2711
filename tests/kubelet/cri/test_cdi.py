"""Tests for resolving CDI devices into container edits."""

import json
import os
from pathlib import Path
from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri import cdi
from minik8s.kubelet.criapi import ContainerConfig, ContainerMetadata, Device, Mount


@pytest.fixture
def folders(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[Path, Path]:
    found = tmp_path / "etc", tmp_path / "run"
    for folder in found:
        folder.mkdir(mode=0o755)
    monkeypatch.setattr(cdi, "FOLDERS", found)
    return found


def write(path: Path, *devices: Object, **spec: Any) -> None:
    path.write_text(json.dumps({"cdiVersion": "0.6.0", "kind": "x.org/lamp", "devices": devices, **spec}))
    path.chmod(0o644)


def device(name: str, **edits: Any) -> Object:
    return {"name": name, "containerEdits": edits}


def injected(*names: str) -> ContainerConfig:
    asked = [f"x.org/lamp={name}" for name in names]
    config = ContainerConfig(ContainerMetadata("c"), "busybox", envs=[("A", "1"), ("B", "1")], cdi_devices=asked)
    return cdi.inject(config)


def refusal(*names: str) -> str:
    with pytest.raises(RuntimeServiceError) as caught:
        injected(*names)
    return str(caught.value)


def test_cdi_spec_adds_devices_mounts_env_and_groups(folders: tuple[Path, Path]) -> None:
    etc, run = folders
    null = {"path": "/dev/lamp", "hostPath": "/dev/null", "type": "c", "major": 1, "minor": 3, "permissions": "rw"}
    mount = {"hostPath": "/usr", "containerPath": "/lamp", "options": ["ro", "nosuid", "rbind", "rslave"]}
    one = device("one", env=["A=2"], deviceNodes=[null], additionalGids=[44])
    write(
        run / "a.json",
        one,
        device("two", env=["C=a=b"], deviceNodes=[null], mounts=[mount]),
        containerEdits={"mounts": [mount]},
    )
    write(etc / "b.json", device("one", env=["A=hidden by the other folder"]))
    (etc / "c.yaml").write_text("cdiVersion: 0.5.0\nkind: x.org/lamp\ndevices: [{name: three, containerEdits: {}}]\n")
    (etc / "c.yaml").chmod(0o644)
    found = injected("one", "two", "three")
    assert found.envs == [("B", "1"), ("A", "2"), ("C", "a=b")]
    assert found.devices == [Device("/dev/lamp", "/dev/null", "rw")]
    assert found.mounts == [Mount("/lamp", "/usr", True, "HOST_TO_CONTAINER")]
    assert (found.security.supplemental_groups, found.cdi_devices) == ([44], [])


def test_unsupported_cdi_edits_are_rejected(folders: tuple[Path, Path]) -> None:
    _, run = folders
    hook = {"hookName": "createContainer", "path": "/bin/true"}
    write(
        run / "a.json",
        device("hook", hooks=[hook]),
        device("other", deviceNodes=[{"path": "/dev/null", "major": 8}]),
        device("file", deviceNodes=[{"path": "/etc/passwd"}]),
        device("tmpfs", mounts=[{"hostPath": "/x", "containerPath": "/x", "type": "tmpfs"}]),
        device("odd", env=["A"]),
    )
    failed = "CDI device injection failed:"
    assert refusal("hook").startswith(f"{failed} x.org/lamp=hook: hooks: needs a runtime with native CDI support")
    assert refusal("other") == f"{failed} x.org/lamp=other: /dev/null has major 1, not 8"
    assert refusal("file") == f"{failed} x.org/lamp=file: /etc/passwd is not a device"
    assert refusal("tmpfs").startswith(f"{failed} x.org/lamp=tmpfs: mount /x: only parts of the node")
    assert refusal("odd").startswith(f"{failed} x.org/lamp=odd: ")
    assert refusal("odd", "none", "away") == f"{failed} unresolvable CDI devices x.org/lamp=none, x.org/lamp=away"


def test_world_writable_or_duplicate_cdi_specs_are_ignored(folders: tuple[Path, Path]) -> None:
    etc, run = folders
    write(run / "a.json", device("one"), device("two"))
    write(run / "b.json", device("two"))
    write(etc / "b.json", device("two"))
    (run / "c.json").write_text("[]")
    (run / "c.json").chmod(0o644)
    os.mkfifo(run / "d.json")
    assert injected("one")
    assert "unresolvable" in refusal("two")
    (run / "a.json").chmod(0o666)
    assert "unresolvable" in refusal("one")
    (run / "a.json").chmod(0o644)
    run.chmod(0o777)
    assert "unresolvable" in refusal("one")
