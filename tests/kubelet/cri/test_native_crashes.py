"""Tests that the native runtime survives crashes of the kubelet, monitor and spawner, and reboots; and that purge
cleans up.
"""

import asyncio
import os
import resource
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.kubelet.cri import connect
from minik8s.kubelet.cri.native.places import state_directory
from minik8s.kubelet.cri.native.purge import marked_processes
from minik8s.kubelet.cri.native.spawning import receive
from minik8s.kubelet.cri.native.spec import pause_spec
from minik8s.kubelet.cri.shim.processes import kill_process, start_time
from minik8s.kubelet.criapi import ContainerState, LinuxResources, SandboxState
from tests.kubelet.cri.conftest import SECONDS, Node

pytestmark = pytest.mark.root


async def next_kubelet(node: Node) -> Node:
    """Simulate kill -9: open a new runtime on the same directory without closing the old one."""
    old = node.runtime
    runtime, images = connect("native://", node_name="node-1", root_dir=node.root_dir, pod_cidr="10.99.3.0/24")
    await old.close()
    await runtime.start()
    node.runtime, node.images = runtime, images
    return node


async def test_the_next_kubelet_knows_which_sandboxes_were_stopped(native: Node) -> None:
    running = await native.sandbox("running")
    stopped = await native.sandbox("stopped")
    addresses = (await native.runtime.pod_sandbox_status(running)).ips
    await native.runtime.stop_pod_sandbox(stopped)
    await next_kubelet(native)

    async def is_stopped() -> bool:
        return (await native.runtime.pod_sandbox_status(stopped)).state is SandboxState.NOTREADY

    await native.until(is_stopped, "the sandbox to be not ready")
    status = await native.runtime.pod_sandbox_status(running)
    assert (status.state, status.ips) == (SandboxState.READY, addresses)


async def test_containers_outlive_a_kubelet_that_is_killed(native: Node, tmp_path: Path) -> None:
    """A kubelet in a process of its own starts a pod and is killed with SIGKILL; ours takes the pod over."""
    script = f"""
import asyncio, os, signal, sys
sys.path.insert(0, {str(Path(__file__).parents[3])!r})
from pathlib import Path
from minik8s.kubelet.cri import connect
from minik8s.kubelet.cri.shim.processes import start_time
from tests.kubelet.cri.conftest import Node
async def main():
    runtime, images = connect("native://", node_name="node-1", root_dir={native.root_dir!r}, pod_cidr="10.99.3.0/24")
    await runtime.start()
    node = Node(runtime, images, {native.root_dir!r}, Path({str(native.logs)!r}))
    sandbox = await node.sandbox("survivor")
    await node.run(sandbox, "i=0; while [ ! -e /end ]; do i=$((i+1)); echo $i; sleep 0.01; done; exit 6", "counter")
    await node.run(sandbox, "while [ ! -e /end ]; do sleep 0.01; done; exit 7", "away")
    print("ready", flush=True)
    sys.stdin.readline()
    os.kill(os.getpid(), signal.SIGKILL)
asyncio.run(main())
"""
    pipe = asyncio.subprocess.PIPE
    kubelet = await asyncio.create_subprocess_exec(sys.executable, "-c", script, stdin=pipe, stdout=pipe)
    assert kubelet.stdout is not None
    assert await kubelet.stdout.readline() == b"ready\n"
    await kubelet.communicate(b"die\n")
    assert kubelet.returncode == -signal.SIGKILL

    await next_kubelet(native)
    (sandbox,) = await native.runtime.list_pod_sandbox()
    assert (sandbox.state, sandbox.metadata.name) == (SandboxState.READY, "survivor")
    containers = {c.metadata.name: c for c in await native.runtime.list_containers()}
    assert {c.state for c in containers.values()} == {ContainerState.RUNNING}
    counter = containers["counter"].id
    before = await native.runtime.container_status(counter)
    assert await native.shell(counter, "echo still here") == "still here"

    # It ends while no kubelet is there, and the next one knows how.
    away = containers["away"].id
    pid = native.runtime._node.records.containers[away].pid  # type: ignore[attr-defined]
    await native.shell(away, "true")
    await native.runtime.close()
    Path(f"/proc/{pid}/root/end").touch()

    async def finished() -> bool:
        return Path(native.root_dir, "native", "containers", away, "exit").exists()

    await native.until(finished, "the container to end while no kubelet is there")
    runtime, _images = connect("native://", node_name="node-1", root_dir=native.root_dir, pod_cidr="10.99.3.0/24")
    native.runtime = runtime
    await runtime.start()
    assert (await runtime.container_status(away)).exit_code == 7
    after = await runtime.container_status(counter)
    assert (after.state, after.started_at) == (ContainerState.RUNNING, before.started_at)
    await native.let_it_end(counter, "touch /end")
    assert (await native.ended(counter)).exit_code == 6
    numbers = [int(line.split(" ", 3)[3]) for line in Path(after.log_path).read_text().splitlines()]
    assert numbers == list(range(1, len(numbers) + 1))


