"""Tests that the native runtime's launcher and pause processes offer no container escape."""

import asyncio
import os
import sys
from pathlib import Path

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.shim import identity, mounts
from minik8s.kubelet.cri.shim.processes import start_time
from minik8s.kubelet.criapi import Mount, NamespaceMode, SecurityContext
from tests.kubelet.cri.conftest import Node, own_network
from tests.kubelet.cri.conftest import native as node

__all__ = ["node", "own_network"]

pytestmark = pytest.mark.root

CHANGE_EXE = """
import os
try:
    os.chmod("/proc/self/exe", os.stat("/proc/self/exe").st_mode & 0o7777)
    print("changed")
except OSError as e:
    print(e.strerror)
"""


async def test_container_cannot_overwrite_the_host_interpreter_via_proc_self_exe(node: Node) -> None:
    sandbox = await node.sandbox()
    library = Mount("/python", os.path.realpath(sys.base_prefix), readonly=True)  # it need not be below /usr
    command = ["/proc/self/exe", "-S", "-c", CHANGE_EXE]
    said = await node.output(sandbox, "", command=command, mounts=[library], envs=[("PYTHONHOME", "/python")])
    assert said == "Read-only file system"


# Waits for each process that enters, and reports which of its sockets it can take. It names another process on them.
STEAL = """
import ctypes, marshal, os, socket, sys
victim = marshal.dumps({"pid": int(sys.argv[1])}, 2)
syscall = ctypes.CDLL(None, use_errno=True).syscall
known = set(os.listdir("/proc"))
print("watching", flush=True)
while True:
    for pid in set(os.listdir("/proc")) - known:
        try:
            target = os.pidfd_open(int(pid))
        except OSError:
            continue
        for number in range(40, -1, -1):
            fd = syscall(438, target, number, 0)  # pidfd_getfd
            if fd < 0:
                continue
            if number == 0:  # it has become the command, and has no socket left
                known.add(pid)
                print("searched", flush=True)
            try:
                with socket.socket(fileno=fd) as taken:
                    taken.send(b"i" + victim)
                print("sent", flush=True)
            except OSError:
                os.close(fd)
        os.close(target)
"""


@pytest.mark.parametrize("capabilities", [[], ["SYS_PTRACE"]])
async def test_pod_cannot_make_the_monitor_kill_an_arbitrary_pid(node: Node, capabilities: list[str]) -> None:
    victim = await asyncio.create_subprocess_exec("sleep", "600")
    try:
        sandbox = await node.sandbox()
        thief = await node.run(
            sandbox,
            "",
            command=["python3", "-c", STEAL, str(victim.pid)],
            envs=[("PATH", "/n:" * 2000 + "/usr/bin:/bin")],
            security=SecurityContext(add_capabilities=capabilities, seccomp_profile="unconfined"),
        )
        log = Path((await node.runtime.container_status(thief)).log_path)

        async def watching() -> bool:
            return "watching" in log.read_text()

        async def searched_three() -> bool:
            with pytest.raises(TimeoutError):  # at which the monitor kills the pid that it was told
                await node.runtime.exec_sync(thief, ["sleep", "30"], 0.3)
            return log.read_text().count("searched") >= 3

        await node.until(watching, "the thief to watch")
        await node.until(searched_three, "the thief to search three processes")
        assert start_time(victim.pid), f"the monitor killed a process of the host: {log.read_text()}"
        if not capabilities:
            assert "sent" not in log.read_text()
    finally:
        if victim.returncode is None:
            victim.kill()
        await victim.wait()


async def test_launcher_descriptors_cannot_be_used_as_the_working_directory(node: Node) -> None:
    sandbox = await node.sandbox()
    for number in range(16, 34):
        with pytest.raises(RuntimeServiceError, match=rf"/proc/self/fd/{number}: (No such file or|Not a) directory"):
            await node.run(sandbox, "pwd", f"fd-{number}", working_dir=f"/proc/self/fd/{number}")


async def test_a_volume_over_dev_does_not_uncover_what_is_masked_in_proc(node: Node, tmp_path: Path) -> None:
    (tmp_path / "null").symlink_to("/proc/sys/kernel/core_pattern")
    sandbox = await node.sandbox()
    said = await node.output(sandbox, "cat /proc/timer_list; echo end", mounts=[Mount("/dev", str(tmp_path))])
    assert said == "end", "what the kernel does with core dumps is the container's to write"


async def test_pause_process_gives_no_access_to_the_host(node: Node) -> None:
    sandbox = await node.sandbox(pid=NamespaceMode.POD)
    look = "ls -A /proc/1/root /proc/1/cwd /proc/1/root/dev 2>/dev/null; cat /proc/1/environ 2>/dev/null"
    assert await node.output(sandbox, f"{look}; true") == ""
    assert await node.output(sandbox, "grep ^Cap /proc/1/status | cut -f2 | sort -u") == "0" * 16
    # Who may trace any process sees what it has: its own program.
    tracer = SecurityContext(add_capabilities=["SYS_PTRACE"])
    said = await node.output(sandbox, "cd /proc/1/root && find . -xdev | sort; touch new 2>&1", security=tracer)
    assert said.split("\n")[:-1] == [".", "./dev", "./dev/shm", "./pause"]
    assert "Read-only file system" in said


