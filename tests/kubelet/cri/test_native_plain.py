"""The native runtime and its shim with containers that are plain processes, which needs no privileges."""

import errno
import os
import signal
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import psutil
import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri import connect, keyrings, privileges
from minik8s.kubelet.cri.native.containers import signal_number
from minik8s.kubelet.cri.native.imagestore.store import ImageFiles
from minik8s.kubelet.cri.native.purge import purge
from minik8s.kubelet.cri.native.seccomp import system_calls
from minik8s.kubelet.cri.shim import landlock, launch, users
from minik8s.kubelet.criapi import ContainerState, LinuxResources, NamespaceMode, SecurityContext
from minik8s.kubelet.images import host
from tests.kubelet.cri.conftest import SECONDS, Node
from tests.kubelet.cri.streams import collect, read_until

pytestmark = pytest.mark.linux

IDLE = "exec sleep 600"


@pytest.fixture
async def plain(tmp_path, monkeypatch):
    monkeypatch.setattr(host, "listings_directory", lambda _: str(tmp_path.parent))  # /usr is searched only once
    monkeypatch.setattr(privileges, "detect", AsyncMock(return_value=("plain", "")))
    root_dir = str(tmp_path / "node")
    os.mkdir(root_dir)
    node = Node(*connect("native://", node_name="node", root_dir=root_dir), root_dir, tmp_path / "logs")
    await node.runtime.start()
    yield node
    await node.runtime.close()
    assert purge(root_dir) == []


async def test_a_container_runs_once_and_leaves_its_output_and_exit_code(plain, tmp_path):
    directory = tmp_path / "not" / "there"
    script = "echo $PWD $HOME; printf oops >&2; exit 3"
    container = await plain.run(await plain.sandbox(), script, working_dir=str(directory))
    status = await plain.ended(container)
    assert (status.exit_code, status.reason, status.message) == (3, "Error", "")
    lines = [line.split(" ", 3) for line in Path(status.log_path).read_text().splitlines()]
    home = Path(plain.root_dir, "native/containers", container, "upper")
    assert {stream: text for _, stream, _, text in lines} == {"stdout": f"{home}{directory} {home}", "stderr": "oops"}
    assert not directory.parent.exists()
    with pytest.raises(RuntimeServiceError, match="not CONTAINER_CREATED"):
        await plain.runtime.start_container(container)
    with pytest.raises(RuntimeServiceError, match="not running"):
        await plain.shell(container, "true")
    await plain.runtime.remove_container(container)
    assert await plain.runtime.list_containers() == []


needs_landlock = pytest.mark.skipif("not landlock.is_available()", reason="the kernel has no Landlock")
#: Prints each command that succeeds. ``$MINE`` is a folder of the user's.
ATTEMPTS = """
for attempt in 'cat $MINE/notes' 'ls $MINE' 'echo >$MINE/notes' 'touch $MINE/new' 'rm $MINE/notes' 'mv $MINE/notes .' \\
    'ln $MINE/notes .' 'ls /etc' 'cat /etc/shadow' 'cat /proc/$OWNER/environ' 'cat /proc/self/root$MINE/notes' \\
    'mknod disk b 7 0' 'ls ..' 'cat /etc/os-release' 'ls /usr/bin' 'mktemp' 'echo >page' 'mkdir -p ~/a; mv page ~/a'
do (eval "$attempt") >/dev/null 2>&1 && echo "$attempt"; done; true
"""
READS = ["cat /etc/os-release", "ls /usr/bin"]
WRITES = ["mktemp", "echo >page", "mkdir -p ~/a; mv page ~/a"]


@needs_landlock
@pytest.mark.parametrize(("readonly", "allowed"), [(False, READS + WRITES), (True, READS)])
async def test_a_container_and_its_execs_read_the_image_and_write_only_to_their_folder(
    plain, tmp_path, readonly, allowed
):
    mine = tmp_path / "mine"
    mine.mkdir()
    (mine / "notes").write_text("mine")
    envs = [("MINE", str(mine)), ("OWNER", str(os.getpid()))]
    fields = {"envs": envs, "security": SecurityContext(readonly_rootfs=readonly), "working_dir": ""}
    sandbox = await plain.sandbox()
    assert (await plain.output(sandbox, ATTEMPTS, **fields)).splitlines() == allowed
    container = await plain.run(sandbox, IDLE, **fields)
    assert (await plain.shell(container, ATTEMPTS)).splitlines() == allowed
    assert {path.name: path.read_text() for path in mine.iterdir()} == {"notes": "mine"}


