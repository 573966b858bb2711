"""One conformance suite for all runtimes: native, Docker and containerd."""

import asyncio
import json
import os
from pathlib import Path

import pytest

from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.kubelet.container import labels
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.native.cgroups import Cgroups, detect
from minik8s.kubelet.cri.native.places import cgroup_key
from minik8s.kubelet.criapi import (
    ContainerConfig,
    ContainerMetadata,
    ContainerState,
    Device,
    LinuxResources,
    Mount,
    NamespaceMode,
    PortMapping,
    SecurityContext,
)
from minik8s.kubelet.shutdown import standin
from tests.disks import loop_device
from tests.kubelet.cri import contract
from tests.kubelet.cri.conftest import BUSYBOX, CONTAINERD, DOCKER, RUNTIMES, SECONDS, AnyNode
from tests.kubelet.cri.streams import collect, read_until
from tests.waiting import eventually_async

pytestmark = [pytest.mark.root, pytest.mark.binary("busybox")]

test_shared_namespaces = contract.test_containers_of_a_pod_share_ip_shared_memory_and_loopback
test_exit_event_and_log = contract.test_a_container_ends_with_its_exit_code_and_its_log_in_cri_format
test_stop = contract.test_stop_sends_sigterm_first_and_kills_what_ignores_it
test_security_context = contract.test_security_context_user_volumes_and_read_only_root_are_applied
test_resize = contract.test_limits_can_be_changed_while_a_container_runs
test_seccomp_and_propagation = contract.test_seccomp_profile_and_host_mounts_apply_to_the_container
test_keyrings_profile = contract.test_the_keyrings_profile_is_applied_and_allows_a_user_namespace
test_image_groups = contract.test_run_as_group_keeps_the_groups_that_the_image_gives_the_user
test_writable_layer = contract.test_the_writable_layer_is_measured_without_the_image_and_volumes
test_log_rotation = contract.test_log_rotation_loses_no_lines


async def test_restarted_kubelet_adopts_containers_without_restarting_them(node: AnyNode) -> None:
    sandbox = await node.sandbox("stays", annotations={"note": "x"})
    container = await node.run(sandbox, "sleep 60", annotations={"io.kubernetes.container.restartCount": "2"})
    before = await node.runtime.container_status(container)
    await node.restart()
    (listed,) = await node.runtime.list_pod_sandbox()
    assert (listed.id, listed.metadata.name, listed.annotations) == (sandbox, "stays", {"note": "x"})
    assert (await node.runtime.pod_sandbox_status(sandbox)).ips == ["10.98.3.2"]
    (found,) = await node.runtime.list_containers()
    assert (found.id, found.pod_sandbox_id, found.state) == (container, sandbox, ContainerState.RUNNING)
    assert found.annotations == {"io.kubernetes.container.restartCount": "2"}
    assert (await node.runtime.container_status(container)).started_at == before.started_at


@pytest.mark.parametrize("engine", [RUNTIMES[1]], indirect=True)
async def test_a_pod_runs_on_while_docker_fails_at_each_step_of_a_kubelets_start(node, monkeypatch):
    sandbox = await node.sandbox()
    container = await node.run(sandbox, "sleep 600")
    failed = set()

    def failing_once(method):
        async def call(self, subject, *arguments, **options):
            assert subject != "kill"
            if (step := repr((subject, arguments, options))) not in failed:
                failed.add(step)
                raise RuntimeServiceError("the Docker engine does not answer")
            return await method(self, subject, *arguments, **options)

        return call

    async def start():
        await node.runtime.start()
        return True

    await node.runtime.close()
    node.runtime = AnyNode.at(node.engine, node.root_dir, node.logs).runtime
    with monkeypatch.context() as patch:
        patch.setattr(Engine, "call", failing_once(Engine.call))
        patch.setattr(Engine, "inspect", failing_once(Engine.inspect))
        await eventually_async(start, "the runtime starts", ignoring=RuntimeServiceError)
    assert repr((sandbox, (), {})) in failed
    assert (await node.runtime.pod_sandbox_status(sandbox)).ips == ["10.98.3.2"]
    assert await node.shell(container, "echo alive") == "alive"
    assert sum(task.get_name() == "docker events" for task in asyncio.all_tasks()) == 1


async def test_nodes_sharing_a_runtime_list_only_their_own_containers(node: AnyNode, tmp_path: Path) -> None:
    await node.run(await node.sandbox(), "sleep 60")
    (tmp_path / "other").mkdir()
    other = AnyNode.at(node.engine, str(tmp_path / "other"), tmp_path).runtime
    await other.start()
    try:
        assert await other.list_pod_sandbox() == []
        assert await other.list_containers() == []
    finally:
        await other.close()
        assert await asyncio.to_thread(node.engine.purge, str(tmp_path / "other")) == []


