"""Whatever is done to clusters, the user's files and mounts stay, and each cluster keeps its own data and Services.

A seed draws a setup and a sequence of commands. ``MK8S_OWNERSHIP_SEEDS=0:200`` runs more of them.
"""

import base64
import json
import os
import random
import shutil
import stat
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from minik8s.cluster.operations.lifecycle import down
from tests.cluster.machines.lan import Lan
from tests.e2e.machines import OnLan, join_command
from tests.e2e.notes import CLAIM, POD
from tests.e2e.running import Running, eventually

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.long, pytest.mark.binary("kubectl")]

SEEDS = range(*map(int, os.environ.get("MK8S_OWNERSHIP_SEEDS", "0:2").split(":")))
STEPS = 5
VOLUMES = "nodes/node-1/local-volumes"
#: Where a user may put a link or a mount, and files of their own.
PLACES = ("etcd", "etcd/etcd-0", "pki", "logs", "nodes", "nodes/node-1", VOLUMES, f"{VOLUMES}/pvc-*")
FOLDERS = ("", "etcd", "nodes", "nodes/node-1", VOLUMES)
#: Serves the volume's notes and the Secret.
SERVER = """use IO::Socket::INET; $listener = IO::Socket::INET->new(LocalPort => 80, Listen => 5, ReuseAddr => 1);
while ($client = $listener->accept) { print $client "$ENV{key} ", `cat /data/notes`; close $client }"""


def workload() -> list[dict]:
    [container] = POD["spec"]["containers"]
    server = container | {"command": ["perl", "-e", SERVER], "envFrom": [{"secretRef": {"name": "notes"}}]}
    head = {"apiVersion": "v1", "metadata": {"name": "notes", "labels": {"app": "notes"}}}
    return [
        CLAIM,
        head | {"kind": "Secret", "stringData": {"key": "hunter2"}},
        head | {"kind": "Service", "spec": {"selector": {"app": "notes"}, "ports": [{"port": 80}]}},
        head | {"kind": "Pod", "spec": POD["spec"] | {"containers": [server]}},
    ]


def write_odd_files(folder: Path) -> None:
    folder.mkdir()
    file = folder / os.fsdecode(b"new\nline \xff" + b"x" * 200)
    file.write_text("odd")
    os.chown(file, 999, 998)
    file.chmod(0o4750)
    os.setxattr(file, "user.binary", b"\xff\0")
    (folder / "same").hardlink_to(file)
    (folder / "dangling").symlink_to("/no/where")
    os.mkfifo(folder / "fifo")
    os.mknod(folder / "null", stat.S_IFCHR, os.makedev(1, 3))
    with (folder / "sparse").open("wb") as sparse:
        sparse.truncate(1 << 20)
    (folder / "closed").mkdir(mode=0)


def describe(folder: Path) -> dict[str, tuple]:
    """Return what ``cp -a`` preserves of a directory's entries."""
    described = {}
    for path in folder.iterdir():
        status = path.lstat()
        fields = [getattr(status, f"st_{name}") for name in ("mode", "uid", "gid", "nlink", "rdev", "mtime_ns")]
        if path.is_file():
            attributes = {key: os.getxattr(path, key) for key in os.listxattr(path)}
            fields += [hash(path.read_bytes()), attributes, status.st_blocks * 512 < status.st_size]
        described[path.name] = tuple(fields)
    return described


@dataclass
class Model:
    """What a cluster must have. ``is_verified`` means that its pod has shown that since the last change."""

    cluster: Running
    notes: list[str] = field(default_factory=list)
    is_running: bool = False
    is_verified: bool = False