@pytest.mark.skipif("not landlock.has_scopes()", reason="the kernel's Landlock does not confine signals")
async def test_a_container_and_its_execs_signal_only_each_other_unless_the_pod_shares_processes(plain):
    attempt = f"kill -0 {os.getpid()} 2>/dev/null && echo reached || echo refused"
    sandbox = await plain.sandbox()
    assert await plain.output(sandbox, attempt, "first") == "refused"
    container = await plain.run(sandbox, IDLE)
    assert await plain.shell(container, attempt) == "refused"
    await plain.shell(container, "cd; mkdir folder; touch file; ln file folder")  # mv would fall back on a copy
    await plain.let_it_end(container, f"kill {plain.runtime._node.records.containers[container].pid}")
    assert (await plain.ended(container)).exit_code == 128 + signal.SIGTERM
    assert await plain.output(await plain.sandbox("shared", pid=NamespaceMode.POD), attempt) == "reached"


@needs_landlock
async def test_a_confined_container_can_reopen_its_terminal(plain):
    assert (await plain.output(await plain.sandbox(), "echo said >/dev/stdout", tty=True)).strip() == "said"


async def test_without_landlock_the_working_directory_is_still_private(plain, tmp_path, monkeypatch):
    monkeypatch.setattr(landlock, "is_available", lambda: False)
    (tmp_path / "notes").touch()
    assert await plain.output(await plain.sandbox(), "touch page; ls", working_dir=str(tmp_path)) == "page"
    assert not (await plain.runtime.features()).confines_files


@needs_landlock
async def test_private_files_and_a_clusters_folder_among_the_programs_are_left_out(plain, tmp_path, monkeypatch):
    programs = tmp_path / "usr"
    (programs / "mk8s").mkdir(parents=True)
    for name, mode in {"public": 0o644, "private": 0o600, "mk8s/key": 0o644}.items():
        (programs / name).write_text(name)
        (programs / name).chmod(mode)
    (programs / "link").symlink_to("mk8s")
    monkeypatch.setattr(host, "programs", Mock(return_value=[*host.programs(), str(programs)]))
    plain.runtime._node.hide.append(str(programs / "mk8s"))
    assert await plain.output(await plain.sandbox(), f"cat {programs}/* {programs}/*/key 2>/dev/null") == "public"


async def test_a_built_image_does_not_run_on_the_machines_files(plain, monkeypatch):
    monkeypatch.setattr(plain.images, "files", lambda image: ImageFiles(id="sha256:1", on_host=True))
    with pytest.raises(RuntimeServiceError, match=r"image shop:1: .* only images mk8s\.local/"):
        await plain.create(await plain.sandbox(), "true", image="shop:1")


async def test_a_command_is_searched_in_the_path_past_files_that_cannot_run(plain, tmp_path):
    sandbox = await plain.sandbox()
    for name in ("echo", "text"):
        (tmp_path / name).touch()
    envs = [("PATH", f"{tmp_path}:/usr/bin:/bin")]
    assert await plain.output(sandbox, "", command=["echo", "found"], envs=envs) == "found"
    errors = {"absent": "executable file not found", "/absent": "no such file", "text": "permission denied"}
    for program, error in errors.items():
        with pytest.raises(RuntimeServiceError, match=f'container: exec: "{program}": {error}'):
            await plain.run(sandbox, "", command=[program], envs=envs)


async def test_a_restarted_kubelet_execs_in_measures_and_stops_its_containers(plain):
    sandbox = await plain.sandbox()
    graceful = await plain.run(sandbox, IDLE, "graceful")
    killed = await plain.run(sandbox, IDLE, "killed")
    created = await plain.create(sandbox, IDLE, "created")
    await plain.runtime.close()
    plain.runtime, plain.images = connect("native://", node_name="node", root_dir=plain.root_dir)
    await plain.runtime.start()

    assert (await plain.runtime.container_status(created)).state is ContainerState.CREATED
    assert len(await plain.runtime.list_container_stats()) == 2
    assert await plain.runtime.exec_sync(graceful, ["sh", "-c", "echo in; exit 4"], SECONDS) == (b"in\n", b"", 4)
    await plain.runtime.stop_container(graceful, 600)
    await plain.runtime.stop_container(killed, 0)
    assert (await plain.ended(graceful)).exit_code == 128 + signal.SIGTERM
    assert (await plain.ended(killed)).exit_code == 128 + signal.SIGKILL


