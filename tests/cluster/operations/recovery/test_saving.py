"""What ``backup save`` does with the links and holes of pods, and while they are frozen."""

import contextlib
import gzip
import io
import json
import os
import socket
import subprocess
import sys
import tarfile
import threading

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import relocation
from minik8s.cluster.operations.recovery import backup, packing, saving, snapshotrestore, spool
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import diskspace, system
from tests.cluster.operations.stopped import stopped_cluster, stored
from tests.waiting import eventually

QUIET = Progress(quiet=True)
VOLUME = "nodes/node-1/local-volumes/pvc-1"


@pytest.fixture
def home(tmp_path):
    home = stopped_cluster(tmp_path / "home")
    (home.path / VOLUME).mkdir(parents=True)
    (home.path / VOLUME / "rows").write_bytes(b"rows" * 1000)
    return home


@pytest.fixture
def private(tmp_path):
    (tmp_path / "private").mkdir()
    (tmp_path / "private/key").write_text("of the host")
    return tmp_path / "private"


@pytest.fixture
def file(tmp_path):
    (tmp_path / "out").mkdir()
    return tmp_path / "out/backup.tgz"


def test_a_link_that_a_pod_may_have_made_is_never_followed(home, private, file):
    on_node = ("host-paths/data", "host-paths/var/data", "seccomp", "manifests/pod.yaml", "local-volumes.lock")
    links = dict.fromkeys([f"{VOLUME}/data", "nodefs/node-1/root/data"], str(private))
    links |= {f"nodes/node-1/{name}": str(private) for name in on_node}
    links |= {"nodes/node-1/host-paths/bin": "usr/bin", "nodes/node-1/host-paths/gone": "/no/where"}
    for name, target in links.items():
        (home.path / name).parent.mkdir(parents=True, exist_ok=True)
        (home.path / name).symlink_to(target)
    saving.save(home, file, QUIET)
    assert b"of the host" not in gzip.decompress(file.read_bytes())

    copy = Home("trial", home.path.parent)
    backup.restore(file, copy, QUIET)
    relocation.claim(copy, Spec.load(copy), QUIET)
    assert {name: os.readlink(copy.path / name) for name in links} == links


def test_a_link_that_looks_like_a_volume_and_is_none_is_refused(home, private, file):
    (home.path / VOLUME).with_name("pvc-2").symlink_to(private)
    with pytest.raises(ClusterError, match=r"pvc-2 is a link to .* and belongs to no volume"):
        saving.save(home, file, QUIET)
    assert not os.listdir(file.parent)


def test_a_directory_that_becomes_a_link_during_the_walk_is_not_followed(home, private):
    (home.path / VOLUME / "db").mkdir()
    (home.path / VOLUME / "db/key").touch()
    found = dict(packing.walk(home.path, VOLUME, lambda _: True))
    (home.path / VOLUME / "db").rename(home.path / VOLUME / "old")
    (home.path / VOLUME / "db").symlink_to(private)
    name = f"{VOLUME}/db/key"
    with pytest.raises(OSError, match="it was replaced"):
        list(packing.Packer().pack(home.path / name, name, found[name]))


@pytest.mark.parametrize("max_extents", [100, 1])
def test_holes_are_neither_read_nor_stored(home, file, monkeypatch, max_extents):
    monkeypatch.setattr(packing, "_MAX_EXTENTS", max_extents)
    size = 1 << 36
    pieces = {1 << 20: b"first", 2 << 20: b"second"}
    with (home.path / VOLUME / "map").open("wb") as sparse:
        sparse.truncate(size)
        for offset, data in pieces.items():
            os.pwrite(sparse.fileno(), data, offset)
    saving.save(home, file, QUIET)
    assert file.stat().st_size < 1 << 20

    copy = Home("trial", home.path.parent)
    backup.restore(file, copy, QUIET)
    with (copy.path / VOLUME / "map").open("rb") as ours, tarfile.open(file) as tar:
        assert os.fstat(ours.fileno()).st_blocks < 10_000
        for restored in (ours, tar.extractfile(f"{VOLUME}/map")):
            assert restored.read(3 << 20) == b"".join(each.ljust(1 << 20, b"\0") for each in (b"", *pieces.values()))
            assert restored.seek(0, os.SEEK_END) == size