class Machine:
    """The clusters of one seed, and the user's files and mounts. The public methods are the commands to draw from."""

    node = "node-1"
    places: tuple[str, ...] = PLACES
    folders: tuple[str, ...] = FOLDERS

    def __init__(self, folder: Path, seed: int) -> None:
        self.folder = folder
        self.random = random.Random(seed)
        self.models: list[Model] = []
        self.backups: list[tuple[Path, list[str]]] = []
        self.files: set[Path] = set()
        self.mounts: set[Path] = set()
        self.odd: dict[str, tuple] = {}
        self._count = 0

    def _name(self, stem: str) -> str:
        self._count += 1
        return f"{stem}{self._count}"

    def _new_cluster(self) -> Running:
        parent = self.folder / self.random.choice(["home", "other home"])
        parent.mkdir(exist_ok=True)
        return Running(parent, self._name("c"))

    def set_up(self) -> None:
        model = self._create()
        self._verify(model)
        self.down(model)
        write_odd_files(volume_of(model) / "odd")
        self.odd = describe(volume_of(model) / "odd")
        root = model.cluster.home.path
        for place in sorted(self.random.sample(self.places, self.random.randint(0, 3))):
            self._move_to_disk(next(root.glob(place.replace("node-1", self.node))))
        for name in self.random.sample(self.folders, 2):
            file = (root / name.replace("node-1", self.node) / "mine.txt").resolve()
            file.write_text("mine")
            self.files.add(file)

    def _create(self) -> Model:
        model = Model(self._new_cluster())
        self.models.append(model)
        model.cluster.up(*self._draw_encryption())
        model.cluster.apply(*workload())
        return model

    def _administrator(self, model: Model) -> Running:
        return model.cluster

    def _draw_encryption(self) -> list[str]:
        resources = self.random.choice([None, "secrets", "*.*"])
        print("encrypted:", resources)
        if resources is None:
            return []
        key = {"name": "a", "secret": base64.b64encode(self.random.randbytes(32)).decode()}
        entry = {"resources": [resources], "providers": [{"aesgcm": {"keys": [key]}}]}
        (self.folder / "keys.json").write_text(json.dumps({"kind": "EncryptionConfiguration", "resources": [entry]}))
        (self.folder / "cluster.yaml").write_text("flags: {apiserver: {encryption-provider-config: keys.json}}")
        return ["--config", str(self.folder / "cluster.yaml")]

    def _move_to_disk(self, path: Path) -> None:
        disk = self.folder / self._name("disk")
        subprocess.run(["mv", path, disk], check=True)
        is_link = self.random.random() < 0.5
        print("link" if is_link else "mount", path)
        if is_link:
            path.symlink_to(disk)
            return
        path.mkdir()
        for prefix in dict.fromkeys([(), tuple(self.models[0].cluster.prefix)]):  # a simulated host has its own mounts
            subprocess.run([*prefix, "mount", "--bind", "--make-private", disk, path], check=True)
        self.mounts.add(path.resolve())

    def _verify(self, model: Model) -> None:
        """Have the pod add a note, and read all notes back through the Service."""
        model.is_running = True
        word = self._name("note")
        model.notes = [*model.notes, word]
        read = "until timeout 2 bash -c 'cat </dev/tcp/notes/80'; do sleep 0.3; done"
        script = f"grep -qsx {word} /data/notes || echo {word} >>/data/notes; {read}"
        answer = eventually(
            lambda: self._administrator(model).kubectl("exec", "notes", "--", "sh", "-c", script),
            "the Service answers",
            120,
            interval=0.5,
        )
        assert answer.split() == ["hunter2", *model.notes]
        model.is_verified = True

    def up(self, model: Model) -> None:
        model.cluster.up()
        self._verify(model)

    def down(self, model: Model) -> None:
        if model.is_running or self.random.random() < 0.3:
            model.cluster.down()
        model.is_running = False

    def copy(self, model: Model) -> None:
        self.down(model)
        copy = Model(self._new_cluster(), model.notes)
        subprocess.run(["cp", "-a", model.cluster.home.path, copy.cluster.home.path], check=True)
        self.models.append(copy)
        self.random.choice([self.up, self.up, self.purge])(copy)  # until then, its links show the original's data

    def move(self, model: Model) -> None:
        self.down(model)
        old = model.cluster.home.path
        model.cluster = self._new_cluster()
        model.is_verified = False
        self._follow(old, old.rename(model.cluster.home.path))

    def _follow(self, old: Path, new: Path) -> None:
        for paths in (self.files, self.mounts):
            moved = {path for path in paths if path.is_relative_to(old)}
            paths ^= moved | {new / path.relative_to(old) for path in moved}

    def save(self, model: Model) -> None:
        file = self.folder / self._name("backup")
        model.cluster.mk8s("backup", "save", str(file), "--name", model.cluster.name)
        self.backups.append((file, model.notes))

    def restore(self, model: Model) -> None:
        if not self.backups:
            self.save(model)
        file, notes = self.random.choice(self.backups)
        cluster = self._new_cluster()
        self.models.append(Model(cluster, notes))
        cluster.mk8s("backup", "restore", str(file), "--name", cluster.name)
        assert "keys.json" not in json.dumps(cluster.spec.config.save())

    def purge(self, model: Model) -> None:
        model.cluster.down("--purge")
        self.models.remove(model)
        assert not model.cluster.home.exists()

    def check(self) -> None:
        assert all(file.read_text() == "mine" for file in self.files)
        assert self.mounts <= set(map(Path, down.mounts_below(self.folder)))
        for model in self.models:
            assert (volume_of(model) / "notes").read_text().split() == model.notes
            assert describe(volume_of(model) / "odd") == self.odd


