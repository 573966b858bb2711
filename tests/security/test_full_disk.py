"""Tests that a full or corrupt disk never kills a running container, and that partial state is never trusted."""

import asyncio
import contextlib
import os
import signal
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri import connect
from minik8s.kubelet.cri.native.places import state_directory
from minik8s.kubelet.cri.native.purge import marked_processes, purge
from minik8s.kubelet.cri.shim.processes import start_time
from minik8s.kubelet.criapi import ContainerState, PortMapping, SandboxState
from tests.e2e.conftest import start_and_purge
from tests.e2e.running import Running
from tests.kubelet.cri.conftest import Node, own_network
from tests.kubelet.cri.docker_node import busybox
from tests.kubelet.cri.docker_node import node as engine
from tests.waiting import eventually

__all__ = ["busybox", "engine", "own_network"]

pytestmark = pytest.mark.root

FOREVER = "trap 'exit 7' TERM; while true; do sleep 0.05; done"


def fill(disk: Path) -> None:
    with open(disk / "filler", "ab", buffering=0) as file:
        for size in (1 << 20, 4096, 1):
            with contextlib.suppress(OSError):
                while True:
                    file.write(bytes(size))


@contextlib.contextmanager
def mounted(place: Path, size: str) -> Iterator[Path]:
    """Mount a temporary filesystem of the given size."""
    place.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", place], check=True)
    try:
        yield place
    finally:
        subprocess.run(["umount", "--lazy", place], check=True)


class SmallNode(Node):
    """A runtime whose node has a disk of a few megabytes."""

    disk: Path

    def fill(self) -> None:
        fill(self.disk)

    def empty(self) -> None:
        (self.disk / "filler").unlink()

    async def next_kubelet(self) -> None:
        await self.runtime.close()
        self.runtime, self.images = connected(self.root_dir)
        await self.runtime.start()

    def process(self, container: str) -> int:
        return self.runtime._node.records.containers[container].pid  # type: ignore[attr-defined, no-any-return]

    def file(self, kind: str, id: str, name: str) -> Path:
        return Path(state_directory(self.root_dir), kind, id, name)


def connected(root_dir: str) -> Any:
    return connect("native://", node_name="node-1", root_dir=root_dir, pod_cidr="10.99.4.0/24")


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    with mounted(tmp_path / "disk", "3m") as place:
        yield place


@pytest.fixture
async def node(own_network: None, disk: Path, tmp_path: Path) -> AsyncIterator[SmallNode]:
    root_dir = str(disk / "nodes" / "node-1")
    os.makedirs(root_dir)
    runtime, images = connected(root_dir)
    await runtime.start()
    made = SmallNode(runtime, images, root_dir, disk / "logs")
    made.disk = disk
    try:
        yield made
    finally:
        await made.runtime.close()
        assert purge(root_dir) == []
        assert marked_processes(state_directory(root_dir)) == []


async def test_container_survives_a_full_disk_and_its_exit_is_recorded(node: SmallNode) -> None:
    container = await node.run(await node.sandbox(), FOREVER)
    status_file = Path(f"/proc/{node.process(container)}/status")

    async def traps() -> bool:
        caught = int(status_file.read_text().partition("SigCgt:")[2].split()[0], 16)
        return bool(caught & 1 << signal.SIGTERM - 1)

    await node.until(traps, "the shell to trap SIGTERM")
    node.fill()
    await node.next_kubelet()
    assert (await node.runtime.container_status(container)).state is ContainerState.RUNNING
    await node.runtime.stop_container(container, 10)
    assert (await node.runtime.container_status(container)).exit_code == 7
    await node.next_kubelet()
    status = await node.runtime.container_status(container)
    assert (status.state, status.exit_code) == (ContainerState.EXITED, 7)


async def test_pods_can_be_removed_from_a_full_disk(node: SmallNode) -> None:
    """Removing pods is how disk space is freed."""
    ports = [PortMapping(80, 30999)]
    sandbox, other = await node.sandbox(port_mappings=ports), await node.sandbox("other", port_mappings=ports)
    container = await node.run(sandbox, FOREVER)
    pid = node.process(container)
    node.fill()
    await node.runtime.stop_container(container, 10)
    await node.runtime.remove_pod_sandbox(sandbox)
    assert start_time(pid) == 0
    assert [listed.id for listed in await node.runtime.list_pod_sandbox()] == [other]
    assert not node.file("sandboxes", sandbox, "").exists()
    assert node.runtime._node.network.addresses_of(sandbox) == []  # type: ignore[attr-defined]


async def test_start_failure_on_a_full_disk_is_reported_and_leaks_nothing(node: SmallNode) -> None:
    sandbox = await node.sandbox()
    container = await node.create(sandbox, FOREVER)
    directories = [Path(state_directory(node.root_dir), kind) for kind in ("sandboxes", "containers")]
    before = [sorted(os.listdir(directory)) for directory in directories]
    node.fill()
    with pytest.raises(RuntimeServiceError, match="No space left on device"):
        await node.sandbox("late")
    with pytest.raises(RuntimeServiceError, match="No space left on device"):
        await node.create(sandbox, FOREVER, "late")
    assert [sorted(os.listdir(directory)) for directory in directories] == before
    with pytest.raises(RuntimeServiceError, match="No space left on device"):
        await node.runtime.start_container(container)
    node.empty()
    assert (await node.runtime.container_status(container)).state is ContainerState.EXITED
    assert await node.output(sandbox, "echo works", "after") == "works"


