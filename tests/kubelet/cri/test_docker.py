import asyncio
import logging
import os
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.kubelet.cri import connect
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.docker.images import DockerImages
from minik8s.kubelet.cri.pauseprogram import program
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.criapi import (
    ContainerConfig,
    ContainerMetadata,
    LinuxResources,
    Mount,
    NamespaceMode,
    NotFound,
    SandboxState,
)
from tests.kubelet.cri.docker_node import ENDPOINT, IMAGE, REPOSITORY, DockerNode
from tests.kubelet.cri.docker_node import busybox as busybox
from tests.kubelet.cri.docker_node import node as node
from tests.kubelet.images.docker_registry import HTPASSWD, PRIVATE, push, serving
from tests.kubelet.images.registry_server import build, tar_of
from tests.ports import free_port
from tests.waiting import eventually

pytestmark = [pytest.mark.root, pytest.mark.docker, pytest.mark.binary("busybox")]


async def restarted(node: DockerNode, endpoint: str = ENDPOINT) -> DockerNode:
    await node.runtime.close()
    node.runtime, node.images = connect(
        endpoint, node_name="docker-test", root_dir=node.root_dir, pod_cidr="10.98.3.0/24"
    )
    await node.runtime.start()
    return node


def texts(log: str) -> list[tuple[str, str, str]]:
    return [tuple(line.split(" ", 3)[1:]) for line in Path(log).read_text().splitlines()]  # type: ignore[misc]


async def test_logs_are_neither_lost_nor_doubled_over_restarts_of_the_kubelet(node: DockerNode) -> None:
    sandbox = await node.sandbox()
    script = "i=0; while [ $i -lt 300 ]; do i=$((i+1)); echo $i; [ $((i % 10)) = 0 ] && sleep 0.05; done"
    container = await node.run(sandbox, script)
    log = (await node.runtime.container_status(container)).log_path
    for _ in range(4):
        lines = len(Path(log).read_bytes().splitlines()) if os.path.exists(log) else 0

        async def more(seen: int = lines) -> bool:
            return len(Path(log).read_bytes().splitlines()) > min(seen, 299)  # after a slow restart, it has ended

        await node.until(more, "more lines")
        await node.runtime.close()
        with open(log, "ab") as file:  # as if it had been killed in the middle of a line
            file.write(b"2026-01-01T00:00:00.0000")
        node.runtime, node.images = connect(
            ENDPOINT, node_name="docker-test", root_dir=node.root_dir, pod_cidr="10.98.3.0/24"
        )
        await node.runtime.start()
    await node.ended(container)

    async def complete() -> bool:
        return len(texts(log)) >= 300

    await node.until(complete, "the whole log")
    assert [text for _s, _t, text in texts(log)] == [str(n) for n in range(1, 301)]


async def test_restarted_kubelet_reconnects_pods_in_its_new_network_namespace(node: DockerNode) -> None:
    """As under Compose. The kubelet does not know its podCIDR before it has read its Node."""
    sandbox = await node.sandbox()
    container = await node.run(sandbox, "sleep 600")
    unfinished = await node.sandbox("unfinished")
    shutil.rmtree(Path(node.root_dir, "docker", "sandboxes", unfinished))
    await node.runtime.close()
    with open("/proc/thread-self/ns/net"):  # the previous namespace lingers, and with it the pod's old link
        syscalls.unshare(syscalls.CLONE_NEWNET)
        node.runtime, node.images = connect(ENDPOINT, node_name="docker-test", root_dir=node.root_dir)
        await node.runtime.start()
    assert (await node.runtime.pod_sandbox_status(sandbox)).ips == ["10.98.3.2"]
    with socket.create_server(("10.98.3.1", 8000)):
        await node.shell(container, "nc 10.98.3.1 8000 -e true")
    assert (await node.runtime.pod_sandbox_status(unfinished)).state is SandboxState.NOTREADY


async def test_logging_continues_in_a_new_file_after_rotation(node: DockerNode) -> None:
    sandbox = await node.sandbox()
    container = await node.run(sandbox, "echo one; while [ ! -e /go ]; do sleep 0.02; done; echo two; sleep 60")
    log = Path((await node.runtime.container_status(container)).log_path)

    async def first() -> bool:
        return log.exists() and "one" in log.read_text()

    await node.until(first, "the first line")
    await node.runtime.close()
    log.rename(log.with_name(log.name + ".20260101"))
    await restarted(node)  # with no new file yet: must not begin anew
    await node.shell(container, "touch /go")

    async def second() -> bool:
        return "two" in log.read_text()

    await node.until(second, "the second line")
    assert [text for _s, _t, text in texts(str(log))] == ["two"]


async def test_forbidden_oom_score_falls_back_to_zero_and_warns_once(
    node: DockerNode, caplog: pytest.LogCaptureFixture
) -> None:
    sandbox = await node.sandbox()
    with caplog.at_level(logging.WARNING):
        limits = LinuxResources(oom_score_adj=-997)
        said = {await node.output(sandbox, "cat /proc/self/oom_score_adj", f"c{n}", resources=limits) for n in (1, 2)}
    warned = [record for record in caplog.records if "oom_score_adj" in record.message]
    assert (said, len(warned)) in ((({"0"}), 1), (({"-997"}), 0))


