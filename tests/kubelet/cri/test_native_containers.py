import asyncio
import json
import os
import stat
from pathlib import Path

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.criapi import ContainerState, ContainerUser, Device, LinuxResources, Mount, SecurityContext
from minik8s.util.linux.cgroups import Hierarchies
from tests import host
from tests.kubelet.cri.conftest import SECONDS, Node
from tests.waiting import eventually_async

pytestmark = pytest.mark.root


async def test_container_state_goes_from_created_to_running_to_exited(native: Node) -> None:
    sandbox = await native.sandbox()
    container = await native.create(sandbox, "sleep 60")
    states = [(await native.runtime.container_status(container)).state]
    await native.runtime.start_container(container)
    states.append((await native.runtime.container_status(container)).state)
    await native.runtime.stop_container(container, 0)
    states.append((await native.runtime.container_status(container)).state)
    assert states == [ContainerState.CREATED, ContainerState.RUNNING, ContainerState.EXITED]


async def test_container_exit_publishes_an_event(native: Node) -> None:
    sandbox = await native.sandbox()
    events = native.runtime.events()
    container = await native.run(sandbox, "exit 0")
    seen = []
    async with asyncio.timeout(SECONDS):
        async for event in events:
            seen.append((event.container_id, event.type))
            if event.type == "CONTAINER_STOPPED_EVENT":
                break
    assert seen == [
        (container, "CONTAINER_CREATED_EVENT"),
        (container, "CONTAINER_STARTED_EVENT"),
        (container, "CONTAINER_STOPPED_EVENT"),
    ]
    status = await native.runtime.container_status(container)
    assert (status.state, status.exit_code, status.reason) == (ContainerState.EXITED, 0, "Completed")


async def test_a_command_that_does_not_exist_fails_the_start_with_the_reason(native: Node) -> None:
    sandbox = await native.sandbox()
    container = await native.create(sandbox, "", command=["no-such-program"])
    with pytest.raises(RuntimeServiceError, match='"no-such-program": executable file not found in \\$PATH'):
        await native.runtime.start_container(container)
    status = await native.runtime.container_status(container)
    assert (status.state, status.exit_code, status.reason) == (ContainerState.EXITED, 128, "StartError")


async def test_a_program_that_the_kernel_refuses_starts_and_fails(native: Node, tmp_path: Path) -> None:
    (tmp_path / "text").write_text("no program")
    (tmp_path / "text").chmod(0o755)
    mounts = [Mount("/text", str(tmp_path / "text"))]
    sandbox = await native.sandbox()
    status = await native.ended(await native.run(sandbox, "", "refused", command=["/text"], mounts=mounts))
    assert (status.exit_code, status.reason) == (1, "Error")
    assert Path(status.log_path).read_text().endswith(" stderr F exec /text: exec format error\n")
    container = await native.run(sandbox, "sleep 600", mounts=mounts)
    assert await native.runtime.exec_sync(container, ["/text"], 60) == (b"", b"exec /text: exec format error\n", 1)
    (tmp_path / "text").write_bytes(b"#!/bin/sh\r\n")
    _, error, _ = await native.runtime.exec_sync(container, ["/text"], 60)
    assert error == b"exec /text: no such file or directory (its #! line ends in a carriage return)\n"


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"command": [""]}, 'exec: "": executable file not found'),
        ({"envs": [("KEY", "a\0b")]}, "invalid environment variable 'KEY': it contains a nul byte"),
    ],
)
async def test_a_start_error_names_what_cannot_be_passed(native: Node, fields: dict, message: str) -> None:
    with pytest.raises(RuntimeServiceError, match=message):
        await native.run(await native.sandbox(), "true", **fields)


async def test_an_exec_without_input_reads_from_dev_null_while_there_is_one(native: Node) -> None:
    container = await native.run(await native.sandbox(), "sleep 600")
    kind = "cat; stat -L -c %F /proc/self/fd/0"
    assert await native.shell(container, f"{kind}; rm /dev/null; mkfifo /dev/null") == "character special file"
    assert await native.shell(container, kind) == "fifo"


@pytest.mark.parametrize("path", ["/dev/own/zero", "/dev/shm/zero", "/elsewhere/zero"])
async def test_a_container_cannot_change_the_mode_of_an_assigned_device(
    native: Node, tmp_path: Path, path: str
) -> None:
    device = tmp_path / "dev" / "zero"
    device.parent.mkdir()
    syscalls.mount("tmpfs", str(device.parent), "tmpfs")  # the temporary directory may be mounted nodev
    try:
        os.mknod(device, stat.S_IFCHR | 0o600, os.makedev(1, 5))
        script = f"chmod 666 {path} 2>/dev/null; echo > {path} && head -c 3 {path} | wc -c"
        assert await native.output(await native.sandbox(), script, devices=[Device(path, str(device))]) == "3"
        assert stat.S_IMODE(device.stat().st_mode) == 0o600
    finally:
        syscalls.umount(str(device.parent))


