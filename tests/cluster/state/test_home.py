"""Where a cluster's journals are, also if it is a clone's, and how long its lock file stays."""

import fcntl
import hashlib
import os
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from minik8s.cluster.state import home as home_module
from minik8s.cluster.state import inventory
from minik8s.cluster.state.clone import CLONE_VARIABLE, COMPOSE
from minik8s.cluster.state.home import Home
from minik8s.util.host import roots, statefile


@pytest.fixture
def clone(tmp_path, monkeypatch):
    """Have KUBECONFIG point into a clone, and return that."""
    folder = tmp_path / "clone"
    folder.mkdir()
    for name in ("docker-compose.yml", "small.yml"):
        (folder / name).touch()
    monkeypatch.delenv(CLONE_VARIABLE, raising=False)
    monkeypatch.setenv("KUBECONFIG", str(folder / "kubeconfig"))
    return folder


@pytest.mark.parametrize("is_in_admin", [False, True])
def test_a_clones_home_finds_the_journals_of_the_previous_release(tmp_path, clone, monkeypatch, is_in_admin):
    home = Home(COMPOSE, tmp_path / "clusters")
    folder = tmp_path / "pods" if is_in_admin else home.path.parent
    if is_in_admin:
        monkeypatch.setenv(CLONE_VARIABLE, str(clone))
        monkeypatch.setattr(home_module, "_SHARED_IN_ADMIN", folder)
    folder.mkdir()
    ours = folder / f".operation-{hashlib.sha256(bytes(clone)).hexdigest()[:8]}-rotate-ca.json"
    for file in (ours, folder / ".operation-00000000-upgrade.json"):
        file.touch()
    home.unverified_workloads.touch()

    assert home.has_cluster()
    assert not home.directory_only().has_cluster()
    assert home.unverified_workloads.parent == folder
    assert home.journals() == {"rotate-ca": ours}
    assert home.journal("rotate-ca") == ours
    assert not home.path.exists()


def test_a_cluster_in_the_directory_has_precedence_over_the_clones(tmp_path, clone):
    home = Home(COMPOSE, tmp_path)
    assert home.clone == str(clone)
    assert not Home("other", tmp_path).has_cluster()

    inventory.record(home)

    assert not home.clone
    assert home.is_marked()
    assert home.journal("upgrade") == home.run / "operation-upgrade.json"


def test_the_lock_file_stays_only_as_long_as_the_cluster(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    home = Home("job-1", tmp_path / "clusters")
    with home.locked(lambda: None):
        home.create()
    assert (home.path.parent / ".job-1.lock").exists()
    with home.locked(lambda: None):
        shutil.rmtree(home.path)
    assert os.listdir(home.path.parent) == []


def test_without_a_home_directory_a_purged_cluster_is_still_remembered(tmp_path, monkeypatch):
    """Or the next command would go to whatever cluster kubectl's rules find."""
    monkeypatch.setenv("HOME", str(tmp_path / "absent"))
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    monkeypatch.delenv("SUDO_UID", raising=False)
    assert not roots.had_cluster()
    for name in ("job-1", "job-2"):
        with Home(name).locked(lambda: None):
            pass
    assert roots.had_cluster()
    assert os.listdir(tmp_path) == [".homes"]


def test_who_has_waited_for_a_deleted_lock_file_excludes_a_newcomer(tmp_path):
    path = tmp_path / "lock"
    is_waiting = threading.Event()

    def wait_and_try_as_newcomer():
        with home_module.transient_flock(path, is_waiting.set), open(path, "a") as newcomer:
            fcntl.flock(newcomer, fcntl.LOCK_EX | fcntl.LOCK_NB)

    with ThreadPoolExecutor() as pool:
        with home_module.transient_flock(path, lambda: None):
            second = pool.submit(wait_and_try_as_newcomer)
            assert is_waiting.wait(60)
        with pytest.raises(BlockingIOError):
            second.result()
    assert not path.exists()


def test_a_home_gets_no_record_because_another_command_has_replaced_the_users(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(statefile, "write", lambda path, *_, **__: path.write_text("/another\n"))
    (tmp_path / "clusters").mkdir()
    roots.record(str(tmp_path / "clusters"))
    assert os.listdir(tmp_path / "clusters") == []