async def test_memory_beyond_the_limit_is_an_oom_kill(node: AnyNode) -> None:
    limits = LinuxResources(memory_limit_in_bytes=16 << 20, cpu_shares=100, cpu_quota=50000, cpu_period=100000)
    limits.hugepage_limits = {"2MB": 4 << 20}
    # containerd hears nothing of one that falls before it has begun to listen.
    hog = "while [ ! -e /go ]; do sleep 0.02; done; exec dd if=/dev/zero of=/dev/null bs=200M count=1"
    container = await node.run(await node.sandbox(), hog, resources=limits)
    await node.let_it_end(container, "touch /go")
    assert (await node.ended(container)).exit_code == 137

    async def told_why() -> bool:
        return (await node.runtime.container_status(container)).reason == "OOMKilled"

    await node.until(told_why, "the reason, which containerd learns apart from the end")


async def test_pod_level_memory_limit_holds_its_containers(node: AnyNode) -> None:
    pod = node.sandbox_config(cpu_shares=2, memory_limit_in_bytes=32 << 20)
    sandbox = await node.runtime.run_pod_sandbox(pod)
    hog = "while [ ! -e /go ]; do sleep 0.02; done; exec dd if=/dev/zero of=/dev/null bs=200M count=1"
    unlimited = ContainerConfig(ContainerMetadata("main"), BUSYBOX, command=["/bin/sh", "-c", hog], log_path="main.log")
    container = await node.runtime.create_container(sandbox, unlimited, pod)
    await node.runtime.start_container(container)
    await node.let_it_end(container, "touch /go")
    assert (await node.ended(container)).exit_code == 137

    await node.runtime.remove_pod_sandbox(sandbox)
    [root, *_] = Cgroups(detect(), cgroup_key(node.root_dir)).directories("")
    assert not list(Path(root).glob("pod*"))


async def test_missing_command_is_reported_as_a_start_failure(node: AnyNode) -> None:
    container = await node.create(await node.sandbox(), "", command=["/no-such-program"])
    with pytest.raises(RuntimeServiceError, match="no-such-program"):
        await node.runtime.start_container(container)
    status = await node.runtime.container_status(container)
    assert status.state is ContainerState.EXITED
    docker = node.engine.endpoint == DOCKER
    assert (status.exit_code, status.reason) == ((127, "ContainerCannotRun") if docker else (128, "StartError"))


async def test_missing_image_is_reported_as_not_found(node: AnyNode) -> None:
    assert await node.images.image_status("tests.example/no-such-image") is None
    with pytest.raises(ImageNotFound):
        await node.create(await node.sandbox(), "", image="tests.example/no-such-image")
    status = await node.images.image_status(BUSYBOX)
    assert status is not None
    assert BUSYBOX in status.repo_tags
    assert status.id in {image.id for image in await node.images.list_images()}


async def test_exec_supports_streams_exit_codes_timeouts_and_tty(node: AnyNode) -> None:
    container = await node.run(await node.sandbox(), "sleep 60")
    result = await node.runtime.exec_sync(container, ["sh", "-c", "echo out; echo err >&2; exit 5"], SECONDS)
    assert result == (b"out\n", b"err\n", 5)
    with pytest.raises(TimeoutError):
        await node.runtime.exec_sync(container, ["sleep", "4321"], 0.3)
    assert "4321" not in await node.shell(container, "ps | grep -v grep")
    session = await node.runtime.exec(container, ["wc", "-c"], stdin=True, tty=False)
    await session.write_stdin(b"x" * 100_000)
    await session.close_stdin()
    assert (await collect(session))[1].strip() == b"100000"
    assert await session.wait() == 0
    terminal = await node.runtime.exec(container, ["sh"], stdin=True, tty=True)
    await terminal.resize(132, 43)
    # The size travels on another stream than the input, and may arrive later.
    await terminal.write_stdin(b"until stty size | grep '43 *132'; do sleep 0.1; done; exit 9\n")
    assert b"43 132" in (await collect(terminal))[1]
    assert await terminal.wait() == 9


async def test_attach_sees_the_output_and_feeds_the_input(node: AnyNode) -> None:
    script = "while read line; do echo got $line; done; exit 4"
    container = await node.run(await node.sandbox(), script, stdin=True, stdin_once=True)
    session = await node.runtime.attach(container, stdin=True, tty=False)
    await session.write_stdin(b"hello\n")
    assert await read_until(session, b"got hello\n") == b"got hello\n"
    await session.close_stdin()
    assert await session.wait() == 4
    assert (await node.ended(container)).exit_code == 4