async def test_killing_the_monitor_kills_the_container_and_reports_its_exit(native: Node) -> None:
    container = await native.run(await native.sandbox(), "sleep 60")
    pid = native.runtime._node.records.containers[container].pid  # type: ignore[attr-defined]
    monitor = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
    os.kill(monitor, signal.SIGKILL)
    status = await native.ended(container)
    assert (status.exit_code, status.reason) == (137, "Error")
    assert "shim ended" in status.message

    async def gone() -> bool:
        return start_time(pid) == 0

    await native.until(gone, "the container's process to be gone")


async def test_a_container_runs_on_while_its_monitor_is_paused_or_drops_the_connection(native):
    """A monitor drops a kubelet that has stopped reading."""
    container = await native.run(await native.sandbox(), "sleep 600")
    pid = native.runtime._node.records.containers[container].pid
    monitor = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
    os.kill(monitor, signal.SIGSTOP)
    try:
        await next_kubelet(native)
        assert (await native.runtime.container_status(container)).state is ContainerState.RUNNING
    finally:
        os.kill(monitor, signal.SIGCONT)
    connection = native.runtime._containers._shims[container]
    connection._socket.shutdown(socket.SHUT_WR)  # so that the monitor closes it
    await connection.ended.wait()
    assert await native.shell(container, "echo alive") == "alive"
    await native.runtime.stop_container(container, 0)
    assert (await native.ended(container)).message == ""


async def test_a_sandbox_stays_ready_while_the_kubelet_can_open_no_file(native):
    await native.sandbox()
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (1, limits[1]))
    try:
        [sandbox] = await native.runtime.list_pod_sandbox()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert sandbox.state is SandboxState.READY


async def test_a_killed_spawner_is_replaced(native: Node) -> None:
    sandbox = await native.sandbox()
    first = await native.run(sandbox, "sleep 60", "first")
    os.kill(native.runtime._node.spawner._pid, signal.SIGKILL)  # type: ignore[attr-defined]
    assert await native.output(sandbox, "echo works", "second") == "works"
    assert (await native.runtime.container_status(first)).state is ContainerState.RUNNING


async def test_reboot_marks_containers_exited_and_frees_pod_ips(native: Node) -> None:
    sandbox = await native.sandbox()
    container = await native.run(sandbox, "sleep 60")
    await native.runtime.close()
    pids = marked_processes(state_directory(native.root_dir))
    for pid in pids:
        kill_process(pid)  # the spawner may have exited by itself

    async def dead() -> bool:
        return not any(map(start_time, pids))  # an exiting process loses its marker before its sockets

    await native.until(dead, "the node's processes to be gone")
    runtime, _images = connect("native://", node_name="node-1", root_dir=native.root_dir, pod_cidr="10.99.3.0/24")
    native.runtime = runtime
    await runtime.start()
    assert (await runtime.pod_sandbox_status(sandbox)).state is SandboxState.NOTREADY
    status = await runtime.container_status(container)
    assert (status.state, status.exit_code) == (ContainerState.EXITED, 137)
    assert runtime._node.network._ipam.owners() == {}  # type: ignore[attr-defined]
    await runtime.remove_pod_sandbox(sandbox)
    assert await native.output(await native.sandbox("next"), "echo works") == "works"


