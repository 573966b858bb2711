"""A node for each test: a network namespace, a state directory, a runtime; purged and checked at the end.

``native`` has the native one. ``node`` is there once for each runtime: the native one, a Docker engine, and containerd by CRI.
"""

import asyncio
import os
import shutil
import subprocess
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path
from typing import Any

import grpc
import pytest

from minik8s.kubelet.cri import connect
from minik8s.kubelet.cri.containerd import purge as containerd
from minik8s.kubelet.cri.containerd.settings import ContainerdPaths
from minik8s.kubelet.cri.docker import purge as docker
from minik8s.kubelet.cri.native.places import state_directory
from minik8s.kubelet.cri.native.purge import marked_processes, purge
from minik8s.kubelet.cri.remote import logs
from minik8s.kubelet.cri.remote import purge as remote
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.criapi import (
    ContainerConfig,
    ContainerMetadata,
    ContainerState,
    ContainerStatus,
    ImageService,
    LogLimits,
    PodSandboxConfig,
    PodSandboxMetadata,
    RuntimeService,
)
from minik8s.kubelet.images import folder
from tests.imagecommand import main as images
from tests.waiting import eventually, eventually_async

IMAGE = "mk8s.local/host"
SECONDS = 20.0

pytest.register_assert_rewrite("tests.kubelet.cri.contract")

BUSYBOX = f"tests.example/busybox:{os.getpid()}"  # Docker's engine is everybody's
DOCKER = os.environ.get("DOCKER_HOST", "unix:///var/run/docker.sock")
CONTAINERD = [pytest.mark.binary("containerd", "ctr", "runc"), pytest.mark.xdist_group("containerd")]
RUNTIMES = (
    "native",
    pytest.param("docker", marks=[pytest.mark.docker, pytest.mark.xdist_group("docker runtime")]),
    pytest.param("containerd", marks=CONTAINERD),
)


@cache
def _start_grpc_threads() -> grpc.Channel:
    """Start gRPC's threads in the present network, with a channel that keeps them alive and never connects.

    They open the connections of every later test in this process, and stay in the network in which they began.
    """
    return grpc.insecure_channel("unix:/nonexistent")


@pytest.fixture
def own_network() -> Iterator[None]:
    """Run the test in a private, temporary network namespace."""
    _start_grpc_threads()
    before = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    syscalls.unshare(syscalls.CLONE_NEWNET)
    try:
        yield
    finally:
        syscalls.setns(before, syscalls.CLONE_NEWNET)
        os.close(before)


@dataclass
class Node:
    """A runtime under test, with shortcuts for common steps."""

    runtime: RuntimeService
    images: ImageService
    root_dir: str
    logs: Path

    def sandbox_config(self, name: str = "pod", **fields: Any) -> PodSandboxConfig:
        metadata = PodSandboxMetadata(name, f"uid-{name}", "default")
        fields.setdefault("hostname", name)
        return PodSandboxConfig(metadata, log_directory=str(self.logs / name), labels={"pod": name}, **fields)

    async def sandbox(self, name: str = "pod", **fields: Any) -> str:
        return await self.runtime.run_pod_sandbox(self.sandbox_config(name, **fields))

    async def create(self, sandbox: str, script: str, name: str = "main", **fields: Any) -> str:
        fields.setdefault("command", ["/bin/sh", "-c", script])
        config = ContainerConfig(
            ContainerMetadata(name), fields.pop("image", IMAGE), log_path=f"{name}.log", labels={"name": name}, **fields
        )
        return await self.runtime.create_container(sandbox, config, self.sandbox_config())

    async def run(self, sandbox: str, script: str, name: str = "main", **fields: Any) -> str:
        container = await self.create(sandbox, script, name, **fields)
        await self.runtime.start_container(container)
        return container

    async def ended(self, container: str) -> ContainerStatus:
        async def look() -> ContainerStatus | None:
            status = await self.runtime.container_status(container)
            return status if status.state is ContainerState.EXITED else None

        return await self.until(look, f"container {container[:12]} to end")

    async def until(self, look: Callable[[], Awaitable[Any]], what: str) -> Any:
        return await eventually_async(look, what, SECONDS)

    async def output(self, sandbox: str, script: str, name: str = "main", **fields: Any) -> str:
        """Run a script in a container and return its output."""
        container = await self.run(sandbox, script, name, **fields)
        status = await self.ended(container)
        await self.runtime.remove_container(container)
        text = Path(status.log_path).read_text()
        Path(status.log_path).unlink()
        return "\n".join(line.split(" ", 3)[3] for line in text.splitlines())

    async def let_it_end(self, container: str, script: str) -> None:
        """As :meth:`shell`, where the main process may end, and take the script along, before that is reported."""
        await self.runtime.exec_sync(container, ["/bin/sh", "-c", script], SECONDS)

    async def shell(self, container: str, script: str) -> str:
        out, err, code = await self.runtime.exec_sync(container, ["/bin/sh", "-c", script], SECONDS)
        assert code == 0, f"{script!r}: exit {code}: {err.decode()}"
        return out.decode().strip()


