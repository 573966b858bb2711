"""What hostPath volumes see of a node: its own logs and kubelet directory, and paths that the machine cannot hold."""

import os
from pathlib import Path

import pytest

from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.volumes.hostpath import NodeMount
from minik8s.kubelet.volumes.manager import VolumeFailure
from minik8s.kubelet.volumes.nodefiles import NodeFiles
from tests.kubelet.volumes.harness import Harness
from tests.kubelet.volumes.nodefiles import mounted, node


@pytest.fixture
def closed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a directory that counts as another user's, even if root runs the test."""
    path = tmp_path / "closed"
    path.mkdir()
    access = os.access
    monkeypatch.setattr(os, "access", lambda at, mode: not (Path(at) == path and mode & os.W_OK) and access(at, mode))
    return path


@pytest.mark.parametrize(
    ("path", "own"),
    [
        ("/var/log", "logs"),
        ("/var/log/pods/", "logs/pods"),
        ("/var/log/containers", "logs/containers"),
        ("/var/lib/kubelet", ""),
        ("/var/lib/kubelet/device-plugins", "device-plugins"),
        ("/var/lib/kubelet/pod-resources", "pod-resources"),
        ("/var/lib/kubelet/plugins", "plugins"),
    ],
)
async def test_node_has_the_directories_that_agents_require(tmp_path: Path, path: str, own: str) -> None:
    [mount] = (await mounted(node(tmp_path), path, kind="Directory")).values()
    assert Path(mount.host_path) == tmp_path / "node" / own


async def test_log_directory_is_the_machines_only_if_it_has_one(tmp_path: Path) -> None:
    existing = next(path for path in Path("/var/log").iterdir() if path.name not in ("pods", "containers"))
    found = await mounted(node(tmp_path), "/var/log", str(existing), "/var/log/new-in-test", readOnly=True)
    assert found[f"/host{existing}"].host_path == str(existing)
    assert found["/host/var/log/new-in-test"].host_path == str(tmp_path / "node/logs/new-in-test")
    assert (tmp_path / "node/logs" / existing.name).is_dir() == existing.is_dir(), "its mount point"


async def test_read_only_parent_shows_the_nodes_directories_and_stays_unchanged(tmp_path: Path) -> None:
    machine = tmp_path / "machine"
    for name in ("var/log", "var/lib/other"):
        (machine / name).mkdir(parents=True)
    (machine / "var/lib/link").symlink_to("other")
    found = await mounted(node(tmp_path, NodeMount("/", str(machine))), "/", readOnly=True)
    cover = Path(found["/host/var/lib"].host_path)
    assert {target: mount.host_path for target, mount in found.items()} == {
        "/host": str(machine),
        "/host/var/log": str(tmp_path / "node/logs"),
        "/host/var/lib": str(cover),
        "/host/var/lib/kubelet": str(tmp_path / "node"),
        "/host/var/lib/other": str(machine / "var/lib/other"),
    }
    assert all(mount.readonly for mount in found.values())
    assert sorted(os.listdir(cover)) == ["kubelet", "link", "other"]
    assert sorted(os.listdir(machine / "var/lib")) == ["link", "other"]


async def test_nothing_is_mounted_inside_a_bidirectional_mount(tmp_path: Path) -> None:
    assert list(await mounted(node(tmp_path), "/", mountPropagation="Bidirectional")) == ["/host"]


async def test_pods_own_mount_takes_precedence(tmp_path: Path) -> None:
    machine = NodeMount("/", str(tmp_path / "machine"))
    assert list(await mounted(node(tmp_path, machine), "/var", "/var/log", "/var/lib/kubelet")) == [
        "/host/var",
        "/host/var/log",
        "/host/var/lib/kubelet",
    ]


async def test_sub_path_of_a_parent_leads_to_the_nodes_directory(tmp_path: Path) -> None:
    [mount] = (await mounted(node(tmp_path), "/var", subPath="log/pods")).values()
    assert mount.host_path == str(tmp_path / "node/logs/pods")


async def test_remapped_log_directory_still_has_the_pods_logs(tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    found = await mounted(node(tmp_path, NodeMount("/var/log", str(tmp_path / "mine"))), "/var/log")
    assert [mount.host_path for mount in found.values()] == [
        str(tmp_path / name) for name in ("mine", "node/logs/pods", "node/logs/containers")
    ]


@pytest.mark.parametrize(("kind", "later"), [("", "Directory"), ("DirectoryOrCreate", ""), ("FileOrCreate", "File")])
async def test_path_that_the_user_may_not_create_is_kept_in_the_node(
    tmp_path: Path, closed: Path, kind: str, later: str
) -> None:
    [first] = (await mounted(node(tmp_path), f"{closed}/cni/bin", kind=kind)).values()
    [second] = (await mounted(node(tmp_path), f"{closed}/cni/bin", kind=later)).values()
    assert first.host_path == second.host_path == f"{tmp_path}/node/host-paths{closed}/cni/bin"
    assert os.listdir(closed) == []


async def test_type_that_creates_nothing_fails_with_the_machines_path(tmp_path: Path, closed: Path) -> None:
    with pytest.raises(VolumeFailure, match=f"type check failed: {closed}/data is not a directory"):
        await mounted(node(tmp_path), f"{closed}/data", kind="Directory")


async def test_mount_point_that_the_user_may_not_create_is_made_in_a_cover(tmp_path: Path, closed: Path) -> None:
    (closed / "file").touch()
    found = await mounted(node(tmp_path), str(closed), f"{closed}/new/inner")
    assert Path(found[f"/host{closed}"].host_path, "new/inner").is_dir()
    assert found[f"/host{closed}/file"] == Mount(f"/host{closed}/file", str(closed / "file"))
    assert os.listdir(closed) == ["file"]


def with_cni_files(root: Path, *, runs_plugins: bool) -> Harness:
    harness = node(root)
    harness.volumes.claims.host = NodeFiles([], harness.layout, harness.layout.cni_files, runs_plugins=runs_plugins)
    return harness


async def test_network_plugins_directories_are_the_nodes_even_without_a_plugin(tmp_path: Path) -> None:
    found = await mounted(with_cni_files(tmp_path, runs_plugins=False), "/etc/cni/net.d", "/var/run/flannel", "/etc")
    assert found["/host/etc/cni/net.d"].host_path == str(tmp_path / "node/cni-files/etc/cni/net.d")
    assert found["/host/var/run/flannel"].host_path == str(tmp_path / "node/cni-files/run/flannel")
    assert str(tmp_path / "node/cni-files/etc/cni") not in [mount.host_path for mount in found.values()]


async def test_plugin_that_mounts_a_parent_or_an_unknown_directory_gets_the_nodes(tmp_path: Path) -> None:
    found = await mounted(with_cni_files(tmp_path, runs_plugins=True), "/etc", "/var/lib/new-in-test")
    assert found["/host/etc/cni"].host_path == str(tmp_path / "node/cni-files/etc/cni")
    assert found["/host/var/lib/new-in-test"].host_path == str(tmp_path / "node/cni-files/var/lib/new-in-test")