async def test_attach_ends_when_the_client_closes_stdin_unless_stdinonce_is_set(node: AnyNode) -> None:
    container = await node.run(await node.sandbox(), "while read line; do echo got $line; done", stdin=True)
    for word in (b"first", b"second"):
        session = await node.runtime.attach(container, stdin=True, tty=False)
        await session.write_stdin(word + b"\n")
        await read_until(session, b"got " + word)
        await session.close_stdin()
        await collect(session)
        await session.kill()
    assert (await node.runtime.container_status(container)).state is ContainerState.RUNNING


async def test_container_can_join_the_pid_namespace_of_a_target_container(node: AnyNode) -> None:
    sandbox = await node.sandbox()
    target = await node.run(sandbox, "exec sleep 4321", "target")
    await node.run(sandbox, "exec sleep 1234", "other")
    seen = await node.shell(await node.run(sandbox, "sleep 60", "debugger", target=target), "ps")
    assert "sleep 4321" in seen
    assert "sleep 1234" not in seen


async def test_a_container_may_have_a_block_device(node: AnyNode, tmp_path: Path) -> None:
    with loop_device(tmp_path) as disk:
        own = Device("/dev/own", disk)
        container = await node.run(await node.sandbox(), "sleep 60", devices=[own])
        await node.shell(container, "echo written | dd of=/dev/own")
        assert Path(disk).read_bytes()[:8] == b"written\n"


async def test_container_gets_cdi_devices(node: AnyNode) -> None:
    # containerd 2.1 panics on a one-letter class
    kind = f"tests{os.getpid()}.example/tun"
    folder = Path("/var/run/cdi")
    node_of_its_own = {"path": "/dev/own", "hostPath": "/dev/net/tun", "permissions": "rw"}
    edits = {"env": ["OWN=yes"], "deviceNodes": [node_of_its_own]}
    folder.mkdir(exist_ok=True)
    file = folder / f"{kind.partition('/')[0]}.json"
    file.write_text(
        json.dumps({"cdiVersion": "0.5.0", "kind": kind, "devices": [{"name": "one", "containerEdits": edits}]})
    )
    try:
        container = await node.run(await node.sandbox(), "sleep 60", cdi_devices=[f"{kind}=one"])
        assert await node.shell(container, "exec 3<>/dev/own && echo $OWN") == "yes"
    finally:
        file.unlink()


async def test_cpuset_is_applied_and_can_be_updated(node: AnyNode) -> None:
    sandbox = await node.sandbox()
    pinned = LinuxResources(cpuset_cpus="1")
    container = await node.run(sandbox, "sleep 60", "pinned", resources=pinned)
    free = await node.run(sandbox, "sleep 60", "free")
    first = "grep Cpus_allowed_list /proc/1/status | cut -f2"
    both = "grep -h Cpus_allowed_list /proc/1/status /proc/self/status | cut -f2"
    assert (await node.shell(container, both)).split() == ["1", "1"]
    for cpus in ("0", "0-1"):
        for one in (container, free):
            await node.runtime.update_container_resources(one, LinuxResources(cpuset_cpus=cpus))
        assert (await node.shell(container, both)).split() == [cpus, cpus]
        assert await node.shell(free, first) == cpus


async def test_ports_are_forwarded_and_usage_is_reported(node: AnyNode) -> None:
    sandbox = await node.sandbox()
    container = await node.run(sandbox, "while :; do echo pong | nc -l -p 8123; done")

    async def answer() -> bytes | None:
        try:
            reader, writer = await node.runtime.port_forward(sandbox, 8123)
        except RuntimeServiceError:
            return None
        data = await reader.readline()
        writer.close()
        return data

    assert await node.until(answer, "the server in the pod to answer") == b"pong\n"
    (stats,) = await node.runtime.list_container_stats()
    assert (stats.id, stats.name) == (container, "main")
    assert stats.memory_working_set_bytes > 0


async def test_pause_process_reaps_orphans_in_a_shared_pid_namespace(node: AnyNode) -> None:
    config = node.sandbox_config("procs", pid=NamespaceMode.POD)
    sandbox = await node.runtime.run_pod_sandbox(config)

    async def run(name: str, script: str) -> str:
        fields = ContainerConfig(ContainerMetadata(name), BUSYBOX, command=["sh", "-c", script], log_path=f"{name}.log")
        container = await node.runtime.create_container(sandbox, fields, config)
        await node.runtime.start_container(container)
        return container

    await run("one", "exec sleep 61")
    two = await run("two", "(sleep 0.01 &); exec sleep 62")
    assert "sleep 61" in await node.shell(two, "ps")

    async def no_zombie() -> bool:
        return " Z" not in await node.shell(two, "ps -o stat,args")

    await node.until(no_zombie, "the orphan to be reaped")


async def test_container_is_stopped_with_its_configured_stop_signal(node: AnyNode) -> None:
    script = "trap 'exit 5' USR1; touch /set; while :; do sleep 0.02; done"
    container = await node.run(await node.sandbox(), script, stop_signal="SIGUSR1")
    await node.shell(container, "while [ ! -e /set ]; do sleep 0.02; done")
    await node.runtime.stop_container(container, SECONDS)
    assert (await node.runtime.container_status(container)).exit_code == 5


