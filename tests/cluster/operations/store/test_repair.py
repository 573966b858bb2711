"""The diagnosis and repair of a stopped cluster's store."""

import errno
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.health import status
from minik8s.cluster.operations.recovery import saving, snapshotrestore
from minik8s.cluster.operations.store import datadirs, repair, snapshots
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import Client, Config
from tests.cluster.operations.stopped import KEY, VALUE, flip_a_bit, stopped_cluster, stored

QUIET = Progress(quiet=True)


def database(home: Home, member: str = "etcd-0") -> Path:
    return home.etcd(member) / "member/snap/db"


def log(home: Home) -> Path:
    [segment] = home.etcd("etcd-0").glob("member/wal/*.wal")
    return segment


def problems(home: Home) -> str:
    return "\n".join(repair.problems(home, repair.examine(home)))


@pytest.mark.parametrize(
    ("damage", "diagnosis", "is_repairable"),
    [
        (lambda home: os.truncate(log(home), 0), "the log is empty", True),
        (lambda home: log(home).unlink(), "the log is missing", True),
        (lambda home: os.truncate(database(home), 2 * os.sysconf("SC_PAGESIZE")), "the database is truncated", False),
        (lambda home: os.truncate(database(home), 100), "the database is damaged", False),
        (lambda home: os.truncate(database(home), 0), "empty", False),
    ],
    ids=["empty log", "no log", "truncated database", "database without a page", "empty database"],
)
def test_a_damaged_member_says_why_in_one_line(tmp_path: Path, damage, diagnosis: str, is_repairable: bool) -> None:
    home = stopped_cluster(tmp_path)
    damage(home)
    command = [sys.executable, "-m", "minik8s.etcd_raft", f"--data-dir={home.etcd('etcd-0')}", "--log-level=error"]
    unused = ["--listen-peer-urls=http://127.0.0.1:0", "--listen-client-urls=http://127.0.0.1:0"]
    done = subprocess.run([*command, *unused], capture_output=True, text=True, timeout=120, check=False)
    [line] = done.stderr.splitlines()
    assert (done.returncode, diagnosis in line) == (1, True), line
    report = problems(home)
    assert diagnosis in report
    assert ("mk8s store repair" in report) == is_repairable
    if is_repairable:
        assert repair.repair(home, QUIET)
        assert stored(home) == {KEY: VALUE}


@pytest.mark.parametrize(
    "save",
    [repair.take_snapshot, lambda home: saving.save(home, home.path.parent / "saved.tgz", QUIET)],
    ids=["snapshot", "backup"],
)
def test_saving_names_the_full_disk_that_stopped_the_store(tmp_path: Path, monkeypatch, save) -> None:
    home = stopped_cluster(tmp_path)
    monkeypatch.setattr(
        "minik8s.cluster.providers.supervisor.provider.SupervisedProvider.is_running", lambda self: True
    )
    monkeypatch.setattr("minik8s.util.host.diskspace.is_full", lambda path: True)
    with pytest.raises(ClusterError, match=r"does not answer.*\nno space left in"):
        save(home)


def test_a_member_with_a_corrupt_object_gets_the_others_copy(tmp_path: Path) -> None:
    home = stopped_cluster(tmp_path, members=3)
    flip_a_bit(database(home))
    damaged = database(home).read_bytes()
    assert repair.repair(home, QUIET)
    assert stored(home) == {KEY: VALUE}
    assert [path.read_bytes() for path in home.path.glob("replaced/*/etcd/etcd-0/member/snap/db")] == [damaged]


@pytest.mark.parametrize("is_restored", [False, True])
def test_a_corrupt_object_is_named_and_deleted_or_restored(tmp_path: Path, is_restored: bool) -> None:
    home = stopped_cluster(tmp_path)
    flip_a_bit(database(home))
    assert f"mk8s store delete {KEY}" in problems(home)
    if is_restored:
        snapshotrestore.restore_snapshot(home, {KEY: VALUE, f"{KEY}-not": VALUE}, [KEY], QUIET)
    else:
        repair.delete(home, [KEY], QUIET)
    assert stored(home) == ({KEY: VALUE} if is_restored else {})