async def test_memory_beyond_the_limit_is_an_oom_kill(native: Node) -> None:
    sandbox = await native.sandbox()
    hog = ["python3", "-c", "x = bytearray(200 << 20)"]
    container = await native.run(sandbox, "", command=hog, resources=LinuxResources(memory_limit_in_bytes=48 << 20))
    status = await native.ended(container)
    assert (status.exit_code, status.reason) == (137, "OOMKilled")


async def test_start_within_too_little_memory_names_the_limit(native: Node) -> None:
    """A limit of ``128m`` instead of ``128Mi`` is one byte."""
    with pytest.raises(RuntimeServiceError, match=r"OOM-killed \(memory limit too low\?\)"):
        await native.run(await native.sandbox(), "true", resources=LinuxResources(memory_limit_in_bytes=1))


async def test_containers_share_the_limits_of_their_pod(native: Node) -> None:
    sandbox = await native.sandbox(memory_limit_in_bytes=96 << 20, cpu_quota=50000)
    limits = LinuxResources(memory_limit_in_bytes=96 << 20, cpu_quota=50000, cpu_period=100000)
    hog = ["python3", "-c", "import time; x = b'x' * (60 << 20); time.sleep(600)"]
    containers = [await native.run(sandbox, "", name, command=hog, resources=limits) for name in ("a", "b")]

    async def is_one_killed() -> bool:
        return "OOMKilled" in [(await native.runtime.container_status(one)).reason for one in containers]

    await native.until(is_one_killed, "their sum to exceed the pod's limit")


async def test_limits_reach_the_container_and_can_be_changed_while_it_runs(native: Node) -> None:
    sandbox = await native.sandbox()
    limits = LinuxResources(memory_limit_in_bytes=64 << 20, cpu_quota=50000, cpu_period=100000, pids_limit=50)
    container = await native.run(sandbox, "sleep 60", resources=limits)
    version_1 = os.path.exists("/sys/fs/cgroup/memory/memory.limit_in_bytes")
    show = "cat /sys/fs/cgroup/memory/memory.limit_in_bytes" if version_1 else "cat /sys/fs/cgroup/memory.max"
    assert await native.shell(container, show) == str(64 << 20)
    for size in (96 << 20, 32 << 20):
        await native.runtime.update_container_resources(container, LinuxResources(memory_limit_in_bytes=size))
        assert await native.shell(container, show) == str(size)


async def test_usage_is_reported_for_running_containers(native: Node) -> None:
    sandbox = await native.sandbox()
    container = await native.run(sandbox, "sleep 60")

    async def counted():
        (stats,) = await native.runtime.list_container_stats()
        return stats.memory_working_set_bytes > 0 and stats.cpu_usage_nano_seconds > 0 and stats

    stats = await eventually_async(counted, "the kernel has counted memory and CPU time")
    assert (stats.id, stats.name) == (container, "main")
    assert stats.memory_usage_bytes >= stats.memory_working_set_bytes


async def test_rootfs_writes_are_private_and_removed_with_the_container(native: Node) -> None:
    sandbox = await native.sandbox()
    name = f"/written-by-{os.getpid()}"
    assert await native.output(sandbox, f"echo x > {name} && cat {name}") == "x"
    assert not os.path.exists(name)
    assert "No such file" in await native.output(sandbox, f"cat {name} 2>&1")


async def test_cluster_state_directory_is_hidden_from_containers(native: Node) -> None:
    sandbox = await native.sandbox()
    home = Path(native.root_dir).parent.parent.parent
    assert await native.output(sandbox, f"ls -A {home} 2>/dev/null | wc -l") == "0"


async def test_volumes_are_mounted_and_read_only_ones_refuse_writes(native: Node, tmp_path: Path) -> None:
    (tmp_path / "volume").mkdir()
    (tmp_path / "volume" / "in").write_text("from outside\n")
    (tmp_path / "file").write_text("single file\n")
    sandbox = await native.sandbox()
    mounts = [
        Mount("/data", str(tmp_path / "volume")),
        Mount("/data/sealed/deep", str(tmp_path / "volume"), readonly=True),
        Mount("/etc/new/file.conf", str(tmp_path / "file"), readonly=True),
    ]
    script = "cat /data/in /etc/new/file.conf; echo inside > /data/out; touch /data/sealed/deep/x 2>&1; true"
    said = await native.output(sandbox, script, mounts=mounts)
    assert said.splitlines()[:2] == ["from outside", "single file"]
    assert "Read-only file system" in said
    assert (tmp_path / "volume" / "out").read_text() == "inside\n"