async def test_subpath_is_mounted_and_symlinks_cannot_escape_the_volume(node: AnyNode, tmp_path: Path) -> None:
    volume = tmp_path / "volume"
    (volume / "part").mkdir(parents=True)
    (volume / "part" / "file").write_text("held\n")
    (volume / "escape").symlink_to("/etc")
    sandbox = await node.sandbox()
    part = Mount("/v", str(volume / "part"), volume=str(volume))
    assert await node.output(sandbox, "cat /v/file", mounts=[part]) == "held"
    with pytest.raises(RuntimeServiceError):
        await node.run(sandbox, "true", "thief", mounts=[Mount("/v", str(volume / "escape"), volume=str(volume))])


async def test_a_pod_on_the_hosts_network_runs_and_has_no_address_of_its_own(node: AnyNode) -> None:
    shared = {"network": NamespaceMode.NODE, "pid": NamespaceMode.NODE, "ipc": NamespaceMode.NODE}
    config = node.sandbox_config("shared", **shared)
    sandbox = await node.runtime.run_pod_sandbox(config)
    fields = ContainerConfig(ContainerMetadata("main"), BUSYBOX, command=["sleep", "60"], log_path="main.log")
    container = await node.runtime.create_container(sandbox, fields, config)
    await node.runtime.start_container(container)
    assert (await node.runtime.pod_sandbox_status(sandbox)).ips == []
    assert f" {os.getpid()} " in await node.shell(container, "ps -o pid,args | sed 's/^ */ /'")


# Docker asks for more capabilities than a machine may have to give.
@pytest.mark.parametrize("engine", ["native", pytest.param("containerd", marks=CONTAINERD)], indirect=True)
async def test_privileged_container_can_do_what_unprivileged_ones_cannot(node: AnyNode) -> None:
    config = node.sandbox_config("strong", privileged=True)
    sandbox = await node.runtime.run_pod_sandbox(config)
    for name, privileged in (("strong", True), ("weak", False)):
        security = SecurityContext(privileged=privileged, seccomp_profile="runtime/default")
        fields = ContainerConfig(ContainerMetadata(name), BUSYBOX, command=["sleep", "60"], security=security)
        container = await node.runtime.create_container(sandbox, fields, config)
        await node.runtime.start_container(container)
        script = "mkdir -p /m; mount -t tmpfs x /m 2>/dev/null && echo mounted || echo refused"
        assert await node.shell(container, script) == ("mounted" if privileged else "refused")


async def test_sysctls_apply_only_to_the_pod(node: AnyNode) -> None:
    show = "cat /proc/sys/net/ipv4/ip_local_port_range"
    sandbox = await node.sandbox("tuned", sysctls={"net.ipv4.ip_local_port_range": "20000 20100"})
    assert (await node.output(sandbox, show, "tuned")).split() == ["20000", "20100"]
    assert (await node.output(await node.sandbox("other"), show, "other")).split() != ["20000", "20100"]
    assert Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split() != ["20000", "20100"]


async def test_host_port_forwards_to_the_pod(node: AnyNode) -> None:
    sandbox = await node.sandbox("server", port_mappings=[PortMapping(8080, 8099)])
    await node.run(sandbox, "while :; do echo pong | nc -l -p 8080; done")
    ask = "until nc 10.98.3.1 8099 < /dev/null | grep pong; do sleep 0.1; done"
    assert await node.output(await node.sandbox("client"), ask, "client") == "pong"


async def test_a_container_does_not_run_without_the_apparmor_profile_that_it_names(node: AnyNode) -> None:
    security = SecurityContext(apparmor_profile="localhost/mk8s-no-such-profile")
    with pytest.raises(RuntimeServiceError, match=r"(?i)apparmor"):
        await node.run(await node.sandbox(), "true", security=security)


async def test_without_a_kubelet_containers_get_their_signal_and_their_grace_period(node: AnyNode, capsys) -> None:
    sandbox = await node.sandbox()
    script = "trap 'exit 7' TERM; touch /ready; sleep 600 & wait"
    container = await node.run(sandbox, script, annotations={labels.GRACE_PERIOD: "120"})
    await node.shell(container, "until [ -e /ready ]; do sleep 0.05; done")
    capsys.readouterr()
    await standin.stop_pods(node.engine.endpoint, node.root_dir, 90)
    first, last = map(json.loads, capsys.readouterr().out.splitlines())
    assert (len(first["running"]), first["seconds"]) == (1, 90)
    assert (last["running"], last["killed"]) == ([], [])
    assert (await node.ended(container)).exit_code == 7