def test_a_sound_object_is_not_deleted(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match="is not a corrupt object"):
        repair.delete(stopped_cluster(tmp_path), [KEY], QUIET)


def test_a_missing_store_does_not_start_and_takes_a_snapshot(tmp_path: Path) -> None:
    home = stopped_cluster(tmp_path)
    shutil.rmtree(home.path / "etcd")
    with pytest.raises(ClusterError, match="the store's data is missing"):
        repair.prepare(home, Spec.load(home), QUIET)
    snapshotrestore.restore_snapshot(home, {KEY: VALUE}, [], QUIET)
    assert stored(home) == {KEY: VALUE}


def test_two_empty_members_of_three_may_not_outvote_the_data(tmp_path: Path) -> None:
    home = stopped_cluster(tmp_path, members=3)
    for member in ("etcd-0", "etcd-1"):
        shutil.rmtree(home.etcd(member))
    with pytest.raises(ClusterError, match="with the data of etcd-2: mk8s store repair"):
        repair.prepare(home, Spec.load(home), QUIET)


@pytest.mark.parametrize("content", [b"", b"{}", b"[]", b'{"/registry/a": "e30', b'{"/registry/a": "e#0="}'])
def test_a_damaged_snapshot_is_refused_and_can_be_removed(tmp_path: Path, content: bytes) -> None:
    home = Home("demo", tmp_path)
    home.create()
    snapshots.save(home, "nightly", {KEY: VALUE})
    snapshots.file(home, "nightly").write_bytes(content)
    with pytest.raises(ClusterError, match=r"snapshot nightly is damaged .* mk8s snapshot rm nightly"):
        snapshots.load(home, "nightly")
    snapshots.remove(home, "nightly")
    assert snapshots.names(home) == []


@pytest.mark.parametrize(
    "command",
    [
        lambda home: snapshotrestore.restore_snapshot(home, {KEY: VALUE}, [], QUIET),
        lambda home: saving.save(home, home.path.parent / "saved.tgz", QUIET),
    ],
    ids=["snapshot restore", "backup save"],
)
def test_a_store_that_stops_halfway_is_an_error_that_says_what_to_do(tmp_path: Path, monkeypatch, command) -> None:
    home = stopped_cluster(tmp_path)
    monkeypatch.setattr(repair, "answering_member", lambda home: "etcd-0")
    monkeypatch.setattr(snapshots, "store", lambda home, member: Client(Config("http://127.0.0.1:1")))
    with pytest.raises(ClusterError, match=r"the store failed .*connection refused.*run the command again"):
        command(home)


def test_status_names_the_full_disk_that_keeps_it_from_examining_a_member(tmp_path: Path, monkeypatch) -> None:
    def no_space(*arguments, **options):
        raise OSError(errno.ENOSPC, "No space left on device")

    home = stopped_cluster(tmp_path)
    monkeypatch.setattr("tempfile.mkdtemp", no_space)
    [problem] = status._damaged_members(home, [status.Row("etcd-0", 0, "", "down", 0, 2, 0.0)])
    assert problem.startswith(f"cannot examine the store: no space left in {home.path.parent} ")


def test_an_object_whose_encryption_key_is_lost_can_be_deleted(tmp_path: Path) -> None:
    home = stopped_cluster(tmp_path)
    secret = "/registry/secrets/default/lost"
    datadirs.rebuild(home, Spec.load(home), None, {KEY: VALUE, secret: b"k8s:enc:aesgcm:v1:old:x"}, rewinds=False)
    repair.delete(home, [secret], QUIET)
    assert stored(home) == {KEY: VALUE}