async def test_mount_targets_never_follow_links_out_of_the_root(native: Node, tmp_path: Path) -> None:
    volume, secret = tmp_path / "volume", tmp_path / "secret"
    volume.mkdir()
    secret.mkdir()
    (volume / "escape").symlink_to("../../../../../../.." + str(secret))
    sandbox = await native.sandbox()
    mounts = [Mount("/data", str(volume)), Mount("/data/escape/inner", str(volume))]
    assert await native.output(sandbox, "echo started", mounts=mounts) == "started"
    assert list(secret.iterdir()) == []


async def test_mounts_made_later_on_the_host_propagate_when_asked(native: Node, tmp_path: Path) -> None:
    shared = tmp_path / "shared"
    shared.mkdir()
    syscalls.mount(str(shared), str(shared), "", syscalls.MS_BIND)
    syscalls.mount("", str(shared), "", syscalls.MS_SHARED)
    try:
        (shared / "later").mkdir()
        sandbox = await native.sandbox()
        follow = [Mount("/v", str(shared), propagation="HOST_TO_CONTAINER")]
        both = [Mount("/v", str(shared), propagation="BIDIRECTIONAL")]
        container = await native.run(sandbox, "sleep 60", "follow", mounts=follow)
        alone = await native.run(sandbox, "sleep 60", "alone", mounts=[Mount("/v", str(shared))])
        privileged = SecurityContext(privileged=True)
        sharing = await native.run(sandbox, "sleep 60", "sharing", mounts=both, security=privileged)
        await native.shell(sharing, "mount -t tmpfs inner /v/later && touch /v/later/seen")
        assert await native.shell(container, "ls /v/later") == "seen"
        assert await native.shell(alone, "ls /v/later") == ""
        assert os.listdir(shared / "later") == ["seen"]
        syscalls.umount(str(shared / "later"))
        assert await native.shell(container, "ls /v/later") == ""
    finally:
        syscalls.umount(str(shared))


async def test_a_bidirectional_volume_at_dev_leaves_pod_and_node_their_own_shm(native: Node, tmp_path: Path) -> None:
    dev = tmp_path / "dev"
    dev.mkdir()
    syscalls.mount("tmpfs", str(dev), "tmpfs")
    try:
        syscalls.mount("", str(dev), "", syscalls.MS_SHARED)
        os.mknod(dev / "null", stat.S_IFCHR | 0o666, os.makedev(1, 3))
        (dev / "shm").mkdir()
        sandbox = await native.sandbox()
        await native.output(sandbox, "touch /dev/shm/of-pod")
        mounts = [Mount("/dev", str(dev), propagation="BIDIRECTIONAL")]
        fields = {"mounts": mounts, "security": SecurityContext(privileged=True)}
        with pytest.raises(RuntimeServiceError, match="would propagate to the node"):
            await native.run(sandbox, "sleep 60", "refused", **fields)
        syscalls.mount("tmpfs", str(dev / "shm"), "tmpfs")
        (dev / "shm/of-node").touch()
        container = await native.run(sandbox, "sleep 60", "sharing", **fields)
        assert await native.shell(container, "ls /dev/shm") == "of-pod"
        assert os.listdir(dev / "shm") == ["of-node"]
        await native.shell(container, "mkdir /dev/later && mount -t tmpfs inner /dev/later && touch /dev/later/seen")
        assert os.listdir(dev / "later") == ["seen"]
    finally:
        syscalls.umount(str(dev))


async def test_root_without_the_cpu_controller_reports_that_and_refuses_a_new_limit(native: Node) -> None:
    native.runtime._node.cgroups.hierarchies = Hierarchies()
    assert "cpu" in (await native.runtime.features()).unenforced_limits
    container = await native.run(await native.sandbox(), "sleep 60")
    with pytest.raises(RuntimeServiceError, match="no cgroup controller for CPU"):
        await native.runtime.update_container_resources(container, LinuxResources(cpu_quota=50_000))


async def test_volume_can_be_mounted_over_dev_shm(native: Node, tmp_path: Path) -> None:
    volume = tmp_path / "volume"
    volume.mkdir()
    (volume / "larger").touch()
    sandbox = await native.sandbox()
    assert await native.output(sandbox, "ls /dev/shm", mounts=[Mount("/dev/shm", str(volume))]) == "larger"


