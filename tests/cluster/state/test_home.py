"""Where a cluster's journals are, also if it is a clone's."""

import hashlib

import pytest

from minik8s.cluster.state import home as home_module
from minik8s.cluster.state import inventory
from minik8s.cluster.state.clone import CLONE_VARIABLE, COMPOSE
from minik8s.cluster.state.home import Home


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