async def test_host_network_pod_has_the_hostname_and_network_of_its_node(node: DockerNode) -> None:
    config = node.sandbox_config("node-7", network=NamespaceMode.NODE)
    sandbox = await node.runtime.run_pod_sandbox(config)
    fields = ContainerConfig(ContainerMetadata("main"), IMAGE, command=["sleep", "60"], log_path="main.log")
    container = await node.runtime.create_container(sandbox, fields, config)
    await node.runtime.start_container(container)
    assert await node.shell(container, "hostname") == "node-7"
    assert await node.shell(container, "readlink /proc/self/ns/net") == os.readlink("/proc/self/ns/net")
    pause = Path(f"/proc/{await node.runtime.container_pid(sandbox)}/status").read_text()
    assert "CapPrm:\t0000000000000000" in pause

    await restarted(node)
    assert (await node.runtime.pod_sandbox_status(sandbox)).state is SandboxState.READY
    syscalls.unshare(syscalls.CLONE_NEWNET)
    await restarted(node)
    assert (await node.runtime.pod_sandbox_status(sandbox)).state is SandboxState.NOTREADY


def test_the_pause_program_is_an_executable_for_each_architecture() -> None:
    for architecture, machine in (("amd64", 62), ("arm64", 183)):
        elf = program(architecture)
        assert elf[:4] == b"\x7fELF"
        assert int.from_bytes(elf[18:20], "little") == machine
        assert int.from_bytes(elf[96:104], "little") == len(elf)
    with pytest.raises(KeyError):
        program("vax")


async def test_purge_command_removes_all_containers_of_the_node(node: DockerNode) -> None:
    container = await node.run(await node.sandbox(), "trap '' TERM; sleep 60; sleep 60")
    command = [
        sys.executable,
        "-m",
        "minik8s.kubelet.cri.docker",
        "--root-dir",
        node.root_dir,
        "--endpoint",
        ENDPOINT,
        "--purge",
    ]
    done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, cwd=REPOSITORY)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    assert await node.runtime.list_pod_sandbox() == []
    with pytest.raises(NotFound):
        await node.runtime.container_status(container)


def test_subpaths_are_pinned_in_the_engine_mount_namespace(tmp_path: Path) -> None:
    """A kubelet in a container has a mount namespace of its own, as this program has."""
    (tmp_path / "volume" / "part").mkdir(parents=True)
    (tmp_path / "volume" / "part" / "file").write_text("held")
    boot = "import sys; sys.path.append(sys.argv[1]); from shim import pin; pin.run()"
    program = [sys.executable, "-I", "-S", "-c", boot, str(REPOSITORY / "kubelet" / "cri")]
    arguments = [ENDPOINT.removeprefix("unix://"), str(tmp_path / "held"), str(tmp_path / "volume"), "/part"]
    alone = ["unshare", "--mount", "--propagation", "private"]
    process = subprocess.Popen([*alone, *program, *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    with process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"mounted\n"
        assert (tmp_path / "held" / "0" / "file").read_text() == "held"
        process.communicate()
    assert not (tmp_path / "held").exists()


@pytest.fixture
def relay(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """An endpoint that a process in a private mount namespace relays to the engine."""
    monkeypatch.chdir(tmp_path)
    addresses = ["UNIX-LISTEN:docker.sock,fork", f"UNIX-CONNECT:{ENDPOINT.removeprefix('unix://')}"]
    with subprocess.Popen(["unshare", "--mount", "socat", *addresses]) as process:
        try:
            eventually(Path("docker.sock").exists, "the relay listens")
            yield "unix:///proc/self/cwd/docker.sock"
        finally:
            process.terminate()


@pytest.mark.binary("socat")
async def test_subpath_has_its_content_behind_a_socket_relay(relay: str, node: DockerNode, tmp_path: Path) -> None:
    (tmp_path / "key").write_text("content\n")
    await restarted(node, relay)
    mount = Mount("/key", str(tmp_path / "key"), volume=str(tmp_path))
    assert await node.output(await node.sandbox(), "cat /key", mounts=[mount]) == "content"


@pytest.mark.binary("docker-registry")
async def test_the_engine_pulls_from_a_private_registry_with_the_pods_credentials(tmp_path: Path) -> None:
    (tmp_path / "htpasswd").write_text(HTPASSWD)
    port, engine, login = free_port(), Engine(ENDPOINT), {"username": "me", "password": "secret"}
    images, name = DockerImages(engine), f"127.0.0.1:{port}/team/box:1.0"
    async with serving(tmp_path, PRIVATE, port=port):
        await push(
            f"127.0.0.1:{port}", "team/box", "1.0", build([tar_of(("file", name.encode()))]), auth=("me", "secret")
        )
        await engine.start()
        try:
            with pytest.raises(RuntimeServiceError, match="auth"):
                await images.pull_image(name)
            with pytest.raises(ImageNotFound):
                await images.pull_image(f"{name}-none", login)
            id = await images.pull_image(name, login)
            assert (await images.image_status(name)).id == id
            await images.remove_image(name)
            assert await images.image_status(id) is None
        finally:
            engine.close()


async def test_an_oom_kill_is_learned_by_a_kubelet_that_was_down(node: DockerNode) -> None:
    script = "while [ ! -e /tmp/go ]; do sleep 0.05; done; exec tail /dev/zero"
    container = await node.run(await node.sandbox(), script, resources=LinuxResources(memory_limit_in_bytes=16 << 20))
    await node.runtime.close()
    await asyncio.to_thread(subprocess.run, ["docker", "exec", container, "touch", "/tmp/go"], check=False)

    def has_event() -> bool:
        past = ["docker", "events", "--since=1", "--until=0s", "--filter=event=oom", f"--filter=container={container}"]
        return bool(subprocess.check_output(past))

    eventually(has_event, "the engine's event")
    await restarted(node)
    assert Path(node.root_dir, "docker/oom-kills", container).exists()
