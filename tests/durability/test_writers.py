"""Each command of the table works under each fault, or names the file and a remedy that works."""

import asyncio
import contextlib
import re
import shlex
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from minik8s.cli.registry import MODULES, SUMMARIES
from tests.cluster.machines.lan import Lan
from tests.disks import ScratchDisk
from tests.durability import writers
from tests.durability.machines import Server, Workstation
from tests.e2e.running import Running
from tests.kubelet.images.archives import docker_files, packed
from tests.kubelet.images.registry_server import FakeRegistry, build, tar_of

NEEDS_DISK = [pytest.mark.root, pytest.mark.binary("mke2fs")]
NEEDS_CLUSTER = [*NEEDS_DISK, pytest.mark.long, pytest.mark.binary("nsenter")]
IMAGE = build([tar_of(("tool", b"a program"))])

every_writer = pytest.mark.parametrize(
    "writer",
    [
        pytest.param(writer, id=name, marks=NEEDS_DISK if writer.machine == "workstation" else NEEDS_CLUSTER)
        for name, writer in writers.WRITERS.items()
    ],
)


def test_every_command_is_classified():
    commands = set(MODULES)
    exact = {*writers.WRITERS, *writers.EXPORTS, *writers.TRANSIENT, *writers.READ_ONLY, *writers.THROUGH_THE_API}
    exact |= {name for name, row in writers.SAME_WRITES.items() if row in writers.WRITERS}
    below = {name for name in commands if name.split()[0] in writers.THROUGH_THE_API - {"trace"}}
    assert commands - exact - below == set(), "add these to tests/durability/writers.py"
    assert exact - SUMMARIES.keys() == set()


@every_writer
def test_on_a_full_disk_it_works_or_names_the_disk_and_works_once_there_is_room(writer, machine):
    with machine.disk.full():
        result = machine.attempt(writer.command)
    machine.await_recovery()
    if result.code:
        assert_names_the_disk(result, machine)
        retry = machine.attempt(writer.command)
        assert retry.code == 0 or (writer.already and writer.already in retry.err), retry
    assert_effect(writer, machine)


@every_writer
def test_what_it_acknowledged_survives_a_power_cut_and_damage_has_a_remedy(writer, machine):
    machine.disk.sync()
    machine.run(writer.command)
    machine.lose_power()
    assert_effect(writer, machine)
    machine.run(*writer.undo_probe)
    damage_and_follow_the_advice(writer, machine)
    assert_effect(writer, machine)


@pytest.mark.parametrize(
    "command",
    [
        pytest.param(command, marks=NEEDS_CLUSTER)
        for command in (*filter(None, writers.EXPORTS.values()), "status", "why", "with -- true")
    ],
)
def test_other_commands_name_a_full_disk(command, server):
    with server.disk.full():
        result = server.attempt(command)
    assert result.code or command == "why"  # which succeeds if it has an answer
    assert_names_the_disk(result, server)


def test_output_to_a_full_disk_is_an_error_without_a_traceback():
    with open("/dev/full", "w") as output:
        command = [sys.executable, "-m", "minik8s.cli", "completion", "bash"]
        finished = subprocess.run(command, stdout=output, stderr=subprocess.PIPE, text=True)
    assert finished.returncode == 1
    assert re.fullmatch(r"error: no space left .*: free some.*\n", finished.stderr)


