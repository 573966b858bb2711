"""On a node of kind, only ``extraMounts`` lead a hostPath volume to the user's files."""

import os
from pathlib import Path

import pytest

from minik8s.checkout import ROOT
from minik8s.kubelet import nodecopy
from minik8s.kubelet.volumes.hostpath import NodeMount
from minik8s.kubelet.volumes.manager import VolumeFailure
from minik8s.kubelet.volumes.ownfiles import node_files
from minik8s.util.host import installation, privatefiles, system
from tests.kubelet.volumes.harness import Harness
from tests.kubelet.volumes.nodefiles import mounted, node

pytestmark = pytest.mark.linux


@pytest.fixture
def mine(tmp_path: Path) -> Path:
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine/notes").write_text("mine")
    return tmp_path / "mine"


def own(root: Path, *mounts: NodeMount, host_paths: str = "node") -> Harness:
    harness = node(root)
    harness.volumes.claims.host = node_files(host_paths, mounts, harness.layout, harness.layout.cni_files, False)
    return harness


async def source(harness: Harness, path: str | Path, **fields: str) -> Path:
    harness.volumes._mounted.clear()
    return Path((await mounted(harness, str(path), **fields))[os.path.normpath(f"/host{path}")].host_path)


@pytest.mark.parametrize(("name", "kind"), [("", ""), ("new", "DirectoryOrCreate"), ("notes", "FileOrCreate")])
async def test_path_of_the_machine_starts_empty_on_the_node(tmp_path: Path, mine: Path, name: str, kind: str) -> None:
    assert await source(own(tmp_path), mine / name, kind=kind) == Path(f"{tmp_path}/node/host-paths{mine}", name)
    assert os.listdir(mine) == ["notes"]


async def test_only_the_directories_of_every_node_exist(tmp_path: Path, mine: Path) -> None:
    assert await source(own(tmp_path), "/var/run", kind="Directory") == tmp_path / "node/host-paths/run"
    assert (await source(own(tmp_path), "/tmp", kind="Directory")).stat().st_mode & 0o7777 == 0o1777
    with pytest.raises(VolumeFailure, match="is not a directory"):
        await source(own(tmp_path), mine, kind="Directory")


async def test_extra_mounts_reach_the_machine_also_through_a_parent(tmp_path: Path, mine: Path) -> None:
    harness = own(tmp_path, NodeMount("/var/run/notes", str(mine / "notes")))
    assert await source(harness, "/var/run/notes", kind="File") == mine / "notes"
    data = f"{tmp_path}/data"
    inner = (await mounted(own(tmp_path, NodeMount(f"{data}/in", str(mine), readonly=True)), data))[f"/host{data}/in"]
    assert (inner.host_path, inner.readonly) == (str(mine), True)


async def test_root_has_nothing_of_the_machine_to_write_to_but_the_kernel(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(system, "mount_points", lambda: ["/", "/home", "/usr/share"])
    found = await mounted(own(tmp_path), "/")
    outside = {mount.host_path: mount.readonly for mount in found.values() if str(tmp_path) not in mount.host_path}
    assert {path for path, readonly in outside.items() if not readonly} == {"/proc", "/sys", "/dev"}
    assert {"/usr", "/usr/share", "/etc"} <= outside.keys()
    assert "/home" not in outside
    assert found["/host/dev/shm"].host_path == f"{tmp_path}/node/host-paths/dev/shm"


@pytest.mark.parametrize("path", ["/usr/bin", "/etc/passwd", *installation.needed()])
async def test_the_machines_programs_and_settings_are_read_only(tmp_path: Path, path: str) -> None:
    mount = (await mounted(own(tmp_path), path))[f"/host{path}"]
    assert (mount.host_path, mount.readonly) == (path, True)


@pytest.mark.parametrize("path", [ROOT, ROOT / "pyproject.toml", installation.prefix() + "/share"])
def test_the_users_files_beside_our_programs_are_not_the_nodes(tmp_path: Path, path: Path) -> None:
    found = own(tmp_path).volumes.claims.host.find(str(path))
    assert found.is_relative_to(tmp_path) or found.is_relative_to("/usr")


@pytest.mark.root
async def test_the_machines_private_settings_are_not_the_nodes(tmp_path: Path) -> None:
    assert "/etc/shadow" in privatefiles.in_etc()
    assert own(tmp_path).volumes.claims.host.find("/etc/shadow") == tmp_path / "node/host-paths/etc/shadow"
    for parent in ("/", "/etc"):
        assert (await mounted(own(tmp_path), parent))["/host/etc/shadow"].host_path == "/dev/null"


async def test_a_mount_in_a_private_directory_finds_its_mount_point(tmp_path: Path, mine: Path, monkeypatch) -> None:
    monkeypatch.setattr(privatefiles, "in_etc", lambda: ["/etc/ssl"])
    found = await mounted(own(tmp_path, NodeMount("/etc/ssl/mine", str(mine))), "/etc")
    assert os.listdir(found["/host/etc/ssl"].host_path) == ["mine"]
    assert found["/host/etc/ssl/mine"].host_path == str(mine)


def test_new_path_among_the_machines_settings_is_the_nodes(tmp_path: Path) -> None:
    files = own(tmp_path).volumes.claims.host
    assert files.place("/etc/new-in-test", "") == tmp_path / "node/host-paths/etc/new-in-test"
    assert not files.readonly("/etc/new-in-test")


@pytest.mark.parametrize("up", ["", "/".join([".."] * 30)], ids=["absolute", "relative"])
async def test_symlink_that_a_pod_left_stays_on_the_node(tmp_path: Path, mine: Path, up: str) -> None:
    harness = own(tmp_path)
    data = await source(harness, tmp_path / "data")
    (data / "current").symlink_to(f"{up}{mine}")
    (data / "loop").symlink_to("loop")
    assert await source(harness, tmp_path / "data/current") == Path(f"{tmp_path}/node/host-paths{mine}")
    with pytest.raises(VolumeFailure, match="symbolic links"):
        await source(harness, tmp_path / "data/loop")


async def test_data_that_an_earlier_release_left_on_the_machine_must_be_copied(tmp_path: Path, mine: Path) -> None:
    harness = own(tmp_path, host_paths="formerly-machine")
    with pytest.raises(VolumeFailure, match=f"mk8s node cp {mine} NODE:{mine}"):
        await source(harness, mine)
    assert nodecopy.main([f"--root-dir={tmp_path}/node", "--host-paths=formerly-machine", str(mine), str(mine)]) == 0
    copy = await source(harness, mine)
    assert copy != mine
    assert (copy / "notes").read_text() == "mine"
    assert await source(harness, tmp_path / "new") == copy.with_name("new")