async def test_a_read_only_root_refuses_writes_but_not_on_volumes(native: Node, tmp_path: Path) -> None:
    sandbox = await native.sandbox()
    security = SecurityContext(readonly_rootfs=True)
    script = "touch /x 2>&1; touch /v/y && echo wrote; touch /dev/shm/z && echo shm"
    said = await native.output(sandbox, script, security=security, mounts=[Mount("/v", str(tmp_path))])
    assert "Read-only file system" in said
    assert said.splitlines()[-2:] == ["wrote", "shm"]


async def test_container_runs_as_the_security_context_user_and_groups(native: Node) -> None:
    sandbox = await native.sandbox()
    security = SecurityContext(run_as_user=1234, run_as_group=55, supplemental_groups=[66, 77], no_new_privs=True)
    script = "id -u; id -g; id -G; grep -E 'CapEff|NoNewPrivs' /proc/self/status | tr -d '\\t'"
    said = await native.output(sandbox, script, security=security)
    assert said.splitlines() == ["1234", "55", "55 66 77", "CapEff:0000000000000000", "NoNewPrivs:1"]


async def test_status_reports_the_user_that_a_container_started_with(native: Node) -> None:
    sandbox = await native.sandbox()
    security = SecurityContext(run_as_username="daemon", supplemental_groups=[66])
    container = await native.run(sandbox, "true", security=security)
    assert (await native.ended(container)).user == ContainerUser(1, 1, (1, 66))


async def test_named_user_gets_its_home_directory(native: Node) -> None:
    sandbox = await native.sandbox()
    said = await native.output(sandbox, "id -un; echo $HOME", security=SecurityContext(run_as_username="daemon"))
    assert said.splitlines() == ["daemon", "/usr/sbin"]


async def test_capabilities_are_added_and_dropped(native: Node) -> None:
    sandbox = await native.sandbox()
    show = "grep CapEff /proc/self/status | cut -f2"
    none = await native.output(sandbox, show, security=SecurityContext(drop_capabilities=["ALL"]))
    one = SecurityContext(drop_capabilities=["ALL"], add_capabilities=["NET_BIND_SERVICE"])
    assert int(none, 16) == 0
    assert int(await native.output(sandbox, show, security=one), 16) == 1 << 10
    with_admin = await native.output(sandbox, show, security=SecurityContext(add_capabilities=["NET_ADMIN"]))
    assert int(with_admin, 16) >> 12 & 1 == 1


@pytest.mark.parametrize("host_users", [True, False])
async def test_a_privileged_container_stays_in_the_nodes_cgroup_namespace(native: Node, host_users: bool) -> None:
    own = "cat memory/memory.limit_in_bytes 2>/dev/null || cat .$(sed -n 's/^0:://p' /proc/self/cgroup)/memory.max"
    script = f"readlink /proc/self/ns/cgroup; cd /sys/fs/cgroup; {own}"
    resources = LinuxResources(memory_limit_in_bytes=64 << 20)
    sandbox = await native.sandbox(host_users=host_users)
    for privileged in (True, False):
        security = SecurityContext(privileged=privileged)
        container = await native.run(sandbox, "sleep 60", f"c-{privileged}", security=security, resources=resources)
        output, _, _ = await native.runtime.exec_sync(container, ["sh", "-c", script], SECONDS)
        namespace, limit = output.decode().split()
        assert (namespace == os.readlink("/proc/self/ns/cgroup"), int(limit)) == (privileged, 64 << 20)


async def test_unprivileged_container_cannot_change_host_kernel_settings(native: Node) -> None:
    sandbox = await native.sandbox()
    script = (
        "echo 1 > /proc/sys/vm/swappiness; mount -t tmpfs x /mnt; mknod /d b 8 0; cat /d; cat /sys/firmware/*; true"
    )
    said = await native.output(sandbox, f"({script}) 2>&1; ls /sys/firmware | wc -l")
    assert "Read-only file system" in said
    assert said.lower().count("permission denied") + said.count("not permitted") >= 2
    assert said.splitlines()[-1] == "0"


async def test_container_has_default_devices_and_ptys(native: Node) -> None:
    sandbox = await native.sandbox()
    script = (
        "head -c 4 /dev/zero | wc -c; echo x > /dev/null && echo null; echo to-stdout > /dev/stdout; "
        "ls -l /dev/ptmx | grep -o 'pts/ptmx'; ls /dev/mqueue /dev/shm; stat -c %T /dev/tty >/dev/null && echo tty"
    )
    said = await native.output(sandbox, script)
    assert said.split() == ["4", "null", "to-stdout", "pts/ptmx", "/dev/mqueue:", "/dev/shm:", "tty"]