@pytest.mark.parametrize("damage", ["nothing", "half", "garbage", "another shape"])
async def test_corrupt_records_do_not_kill_running_containers(
    node: SmallNode, damage: str, caplog: pytest.LogCaptureFixture
) -> None:
    sandbox = await node.sandbox()
    container = await node.run(sandbox, FOREVER)
    pid, ip = node.process(container), (await node.runtime.pod_sandbox_status(sandbox)).ips
    records = [
        node.file("sandboxes", sandbox, "sandbox.json"),
        node.file("containers", container, "container.json"),
        node.file("containers", container, "started"),
    ]
    for record in records:
        whole = record.read_bytes()
        spoilt = {"nothing": b"", "half": whole[: len(whole) // 2], "garbage": b"\xff\0" * 99, "another shape": b"[1]"}
        record.write_bytes(spoilt[damage])
    await node.next_kubelet()
    assert start_time(pid)
    status = await node.runtime.container_status(container)
    assert (status.state, node.process(container)) == (ContainerState.RUNNING, pid)
    assert await node.shell(container, "echo still here") == "still here"
    found = await node.runtime.pod_sandbox_status(sandbox)
    assert (found.state, found.ips) == (SandboxState.READY, ip)
    for record in records[:2]:
        assert record.with_name(record.name + ".damaged").exists()
        assert f"{record} is damaged" in caplog.text
    await node.runtime.stop_container(container, 10)
    assert (await node.runtime.container_status(container)).exit_code == 7


async def test_running_container_without_a_readable_record_is_left_alone(node: SmallNode) -> None:
    """Its processes and its folder: whatever destroyed every record of it may be temporary."""
    container = await node.run(await node.sandbox(), FOREVER)
    pid = node.process(container)
    for file in node.file("containers", container, "").glob("container.json*"):
        file.write_bytes(b"")
    await node.next_kubelet()
    await asyncio.sleep(0)
    assert start_time(pid)
    assert node.file("containers", container, "upper").exists()
    for file in node.file("containers", container, "").glob("container.json*"):
        file.unlink()
    await node.next_kubelet()
    assert start_time(pid)
    assert node.file("containers", container, "upper").exists()


async def test_no_two_pods_get_one_address_when_the_list_of_addresses_is_lost(node: SmallNode) -> None:
    sandbox = await node.sandbox()
    taken = (await node.runtime.pod_sandbox_status(sandbox)).ips
    for file in node.file("network", "", "").iterdir():
        if file.is_file() and not file.is_symlink():
            file.write_bytes(b"\0")
    await node.next_kubelet()
    assert (await node.runtime.pod_sandbox_status(sandbox)).ips == taken
    for number in range(3):
        again = await node.sandbox(f"next{number}")
        assert (await node.runtime.pod_sandbox_status(again)).ips != taken


@pytest.fixture
def small_cluster(tmp_path: Path) -> Iterator[Running]:
    with mounted(tmp_path / "home", "80m") as home:
        yield from start_and_purge(home, "small")


@pytest.mark.cluster
def test_cluster_recovers_from_a_full_disk_once_space_is_freed(small_cluster: Running) -> None:
    """Crashed components recover without intervention, and pods keep running."""
    cluster = small_cluster
    cluster.up()
    flags = ("--image=mk8s.local/host", "--image-pull-policy=IfNotPresent", "--command", "--", "sleep", "600")
    cluster.kubectl("run", "steady", *flags)
    cluster.kubectl("wait", "--for=condition=Ready", "pod/steady", "--timeout=60s", timeout=70)
    before = cluster.get("pod", "steady")["status"]["containerStatuses"]
    fill(cluster.parent)
    for name in ("kubelet-node-1", "apiserver-0", "etcd-0", "supervisor"):
        fallen = cluster.record(name)
        fallen.kill()
        eventually(lambda name=name, pid=fallen.pid: cluster.record(name).pid != pid, f"{name} was started again")
    (cluster.parent / "filler").unlink()
    eventually(cluster.healthy, "the cluster is healthy")
    assert cluster.get("pod", "steady")["status"]["containerStatuses"] == before


@pytest.mark.docker
@pytest.mark.binary("busybox")
async def test_docker_log_is_copied_completely_once_disk_space_is_freed(engine: Node, disk: Path) -> None:
    """Docker keeps the log while the node's disk is full."""
    engine.logs = disk
    script = f"echo 0; while [ ! -e /go ]; do sleep 0.02; done; for i in $(seq 99); do echo $i {'x' * 999}; done; touch /said"
    container = await engine.run(await engine.sandbox(), script + "; sleep 60")
    log = Path((await engine.runtime.container_status(container)).log_path)

    def numbers() -> list[str]:
        return [line.split(" ")[3] for line in log.read_text().splitlines()] if log.exists() else []

    async def begun() -> bool:
        return numbers() == ["0"]

    async def complete() -> bool:
        return "99" in numbers()

    await engine.until(begun, "the first line")
    fill(disk)
    await engine.shell(container, "touch /go; while [ ! -e /said ]; do sleep 0.02; done")
    assert "99" not in numbers()
    (disk / "filler").unlink()
    await engine.until(complete, "the last line")
    assert numbers() == [str(n) for n in range(100)]