async def test_incomplete_records_are_removed_at_startup(native: Node) -> None:
    for kind in ("sandboxes", "containers"):
        Path(native.root_dir, "native", kind, "torn").mkdir()
    Path(native.root_dir, "native", "containers", "torn", ".container.json.1").write_text('{"id": "to')
    await next_kubelet(native)
    assert await native.runtime.list_containers() == []
    assert not Path(native.root_dir, "native", "containers", "torn").exists()


async def test_a_pause_process_ends_if_the_kubelet_goes_before_recording_it(native: Node) -> None:
    node = native.runtime._node
    recorded = node.records.sandboxes[await native.sandbox("recorded")]
    for extra in ([], ["pid"]):
        spec = pause_spec(recorded, node.state_dir)
        spec["new"] = [kind for kind in spec["new"] if kind != "pid"] + extra
        messages = {}
        with await node.spawner.spawn("pause", spec) as connection:  # closed, as by the kubelet's death
            while not {"pid", "prepared"} <= messages.keys():
                messages |= (await receive(connection))[0]
            assert start_time(messages["pid"])

        async def has_ended(pid: int = messages["pid"]) -> bool:
            return not start_time(pid)

        await native.until(has_ended, "the unrecorded pause process to end")
    assert start_time(recorded.pid) == recorded.start_time


async def test_a_pod_cgroup_without_a_sandbox_is_removed_at_startup(native: Node) -> None:
    cgroups = native.runtime._node.cgroups
    recorded = cgroups.directories(native.runtime.sandbox_record(await native.sandbox()).cgroup)
    orphaned = cgroups.create("pod-of-a-killed-kubelet", LinuxResources())
    await next_kubelet(native)
    assert [os.path.exists(directory) for directory in orphaned] == [False] * len(orphaned)
    assert {os.path.exists(directory) for directory in recorded} == {True}


async def test_purge_command_cleans_up_a_running_node(native: Node) -> None:
    sandbox = await native.sandbox()
    container = await native.run(sandbox, "trap '' TERM; sleep 60; sleep 60")
    pid = native.runtime._node.records.containers[container].pid  # type: ignore[attr-defined]
    command = [sys.executable, "-m", "minik8s.kubelet.cri.native", "--root-dir", native.root_dir, "--purge"]
    done = await asyncio.to_thread(
        subprocess.run, command, capture_output=True, text=True, timeout=SECONDS, cwd=Path(__file__).parents[3]
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    assert start_time(pid) == 0
    assert not os.path.exists(state_directory(native.root_dir))
    found = [base for base, names, _ in os.walk("/sys/fs/cgroup") for name in names if name == container]
    assert found == []


async def test_shim_processes_stay_within_their_memory_budget(native: Node) -> None:
    """Private memory of a monitor: what each further container costs (a bound, not a measurement)."""
    container = await native.run(await native.sandbox(), "sleep 60")
    pid = native.runtime._node.records.containers[container].pid  # type: ignore[attr-defined]
    monitor = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1]
    rollup = Path(f"/proc/{monitor}/smaps_rollup").read_text().splitlines()
    private = sum(int(line.split()[1]) for line in rollup if line.startswith("Private_"))
    assert private < 4096


async def test_purge_finds_a_pause_process_that_hides_its_environment(
    native: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As one of another user namespace does: the records name it as well."""
    from minik8s.kubelet.cri.native import purge as purging

    sandbox = await native.sandbox()
    pid = native.runtime._node.records.sandboxes[sandbox].pid  # type: ignore[attr-defined]
    monkeypatch.setattr(purging, "marked_processes", lambda _state_dir: [])
    assert purging.recorded_processes(state_directory(native.root_dir)) == [pid]
    await asyncio.to_thread(purging.purge, native.root_dir)
    assert start_time(pid) == 0
