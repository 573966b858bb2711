"""A cluster deletes, unmounts and shares only what it created."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import down, relocation
from minik8s.cluster.operations.store import datadirs
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.inventory import Inventory
from minik8s.cluster.state.spec import Spec
from tests.cluster.operations.stopped import KEY, stopped_cluster, stored
from tests.cluster.specs import stored_spec

QUIET = Progress(quiet=True)
VOLUMES = "nodes/node-1/local-volumes"


def write(root: Path, *names: str) -> None:
    for name in names:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(name)


def files(root: Path) -> set[str]:
    return {str(path.relative_to(root)) for path in root.rglob("*") if path.is_file()}


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Home]:
    """Yield a cluster of a release that kept no record."""
    home = Home("demo", tmp_path)
    home.create()
    spec = stored_spec("demo", nodes=0, bridged=False)
    spec.ports = spec.preferred_ports()
    spec.save(home)
    inventory.record_location(home)
    home.node("node-1").mkdir(parents=True)
    yield home
    down.unmount(tmp_path)


def test_purge_leaves_a_folder_that_never_was_a_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    write(tmp_path / "backups", "cluster.json", "logs/monday")
    assert not down.down("backups", QUIET, purge=True)
    assert files(tmp_path / "backups") == {"cluster.json", "logs/monday"}


def test_what_was_in_the_folder_before_the_cluster_stays(tmp_path: Path) -> None:
    home = Home("demo", tmp_path)
    write(home.path, "logs/monday", "snapshots/mine.json")
    inventory.record(home)
    write(home.path, "logs/scheduler.log", "pki/ca.key")
    inventory.record(home)
    Inventory(home).remove()
    assert files(home.path) == {"logs/monday", "snapshots/mine.json"}


def test_removal_keeps_and_names_the_users_files(home: Home) -> None:
    users = {"notes", "nodes/notes", "nodes/mine/notes", "etcd/notes", "nodes/node-1/notes", f"{VOLUMES}/notes"}
    write(home.path, *users, f"{VOLUMES}/pvc-1/notes", ".cluster.json.123", "cluster.json.spare.damaged")
    (home.path / VOLUMES / "pvc-1").chmod(0o555)
    notes = Inventory(home).remove()
    assert files(home.path) == users
    assert {note.partition(" was not created")[0] for note in notes} == {str(home.path / name) for name in users}


@pytest.mark.parametrize("original", ["unrecorded", "recorded", "moved away"])
def test_a_copy_gets_its_own_data_in_place_of_a_link(home: Home, tmp_path: Path, original: str) -> None:
    write(tmp_path, "disk/pvc-1/notes")
    (home.path / VOLUMES).symlink_to(tmp_path / "disk")
    if original != "unrecorded":
        inventory.record(home)
    copy = Home.at(shutil.copytree(home.path, tmp_path / "copy", symlinks=True))
    if original == "moved away":
        home = Home.at(home.path.rename(tmp_path / "moved"))
    for cluster in (copy, home):
        relocation.claim(cluster, Spec.load(cluster), QUIET)
    (copy.path / VOLUMES / "pvc-1/notes").unlink()
    assert (home.path / VOLUMES).is_symlink()
    assert Inventory(home).remove() == [f"{tmp_path}/disk, to which {VOLUMES} linked, is kept"]
    assert files(tmp_path / "disk") == {"pvc-1/notes"}


def test_a_copy_that_runs_out_of_space_keeps_its_link_and_no_partial_data(home: Home, tmp_path: Path) -> None:
    def copy_partly(command, **options):
        write(command[-1], "partial")
        return mock.Mock(code=1, errors="No space left on device")

    write(tmp_path, "disk/pvc-1/notes")
    (home.path / VOLUMES).symlink_to(tmp_path / "disk")
    copy = Home.at(shutil.copytree(home.path, tmp_path / "copy", symlinks=True))
    with mock.patch.object(relocation.programs, "run", copy_partly), pytest.raises(ClusterError, match="No space"):
        relocation.claim(copy, Spec.load(copy), QUIET)
    assert (copy.path / VOLUMES).is_symlink()
    assert not list(copy.path.rglob("partial"))
    assert files(tmp_path / "disk") == {"pvc-1/notes"}


def test_a_rebuild_of_the_store_leaves_the_users_file_in_place(tmp_path: Path) -> None:
    home = stopped_cluster(tmp_path)
    write(home.path, "etcd/notes")
    aside = datadirs.rebuild(home, Spec.load(home), home.etcd("etcd-0"), {KEY: b"new"}, rewinds=False)
    assert stored(home) == {KEY: b"new"}
    assert (home.path / "etcd/notes").exists()
    assert inventory.has_store_data(aside / "etcd-0")


@pytest.mark.root
def test_only_the_clusters_mounts_are_unmounted_and_a_missing_disk_is_an_error(home: Home) -> None:
    disk = home.path / VOLUMES
    pods = home.node("node-1") / "pods"
    for path in (disk, pods / "uid/secret"):
        path.mkdir(parents=True)
    subprocess.run(["mount", "--bind", pods, pods], check=True)
    for path in (disk, pods / "uid/secret"):
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", path], check=True)
    inventory.record(home)
    Inventory(home).unmount()
    assert down.mounts_below(home.path) == [os.path.realpath(disk)]
    Inventory(home).require_data()
    down.unmount(home.path)
    with pytest.raises(ClusterError, match="a disk was mounted there"):
        Inventory(home).require_data()
