"""What a pod may do to its own volumes moves nothing of the host into them."""

import contextlib
import os
import posix
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.container import dns
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.cri.shim import mounts, rootfs
from minik8s.kubelet.criapi import NamespaceMode
from minik8s.kubelet.volumes import atomic
from minik8s.kubelet.volumes.local import LocalVolumes, NotAVolume
from tests.kubelet.cri import conftest as cri
from tests.kubelet.cri import docker_node as docker_fixtures
from tests.kubelet.cri.docker_node import DockerNode
from tests.kubelet.volumes.harness import Harness, mounting_pod

pytestmark = pytest.mark.root

own_network, node = cri.own_network, cri.native
busybox, docker_node = docker_fixtures.busybox, docker_fixtures.node


@pytest.fixture
def stand(tmp_path: Path) -> Harness:
    return Harness(tmp_path / "kubelet")


@pytest.fixture
def secret(tmp_path: Path) -> Path:
    """A directory of the host's that no pod was given."""
    found = tmp_path / "secret"
    found.mkdir()
    (found / "key").write_text("the host's key\n")
    return found


def swap(directory: Path, target: Path) -> None:
    """What a container of the pod can do at any moment to its own volume."""
    directory.rename(directory.with_name("was-" + directory.name))
    directory.symlink_to(target)


async def test_subpath_symlink_swap_does_not_expose_the_host(node: cri.Node, stand: Harness, secret: Path) -> None:
    of = mounting_pod({"emptyDir": {}}, subPath="a/b")
    await stand.volumes.set_up(of)
    mounts = stand.volumes.mounts(of, of["spec"]["containers"][0], {})
    volume = stand.layout.volume("uid-web", "empty-dir", "v")
    (secret / "b").mkdir()
    (secret / "b" / "key").write_text("the host's key\n")
    swap(volume / "a", secret)
    sandbox = await node.sandbox()
    with pytest.raises(RuntimeServiceError, match="it became a symbolic link"):
        await node.output(sandbox, "cat /v/key; touch /v/written", mounts=mounts)
    assert not (secret / "b" / "written").exists()


def at_the_first_call(monkeypatch: pytest.MonkeyPatch, name: str, attack: Callable[[], None]) -> None:
    """Let ``attack`` happen right before the next ``os.<name>``, whoever calls it."""
    original, done = getattr(posix, name), []

    def hooked(*arguments: Any, **options: Any) -> Any:
        if not done:
            done.append(True)
            attack()
        return original(*arguments, **options)

    monkeypatch.setattr(posix, name, hooked)
    monkeypatch.setattr(os, name, hooked)