async def test_container_gets_its_environment_and_working_directory(native: Node) -> None:
    sandbox = await native.sandbox("web")
    said = await native.output(
        sandbox,
        "pwd; echo $GREETING; echo $HOSTNAME; hostname; echo $PATH",
        envs=[("GREETING", "hello = you")],
        working_dir="/made/up",
    )
    assert said.splitlines()[:4] == ["/made/up", "hello = you", "web", "web"]
    assert "/usr/bin" in said.splitlines()[4]


async def test_child_processes_are_killed_when_the_main_process_exits(native: Node) -> None:
    sandbox = await native.sandbox()
    marker = f"31{os.getpid()}.5"
    container = await native.run(sandbox, f"setsid sleep {marker} & exit 0")
    await native.ended(container)
    assert not [command for command in host.commands().values() if marker in command]


async def test_long_lines_are_split_into_partial_log_entries(native: Node) -> None:
    sandbox = await native.sandbox()
    container = await native.run(sandbox, "head -c 40000 /dev/zero | tr '\\0' x; echo; echo end")
    status = await native.ended(container)
    lines = [line.split(" ", 3) for line in Path(status.log_path).read_text().splitlines()]
    assert [(tag, len(text)) for _t, _s, tag, text in lines] == [("P", 16384), ("P", 16384), ("F", 7232), ("F", 3)]


async def test_cgroup_is_removed_with_the_container(native: Node) -> None:
    sandbox = await native.sandbox()
    container = await native.run(sandbox, "sleep 60", resources=LinuxResources(memory_limit_in_bytes=32 << 20))
    await native.runtime.remove_container(container)
    await native.runtime.remove_pod_sandbox(sandbox)

    async def left() -> bool:
        found = [base for base, names, _ in os.walk("/sys/fs/cgroup") for name in names if name == container]
        return not found

    await native.until(left, "the cgroup to go")


async def test_default_seccomp_profile_denies_syscalls_without_their_capability(native: Node) -> None:
    sandbox = await native.sandbox()
    script = (
        "unshare --user true 2>/dev/null && echo new-user-namespace; grep '^Seccomp:' /proc/self/status | cut -f2; "
        "python3 -c 'import threading; t = threading.Thread(target=print, args=[\"thread\"]); t.start(); t.join()'; "
        "mount -t tmpfs x /mnt 2>/dev/null && echo mounted; echo end"
    )
    with_profile = SecurityContext(seccomp_profile="runtime/default")
    admin = SecurityContext(seccomp_profile="runtime/default", add_capabilities=["SYS_ADMIN"])
    unconfined = SecurityContext(seccomp_profile="unconfined")
    privileged = SecurityContext(seccomp_profile="runtime/default", privileged=True)
    outcomes = [await native.output(sandbox, script, security=s) for s in (with_profile, admin, unconfined, privileged)]
    assert [said.split() for said in outcomes] == [
        ["2", "thread", "end"],
        ["new-user-namespace", "2", "thread", "mounted", "end"],
        ["new-user-namespace", "0", "thread", "end"],
        ["new-user-namespace", "0", "thread", "mounted", "end"],
    ]
    container = await native.run(sandbox, "sleep 60", security=with_profile)
    assert await native.shell(container, "grep '^Seccomp:' /proc/self/status | cut -f2") == "2"


async def test_localhost_seccomp_profile_is_loaded_from_its_file(native: Node, tmp_path: Path) -> None:
    refuse_directories = {
        "defaultAction": "SCMP_ACT_ALLOW",
        "architectures": ["SCMP_ARCH_X86_64"],
        "syscalls": [{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO", "errnoRet": 95}],
    }
    profile = tmp_path / "mine.json"
    profile.write_text(json.dumps(refuse_directories))
    sandbox = await native.sandbox()
    for no_new_privs in (False, True):
        security = SecurityContext(seccomp_profile=f"localhost/{profile}", no_new_privs=no_new_privs)
        assert "Operation not supported" in await native.output(sandbox, "mkdir /x 2>&1; true", security=security)
    profile.write_text("{}")
    with pytest.raises(RuntimeServiceError, match="not a seccomp profile"):
        await native.run(sandbox, "true", security=security)
    profile.unlink()
    with pytest.raises(RuntimeServiceError, match="cannot load seccomp profile"):
        await native.create(sandbox, "true", security=security)
