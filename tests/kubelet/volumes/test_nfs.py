"""Tests of the arguments passed to ``mount``, since few test machines have an NFS server and kernel support."""

from pathlib import Path
from typing import Any

import pytest

from minik8s.kubelet.volumes.nfs import arguments
from minik8s.kubelet.volumes.payload import VolumeError
from tests.kubelet.volumes.claims import bound, refusal
from tests.kubelet.volumes.harness import Harness, mounted, mounting_pod


@pytest.fixture
def asked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Install a stub ``mount`` and return the file where it records its arguments."""
    (tmp_path / "bin").mkdir()
    program = tmp_path / "bin" / "mount"
    program.write_text(f'#!/bin/sh\necho "$@" > {tmp_path}/asked\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{program.parent}:/usr/bin:/bin")
    return tmp_path / "asked"


async def test_nfs_export_is_mounted_for_the_pod(tmp_path: Path, asked: Path) -> None:
    harness = Harness(tmp_path / "kubelet")
    own = mounting_pod({"nfs": {"server": "files.example.com", "path": "/shared"}})
    await harness.volumes.set_up(own)
    place = tmp_path / "kubelet/pods/uid-web/volumes/kubernetes.io~nfs/v"
    assert asked.read_text() == f"-t nfs files.example.com:/shared {place}\n"
    assert mounted(harness, own) == place

    source = {"server": "2001:db8::1", "path": "/shared", "readOnly": True}
    harness = Harness(tmp_path / "another")
    claimed = bound(harness, nfs=source, mountOptions=["nfsvers=4.1"])
    await harness.volumes.set_up(claimed)
    assert asked.read_text().startswith("-t nfs -o nfsvers=4.1,ro [2001:db8::1]:/shared ")
    assert harness.volumes.mounts(claimed, claimed["spec"]["containers"][0], {})[0].readonly


async def test_mount_failure_includes_the_commands_output(tmp_path: Path, asked: Path) -> None:
    program = tmp_path / "bin" / "mount"
    program.write_text("#!/bin/sh\necho mount.nfs: access denied by server >&2\nexit 32\n")
    said = await refusal(Harness(tmp_path / "kubelet"), mounting_pod({"nfs": {"server": "files", "path": "/"}}))
    assert "mount failed: exit status 32" in said
    assert "access denied by server" in said


@pytest.mark.parametrize("server", ["-oexec", "", "a b", "a,b", "--", "files:/x -o"])
def test_server_name_cannot_be_parsed_as_a_mount_option(server: str) -> None:
    source: Any = {"server": server, "path": "/"}
    with pytest.raises(VolumeError):
        arguments(source, Path("/t"), [])