class JoinedMachine(Machine):
    """A machine that joins ``first``, and has the cluster's only node."""

    node = "second"
    places = tuple(place for place in PLACES if not place.startswith("etcd"))
    folders = tuple(folder for folder in FOLDERS if folder != "etcd")

    def __init__(self, lan: Lan, folder: Path, seed: int) -> None:
        super().__init__(folder, seed)
        self.first = OnLan(lan, "first", folder / "first")
        self._lan = lan

    def _create(self) -> Model:
        model = Model(OnLan(self._lan, self.node, self.folder / "home"))
        self.models.append(model)
        self.first.up("--listen", self.first.address, "--nodes", "0")
        model.cluster.mk8s(*join_command(self.first), "--name", self.node, "--node-name", self.node)
        self.first.apply(*workload())
        return model

    def _administrator(self, model: Model) -> Running:
        return self.first

    def leave(self, model: Model) -> Path:
        """Run ``down --leave``, check the data where it says that they are, and return that place."""
        output = model.cluster.down("--leave").stdout
        home = model.cluster.home.path
        [aside] = home.parent.glob(f".replaced/*/{self.node}")
        assert f"its data is kept in {aside}\n" in output
        assert not home.exists()
        model.is_running = False
        return aside

    def leave_and_return(self, model: Model) -> None:
        self.up(model)
        self.leave(model).rename(model.cluster.home.path)
        self.check()
        eventually(lambda: not self.first.get("nodes")["items"], "the Node is gone")
        self.first.apply(*workload())  # the drain evicted the pod
        self.up(model)

    def leave_and_purge(self, model: Model) -> None:
        aside = self.leave(model)
        self._follow(model.cluster.home.path, aside)
        model.cluster = OnLan(self._lan, self.node, aside.parent)
        self.check()
        self.purge(model)


def volume_of(model: Model) -> Path:
    [volume] = model.cluster.home.path.glob("nodes/*/local-volumes/pvc-*")
    return volume


@pytest.mark.parametrize("seed", SEEDS)
def test_no_sequence_of_commands_loses_or_shares_data(tmp_path: Path, seed: int) -> None:
    machine = Machine(tmp_path, seed)
    commands = [machine.up, machine.down, machine.copy, machine.move, machine.save, machine.restore]
    try:
        machine.set_up()
        for _ in range(STEPS):
            command = machine.random.choice(commands + [machine.purge] * 2 * (len(machine.models) > 1))
            model = machine.random.choice(machine.models)
            print(command.__name__, model.cluster.name)
            command(model)
            machine.check()
        for model in machine.models:
            if not model.is_verified:
                machine.up(model)
        while machine.models:
            machine.check()
            machine.purge(machine.models[0])
        machine.check()
        assert set(map(Path, down.mounts_below(tmp_path))) == machine.mounts
    finally:
        for model in machine.models:
            print(model.cluster.logs())
            model.cluster.mk8s("down", "--name", model.cluster.name, "--purge", check=False)
        down.remove_folder(tmp_path)


@pytest.mark.parametrize("seed", SEEDS)
def test_only_purge_deletes_a_joined_machines_data(tmp_path: Path, seed: int) -> None:
    try:
        with Lan("first", "second") as lan:
            machine = JoinedMachine(lan, tmp_path, seed)
            try:
                machine.set_up()
                [model] = machine.models
                for command in machine.random.sample([machine.up, machine.down, machine.leave_and_return], 3):
                    print(command.__name__)
                    command(model)
                    machine.check()
                machine.random.choice([machine.purge, machine.leave_and_purge])(model)
                machine.check()
            finally:
                for cluster in (*(model.cluster for model in machine.models), machine.first):
                    cluster.mk8s("down", "--name", cluster.name, "--purge", check=False)
    finally:
        down.remove_folder(tmp_path)


@pytest.mark.parametrize(("suffix", "prefix"), [("", "198.19."), (".old", "100.119.")], ids=["in place", "renamed"])
def test_doctor_names_a_deleted_cluster_and_down_removes_it(mine: Running, suffix: str, prefix: str) -> None:
    mine.up("--subnet", f"{prefix}0.0/16")
    mine.apply(*workload())
    mine.kubectl("wait", "--for=condition=Ready", "pod/notes", "--timeout=2m", timeout=150)
    assert mine.get("pod", "notes")["status"]["podIP"].startswith(prefix)
    records = [mine.record(name) for name in mine.home.processes_recorded()]
    namespace = Path("/run/netns", mine.spec.namespace("node-1"))
    shutil.rmtree(mine.home.path.rename(f"{mine.home.path}{suffix}"), ignore_errors=True)
    fix = f"MK8S_HOME={mine.parent} mk8s down --name {mine.name}"
    report = mine.mk8s("doctor", check=False).stdout
    assert report.count(fix) == 1
    assert namespace.name in report

    mine.down()
    assert not any(record.alive for record in records)
    assert not down.mounts_below(mine.parent)
    assert prefix not in subprocess.check_output(["ip", "route"], text=True)
    search = ["pgrep", "-f", str(mine.home.path)]
    eventually(lambda: subprocess.run(search, check=False).returncode == 1, "the pods' monitors have exited")
    assert fix not in mine.mk8s("doctor", check=False).stdout