def damage_and_follow_the_advice(writer, machine):
    """With a damaged file, a command must work, or name the file and a remedy."""
    file, *copies = sorted(Path("/").glob(machine.expand(writer.file).lstrip("/")))
    for path in (file, *copies):
        content = path.read_bytes()
        path.write_bytes(content[: len(content) // 2] + b"\0")
    results = (machine.attempt(command) for command in writer.meets or (*writer.before, writer.command))
    failure = next((result for result in results if result.code), None)
    assert bool(failure) == bool(writer.remedy), failure
    if failure:
        assert str(file) in failure.err or f"{file.parent} are damaged" in failure.err, failure.err
        assert writer.advice in failure.err
        assert "Traceback" not in failure.err
        for step in writer.remedy:
            [command] = re.findall(r"^  (rm .*)$", failure.err, re.MULTILINE) if step == "rm" else [step]
            perform(command, machine)


def assert_names_the_disk(result, machine):
    output = result.out + result.err
    assert re.search(rf"no space left in \S+ \(disk {re.escape(str(machine.disk.path))}: .*\): free some", output), (
        output
    )
    assert not re.search("Traceback|Errno", output), output


def assert_effect(writer, machine):
    output = perform(writer.probe, machine)
    assert writer.shows in output
    assert not writer.lacks or writer.lacks not in output


def perform(command, machine):
    """Run an ``mk8s`` command, or a program if the command begins with ``rm``, ``cp`` or a path. Return its output."""
    if not command.startswith(("rm ", "cp ", "{disk}/")):
        return machine.run(command)
    return subprocess.run(shlex.split(machine.expand(command)), capture_output=True, text=True, check=True).stdout


# -- the machines --


@pytest.fixture
def machine(writer, request):
    chosen = request.getfixturevalue(writer.machine)
    if "{east}" in "".join([writer.command, *writer.before]):
        chosen.words["east"] = request.getfixturevalue("east")
    chosen.run(*writer.before)
    yield chosen
    for command in writer.after:
        perform(command, chosen)


@pytest.fixture(scope="module")
def inputs(tmp_path_factory):
    """Yield the files and the registry that the commands read."""
    folder = tmp_path_factory.mktemp("inputs")
    (folder / "root").mkdir()
    (folder / "root/tool").write_bytes(b"a program")
    (folder / "image.tar").write_bytes(packed(docker_files((IMAGE, ["loaded:1"]))))
    (folder / "kustomization.yaml").write_text("configMapGenerator: [{name: settings, literals: [a=b]}]")
    loop = asyncio.new_event_loop()
    registry = loop.run_until_complete(FakeRegistry().__aenter__())
    registry.add("pulled", "1", IMAGE)
    serving = threading.Thread(target=loop.run_forever)
    serving.start()
    yield {
        "folder": folder / "root",
        "archive": folder / "image.tar",
        "kustomization": folder,
        "registry": f"localhost:{registry.port}",
    }
    loop.call_soon_threadsafe(loop.stop)
    serving.join()
    loop.run_until_complete(registry.__aexit__())
    loop.close()


@pytest.fixture
def workstation(tmp_path, capfd, monkeypatch, inputs):
    with contextlib.closing(ScratchDisk(tmp_path, 16)) as disk:
        yield Workstation(disk, capfd, monkeypatch, **inputs)


@pytest.fixture(scope="module")
def lan():
    with Lan("first", "second") as hosts:
        yield hosts


@contextlib.contextmanager
def host(lan, name, place, **words):
    # A restarting store frees its log's 16 MiB for a moment. With a larger reserve, the disk still counts as full.
    with contextlib.closing(ScratchDisk(place, 330, lan.on(name), reserved=10)) as disk:
        machine_on_host = Server(disk, lan.on(name), address=lan.addresses[name], **words)
        try:
            yield machine_on_host
        finally:
            machine_on_host.run("down --purge")


@pytest.fixture(scope="module")
def first(lan, tmp_path_factory, inputs):
    with host(lan, "first", tmp_path_factory.mktemp("first"), **inputs) as machine_on_host:
        yield machine_on_host


@pytest.fixture
def server(first):
    """Return the machine of the shared cluster, with that cluster running."""
    if first.attempt("status").code:
        first.run("up --listen={address}")
    return first


@pytest.fixture
def joiner(lan, server, tmp_path):
    join = server.run("token create --print-join-command").removeprefix("mk8s ").strip()
    with host(lan, "second", tmp_path, join=f"{join} --node-name=joiner", first=server.home.path) as machine_on_host:
        yield machine_on_host


@pytest.fixture(scope="module")
def east(lan, tmp_path_factory):
    """Yield the kubeconfig of a second cluster, which is not on the scratch disk."""
    member = Running(tmp_path_factory.mktemp("east"), "east", lan.on("first"))
    try:
        member.up("--nodes=0", "--api-port=7443")
        yield member.home.kubeconfig
    finally:
        member.down("--purge")