async def test_after_a_resize_a_pod_has_the_cpu_shares_of_its_live_containers(plain, monkeypatch):
    sandbox = await plain.sandbox(cpu_shares=500)
    await plain.ended(await plain.run(sandbox, "true", "init", resources=LinuxResources(cpu_shares=400)))
    container = await plain.run(sandbox, IDLE, resources=LinuxResources(cpu_shares=100))
    cgroups = Mock()
    monkeypatch.setattr(plain.runtime._node, "cgroups", cgroups)
    for shares in (100, 200):
        await plain.runtime.update_container_resources(container, LinuxResources(cpu_shares=shares))
    assert cgroups.update.call_count == 2
    cgroups.create.assert_called_once_with("poduid-pod", LinuxResources(cpu_shares=200))


async def test_a_container_whose_shim_is_killed_has_exited(plain):
    container = await plain.run(await plain.sandbox(), IDLE)
    psutil.Process(plain.runtime._node.records.containers[container].pid).parent().kill()
    assert "its exit code is not known" in (await plain.ended(container)).message


async def test_attach_keeps_the_streams_apart_and_ends_the_input_with_stdin_once(plain):
    container = await plain.run(await plain.sandbox(), "cat; echo ended >&2", stdin=True, stdin_once=True)
    session = await plain.runtime.attach(container, stdin=True, tty=False)
    await session.write_stdin(b"hello\n")
    await session.close_stdin()
    assert await collect(session) == {1: b"hello\n", 2: b"ended\n"}
    await session.kill()


@pytest.mark.parametrize("tty", [False, True])
async def test_a_second_attach_can_write_too(plain, tty):
    container = await plain.run(await plain.sandbox(), "while read line; do echo got $line; done", stdin=True, tty=tty)
    for word in (b"first", b"second"):
        session = await plain.runtime.attach(container, stdin=True, tty=tty)
        await session.write_stdin(word + b"\n")
        await read_until(session, b"got " + word)
        await session.kill()


def test_a_launch_error_names_its_file_if_it_has_one():
    assert launch.format_error(OSError(2, "missing", "/file")) == "/file: missing"
    assert launch.format_error(OSError(2, "missing")) == "missing"
    assert launch.format_error(ValueError("bad")) == "ValueError: bad"


def test_stop_signals_are_names_numbers_or_real_time_offsets():
    names = ["term", "15", "SIGRTMIN+3", "SIGRTMAX-1"]
    assert list(map(signal_number, names)) == [15, 15, signal.SIGRTMIN + 3, signal.SIGRTMAX - 1]
    for name in ("0", "SIGRTMAX+1", "SIGNOTHING"):
        with pytest.raises(RuntimeServiceError, match="unknown stop signal"):
            signal_number(name)


@pytest.mark.parametrize(("mode", "first_id"), [("root", 1 << 20), ("user", 0)])
def test_the_first_id_beyond_a_user_namespace_is_refused(monkeypatch, mode, first_id):
    monkeypatch.setattr(launch, "identity", Mock(**{"resolve.return_value": (users.COUNT - 1, users.COUNT, [], "/")}))
    monkeypatch.setattr(launch, "_chown_stdio", Mock())
    spec = dict.fromkeys(["user", "group", "groups", "strict_groups"])
    with pytest.raises(OSError, match=f"group {users.COUNT}: .* ids up to {users.COUNT - 1}"):
        launch._switch_user(spec | {"mode": mode, "users": first_id, "set_groups": True, "high_ids": []}, None, None)


async def test_a_confined_process_cannot_reach_its_users_keyrings(plain):
    keyctl = system_calls()["keyctl"][0 if os.uname().machine == "x86_64" else 2]
    program = f"from ctypes import *; CDLL(None, use_errno=True).syscall({keyctl}, 0, -4, 0); print(get_errno())"
    security = SecurityContext(seccomp_profile=keyrings.NAME)
    said = await plain.output(await plain.sandbox(), f"python3 -SI -c '{program}'", security=security)
    assert (said == str(errno.ENOSYS)) == landlock.is_available()