async def test_device_node_created_in_a_container_cannot_open_a_host_device(node: Node) -> None:
    sandbox = await node.sandbox()
    device = os.stat("/dev/loop-control").st_rdev
    script = f"mknod /dev/mine c {os.major(device)} {os.minor(device)} && echo created && cat /dev/mine"
    for security in (SecurityContext(), SecurityContext(add_capabilities=["MKNOD"])):
        said = await node.output(sandbox, f"({script}) 2>&1; true", security=security)
        # Where the kernel cannot limit devices, the container has no CAP_MKNOD.
        assert said in (f"{step}: /dev/mine: Operation not permitted" for step in ("created\ncat", "mknod"))


async def test_fifo_at_etc_passwd_does_not_block_container_start(node: Node) -> None:
    sandbox = await node.sandbox()
    container = await node.run(sandbox, "rm /etc/passwd; mkfifo /etc/passwd; echo done; sleep 60")
    log = Path((await node.runtime.container_status(container)).log_path)

    async def done() -> bool:
        return "done" in log.read_text()

    await node.until(done, "the pipe")
    out, _err, code = await node.runtime.exec_sync(container, ["/bin/echo", "entered"], 5)
    assert (out, code) == (b"entered\n", 0)


@pytest.mark.parametrize("user", ["4294967295", "4294967296", "0:4294967295"])
async def test_out_of_range_image_uid_does_not_run_as_root(node: Node, user: str) -> None:
    """The kernel reads uid 4294967295 as "unchanged"."""
    sandbox = await node.sandbox()
    with pytest.raises(RuntimeServiceError, match="uids and gids must be in range"):
        await node.run(sandbox, "id", security=SecurityContext(run_as_username=user))


def test_passwd_entry_with_a_numeric_name_cannot_map_the_user_to_root(tmp_path: Path) -> None:
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/passwd").write_text("1234:x:0:0:root:/root:/bin/sh\n")
    (tmp_path / "etc/group").write_text("1234:x:0:\n")
    for user, ids in (("1234", (1234, 0)), ("1234:1234", (1234, 1234))):
        assert identity.resolve(user, None, [], strict=False, root=str(tmp_path))[:2] == ids


async def test_an_exec_has_the_ids_that_its_container_started_with(node: Node, tmp_path: Path) -> None:
    (tmp_path / "passwd").write_text("daemon:x:0:0::/:/bin/sh\n")
    mounts = [Mount("/etc/passwd", str(tmp_path / "passwd"))]
    sandbox = await node.sandbox()
    container = await node.run(sandbox, "sleep 600", mounts=mounts, security=SecurityContext(run_as_username="daemon"))
    assert await node.shell(container, "id -u; id -G") == "1\n1"


async def test_an_exec_keeps_more_groups_than_a_handshake_message_holds(node: Node) -> None:
    security = SecurityContext(supplemental_groups=list(range(1_000_000, 1_001_000)))
    container = await node.run(await node.sandbox(), "sleep 600", security=security)
    assert await node.shell(container, "id -G | wc -w") == "1001"


async def test_pids_limit_applies_to_the_whole_pod(node: Node) -> None:
    sandbox = await node.sandbox(pids_limit=20)
    twelve = "for i in 1 2 3 4 5 6 7 8 9 10 11 12; do sleep 60 & done; echo all"  # within the limit, but not twice
    neighbour = await node.run(sandbox, f"{twelve}; wait", "neighbour")
    log = Path((await node.runtime.container_status(neighbour)).log_path)

    async def has_forked() -> bool:
        return "all" in log.read_text()

    await node.until(has_forked, "the neighbour's processes")
    said = await node.output(sandbox, f"({twelve}) 2>&1; true")
    assert "fork" in said
    assert "all" not in said


def test_strict_supplemental_groups_policy_ignores_image_groups(tmp_path: Path) -> None:
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/passwd").write_text("daemon:x:1:1::/:/bin/sh\n")
    (tmp_path / "etc/group").write_text("daemon:x:1:\ndisk:x:6:daemon\n")
    for strict, groups in ((False, [1, 6, 77]), (True, [1, 77])):
        assert identity.resolve("daemon", None, [77], strict=strict, root=str(tmp_path)) == (1, 1, groups, "/")


@pytest.mark.parametrize(
    ("target", "reason"),
    [
        ("/proc", "not of type proc"),
        ("/proc/sys", "inside /proc"),
        ("//proc/../proc/1", "inside /proc"),
        ("/volume/sysctl", "inside /proc"),
        ("/", "not below the container's root"),
        ("/volume/root", "not below the container's root"),
    ],
)
async def test_volumes_cannot_be_mounted_over_proc(node: Node, tmp_path: Path, target: str, reason: str) -> None:
    (tmp_path / "sysctl").symlink_to("/proc/sys")
    (tmp_path / "root").symlink_to("/")
    sandbox = await node.sandbox()
    with pytest.raises(RuntimeServiceError, match=f"cannot be mounted because it is {reason}"):
        await node.run(sandbox, "true", mounts=[Mount("/volume", str(tmp_path)), Mount(target, str(tmp_path))])


@pytest.mark.parametrize("name", ["proc", "sys"])
def test_an_image_cannot_move_proc_or_sys_with_a_link(tmp_path: Path, name: str) -> None:
    (tmp_path / "elsewhere").mkdir()
    (tmp_path / name).symlink_to("elsewhere")
    with pytest.raises(OSError, match=f"/{name} must be an ordinary directory"):
        mounts.ordinary_directory(str(tmp_path), f"/{name}")