@pytest.fixture
async def native(own_network: None, tmp_path: Path) -> AsyncIterator[Node]:
    root_dir = str(tmp_path / "home" / "cluster" / "nodes" / "node-1")
    os.makedirs(root_dir)
    runtime, images = connect("native://", node_name="node-1", root_dir=root_dir, pod_cidr="10.99.3.0/24")
    await runtime.start()
    try:
        yield Node(runtime, images, root_dir, tmp_path / "logs")
    finally:
        await runtime.close()
        assert purge(root_dir) == []
        assert marked_processes(state_directory(root_dir)) == []


@pytest.fixture(scope="module")
def busybox(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return an image archive of :data:`BUSYBOX`."""
    place = tmp_path_factory.mktemp("busybox")
    root, archive = place / "root", place / "busybox.tar"
    for name in ("bin", "etc", "tmp", "root"):
        (root / name).mkdir(parents=True)
    shutil.copy(shutil.which("busybox") or "", root / "bin" / "busybox")
    listed = subprocess.run([root / "bin" / "busybox", "--list"], capture_output=True, text=True, check=True)
    for applet in {*listed.stdout.split()} - {"busybox"}:
        (root / "bin" / applet).symlink_to("busybox")
    (root / "etc" / "passwd").write_text("root:x:0:0:root:/root:/bin/sh\nmember:x:303:303::/:/bin/sh\n")
    (root / "etc" / "groups").write_text("root:x:0:\nextra:x:202:member\n")
    (root / "etc" / "group").symlink_to("groups")
    with archive.open("wb") as target:
        folder.write(root, BUSYBOX, folder.Settings(cmd=["/bin/sh"], env=["PATH=/bin"]), target)
    return archive


@dataclass
class Engine:
    """``place`` is where its images are, as a flag of ``tests.imagecommand``; ``purge`` removes what a node left."""

    endpoint: str
    place: str
    purge: Callable[[str], list[str]]


@contextmanager
def running(home: Path, command: list[str]) -> Iterator[None]:
    """Run a containerd in ``home``, and clean up after it."""
    with home.with_suffix(".log").open("wb") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            version = ["ctr", "--address", f"{home}/cri.sock", "version"]
            eventually(lambda: subprocess.run(version, capture_output=True).returncode == 0, "containerd", SECONDS)
            yield
        finally:
            process.terminate()
            process.wait()
            problems, left = containerd.purge(str(home), home), containerd.shims(ContainerdPaths(home))
            shutil.rmtree(home)
            home.with_suffix(".log").unlink()
    assert (problems, left) == ([], set())


@pytest.fixture(scope="module")
def own_containerd() -> Iterator[Path]:
    """Its folder, short as a socket's path has to be."""
    home = Path("/tmp", f"mk8s-containerd-{os.getpid()}")
    with running(home, [sys.executable, "-m", "minik8s.kubelet.cri.containerd", "--home", str(home)]):
        yield home


@pytest.fixture(scope="module", params=RUNTIMES)
def engine(request: pytest.FixtureRequest, busybox: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engine]:
    if request.param == "native":
        found = Engine("native://", f"--store={tmp_path_factory.mktemp('images')}", purge)
    elif request.param == "docker":
        found = Engine(DOCKER, f"--engine={DOCKER}", partial(docker.purge, DOCKER))
    else:
        home = request.getfixturevalue("own_containerd")
        endpoint = f"unix://{home}/cri.sock"
        found = Engine(endpoint, f"--engine={endpoint}", lambda root: asyncio.run(remote.purge(endpoint, root)))
    assert images([found.place, "load", str(busybox)]) == 0
    yield found
    assert images([found.place, "rm", BUSYBOX]) == 0


@dataclass
class AnyNode(Node):
    engine: Engine

    @classmethod
    def at(cls, engine: Engine, root_dir: str, logs: Path) -> AnyNode:
        """Create a runtime without starting it."""
        store = engine.place.partition("=")[2]
        limits = LogLimits(max_size=4096, max_files=9)
        options = {"pod_cidr": "10.98.3.0/24", "image_dir": store, "log_limits": limits}
        runtime, images = connect(engine.endpoint, node_name="any", root_dir=root_dir, **options)
        return cls(runtime, images, root_dir, logs, engine)

    async def restart(self) -> None:
        """Return the runtime as a restarted kubelet would find it."""
        await self.runtime.close()
        again = self.at(self.engine, self.root_dir, self.logs)
        self.runtime, self.images = again.runtime, again.images
        await self.runtime.start()

    async def create(self, sandbox: str, script: str, name: str = "main", **fields: Any) -> str:
        fields.setdefault("image", BUSYBOX)
        return await super().create(sandbox, script, name, **fields)


@pytest.fixture
async def node(
    own_network: None, engine: Engine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[AnyNode]:
    monkeypatch.setattr(logs, "PERIOD", 0.1)
    (tmp_path / "node").mkdir()
    found = AnyNode.at(engine, str(tmp_path / "node"), tmp_path / "logs")
    await found.runtime.start()
    try:
        yield found
    finally:
        await found.runtime.close()
        assert await asyncio.to_thread(engine.purge, found.root_dir) == []