class Kubelet(threading.Thread):
    """Speaks a kubelet's side of one freeze."""

    def __init__(self, home, node):
        super().__init__(daemon=True)
        self.is_frozen = False
        home.node(node).mkdir(exist_ok=True)
        (home.run / f"kubelet-{node}.pid").write_text("{}")
        self.listener = socket.socket(socket.AF_UNIX)
        with system.socket_path(home.node(node) / "freeze.sock") as path:
            self.listener.bind(path)
        self.listener.listen()
        self.start()

    def run(self):
        with self.listener:
            self.connection, _ = self.listener.accept()
        with self.connection, self.connection.makefile("rb") as requests, contextlib.suppress(OSError):
            for reply in ({"frozen": ["db"]}, {}):
                requests.readline()
                self.is_frozen = bool(reply)
                self.connection.sendall(json.dumps(reply).encode() + b"\n")


def test_pods_thaw_before_their_data_is_compressed(home, file, monkeypatch):
    kubelet = Kubelet(home, "node-1")
    frozen_at_writes = set()
    write = gzip.GzipFile.write
    monkeypatch.setattr(gzip.GzipFile, "write", lambda *args: frozen_at_writes.add(kubelet.is_frozen) or write(*args))
    monkeypatch.setattr(spool, "_MIN_PART_BYTES", 1000)
    saving.save(home, file, QUIET)
    assert frozen_at_writes == {False}
    backup.restore(file, copy := Home("trial", home.path.parent), QUIET)
    assert (copy.path / VOLUME / "rows").read_bytes() == b"rows" * 1000


def test_a_node_without_volumes_must_freeze_its_pods_too(home, file):
    spec = Spec.load(home)
    spec.nodes = 2
    spec.save(home)
    Kubelet(home, "node-1")
    with pytest.raises(ClusterError, match="the pods of node-2 cannot be kept from writing: its kubelet is down"):
        saving.save(home, file, QUIET)


def test_the_copy_stops_when_a_kubelet_ends_and_blames_no_volume(home, file, monkeypatch):
    kubelet = Kubelet(home, "node-1")
    copied = []

    def end_kubelet(_, data):
        copied.append(data)
        kubelet.connection.shutdown(socket.SHUT_RDWR)
        (home.path / VOLUME / "rows").write_text("its successor has thawed the pod")

    monkeypatch.setattr(spool.Spool, "write", end_kubelet)
    with pytest.raises(ClusterError, match="its kubelet has ended; try again"):
        saving.save(home, file, QUIET)
    assert (len(copied), os.listdir(file.parent)) == (1, [])


def test_the_copy_goes_to_a_disk_that_it_does_not_fill(home, file, monkeypatch):
    free = {home.path: 1 << 30, file.parent: 1 << 30}
    monkeypatch.setattr(
        diskspace, "containing", lambda path: diskspace.Disk(path, 1 << 40, free.get(path, 1 << 40), True)
    )
    kubelet = Kubelet(home, "node-1")
    with pytest.raises(ClusterError, match=r"a copy of the volumes needs \d+ MB free in .* or stop the cluster"):
        saving.save(home, file, QUIET)
    assert not kubelet.is_frozen
    free[file.parent] = 1 << 32
    saving.save(home, file, QUIET)
    assert os.listdir(file.parent) == [file.name]


def test_a_killed_command_leaves_no_partial_file(file):
    program = "from minik8s.util.host import outputfile; import pathlib, sys\n"
    program += "with outputfile.writing(pathlib.Path(sys.argv[1])): input('writing\\n')"
    with subprocess.Popen([sys.executable, "-c", program, file], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as save:
        save.stdout.readline()
        assert os.listdir(file.parent) == [f".backup.tgz.{save.pid}"]
        save.kill()
    eventually(lambda: not os.listdir(file.parent), "the partial file is removed")


def test_a_snapshot_from_before_a_volume_names_its_kept_directory(home):
    output = io.StringIO()
    snapshotrestore.restore_snapshot(home, stored(home), [], Progress(output))
    assert f"rm -r {(home.path / VOLUME).resolve()}" in output.getvalue()
    assert (home.path / VOLUME / "rows").exists()