async def test_missing_directories_of_a_sub_path_are_not_made_on_the_host(
    stand: Harness, secret: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    of = mounting_pod({"emptyDir": {}}, subPath="a/b")
    await stand.volumes.set_up(of)
    volume = stand.layout.volume("uid-web", "empty-dir", "v")
    (volume / "a").mkdir()
    at_the_first_call(monkeypatch, "mkdir", lambda: swap(volume / "a", secret))
    with contextlib.suppress(ContainerFailure):
        stand.volumes.mounts(of, of["spec"]["containers"][0], {})
    assert sorted(os.listdir(secret)) == ["key"]


def test_mount_points_below_a_shared_volume_are_not_made_on_the_host(
    tmp_path: Path, secret: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The volume is a running container's too, which swaps a directory while the next container's root is built."""
    root = tmp_path / "rootfs"
    (root / "data" / "way").mkdir(parents=True)
    at_the_first_call(monkeypatch, "mkdir", lambda: swap(root / "data" / "way", secret))
    with contextlib.suppress(OSError):
        mounts.create_mount_point(rootfs.inside(str(root), "/"), "/data/way/made", directory=True)
    assert sorted(os.listdir(secret)) == ["key"]


# --- cleaning up ----------------------------------------------------------------------------------------------------


def dig(place: Path, depth: int) -> None:
    """Directories in each other, deeper than any path is long."""
    fd = os.open(place, os.O_RDONLY)
    for _ in range(depth):
        os.mkdir("d", dir_fd=fd)
        below = os.open("d", os.O_RDONLY, dir_fd=fd)
        os.close(fd)
        fd = below
    os.close(fd)


async def test_deeply_nested_directories_do_not_block_pod_removal(stand: Harness) -> None:
    of = mounting_pod({"emptyDir": {}})
    await stand.volumes.set_up(of)
    dig(stand.layout.volume("uid-web", "empty-dir", "v"), 3000)
    await stand.volumes.tear_down("uid-web")
    await stand.volumes.remove_pod_directory("uid-web")
    assert list(stand.layout.pods.iterdir()) == []


async def test_deeply_nested_directories_do_not_block_container_removal(node: cri.Node) -> None:
    sandbox = await node.sandbox()
    script = "import os\nfor _ in range(3000): os.mkdir('d'); os.chdir('d')"
    container = await node.run(sandbox, "", command=["/usr/bin/python3", "-c", script], working_dir="/tmp")
    assert (await node.ended(container)).exit_code == 0
    await node.runtime.remove_container(container)
    assert os.listdir(Path(node.root_dir) / "native" / "containers") == []


# --- what the kubelet writes ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", ["../../out", "/out", "a/../../out", "..data/x", "x" * 256, "a/" * 2048 + "x"])
def test_no_object_writes_files_outside_of_its_volume(tmp_path: Path, name: str) -> None:
    """The API server refuses such names; the kubelet does not rely on it."""
    volume = tmp_path / "a" / "volume"
    volume.mkdir(parents=True)
    with pytest.raises(OSError, match="invalid path"):
        atomic.write(volume, {name: atomic.File(b"evil", 0o644)})
    assert [path for path in tmp_path.rglob("*") if path.is_file()] == []


async def test_pod_gets_writable_copies_of_host_etc_files(node: cri.Node) -> None:
    """Of its resolver's settings and, on its network, of its names."""
    names = ["/etc/hosts", "/etc/resolv.conf"]
    sandbox = await node.sandbox(network=NamespaceMode.NODE)
    said = await node.output(sandbox, f"stat -c %i {' '.join(names)}; cat {' '.join(names)}")
    numbers, text = said.splitlines()[:2], "\n".join(said.splitlines()[2:])
    assert numbers != [str(os.stat(name).st_ino) for name in names]
    assert text.split() == "\n".join(Path(name).read_text() for name in names).split()


def test_huge_pod_hosts_file_does_not_exhaust_kubelet_memory(tmp_path: Path) -> None:
    (tmp_path / "hosts").touch()
    os.truncate(tmp_path / "hosts", 1 << 42)
    dns.write_hosts(tmp_path / "hosts", "127.0.0.1 localhost\n")
    assert (tmp_path / "hosts").read_text() == "127.0.0.1 localhost\n"


# --- a Docker engine, which takes paths only ------------------------------------------------------------------------


@pytest.mark.docker
@pytest.mark.binary("busybox")
async def test_docker_subpath_symlink_swap_does_not_expose_the_host(
    docker_node: DockerNode, stand: Harness, secret: Path
) -> None:
    of = mounting_pod({"emptyDir": {}}, subPath="a/b")
    await stand.volumes.set_up(of)
    volume = stand.layout.volume("uid-web", "empty-dir", "v")
    mounts = stand.volumes.mounts(of, of["spec"]["containers"][0], {})
    (volume / "a" / "b" / "key").write_text("the pod's own\n")
    (secret / "b").mkdir()
    (secret / "b" / "key").write_text("the host's key\n")
    sandbox = await docker_node.sandbox()
    container = await docker_node.create(sandbox, "cat /v/key; touch /v/written", mounts=mounts)
    swap(volume / "a", secret)
    await docker_node.runtime.start_container(container)
    status = await docker_node.ended(container)

    async def said() -> str:
        return Path(status.log_path).read_text()

    assert "the pod's own" in await docker_node.until(said, "the container's log")
    assert not (secret / "b" / "written").exists()
    with pytest.raises(RuntimeServiceError, match="it became a symbolic link"):
        await docker_node.create(sandbox, "true", "again", mounts=mounts)
    assert str(volume) not in Path("/proc/self/mountinfo").read_text()


# --- directories of the node that are volumes -----------------------------------------------------------------------


@pytest.mark.parametrize("name", ["..", ".", "", "../pods", "a/b", "/etc", "a..b", "A", "x" * 254, "a\n"])
async def test_volume_name_cannot_traverse_out_of_the_pod_directory(tmp_path: Path, name: str) -> None:
    local = LocalVolumes(tmp_path / "kubelet")
    with pytest.raises(NotAVolume):
        local.make(name)
    with pytest.raises(NotAVolume):
        await local.remove(name)


async def test_volume_removal_does_not_follow_symlinks(tmp_path: Path, secret: Path) -> None:
    (tmp_path / "kubelet").mkdir()
    local = LocalVolumes(tmp_path / "kubelet")
    volume, other = local.make("pvc-1"), local.make("pvc-2")
    (other / "file").touch()
    (volume / "host").symlink_to(secret)
    (volume / "neighbour").symlink_to("../pvc-2")
    dig(volume, 3000)
    await local.remove("pvc-1")
    await local.remove("pvc-1")
    volume.symlink_to(secret)
    await local.remove("pvc-1")
    assert not volume.exists()
    assert (secret / "key").exists()
    assert (other / "file").exists()
