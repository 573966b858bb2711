"""Which cluster a command acts on when it names none."""

import os
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.state import pidfile, selection
from minik8s.cluster.state.home import Home


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))


def make(name: str, *, running: bool) -> None:
    made = Home(name)
    made.create()
    made.spec_file.write_text("{}")
    if running:
        pidfile.save(made.run / "supervisor.pid", pidfile.Record(os.getpid(), pidfile.start_time(os.getpid())))


def test_sole_cluster_is_selected_whatever_its_name() -> None:
    assert selection.cluster(None) == "default"
    make("cl", running=False)
    assert selection.cluster(None) == "cl"
    assert selection.cluster("other") == "other"


def test_running_cluster_is_preferred_except_when_deleting_data() -> None:
    make("default", running=False)
    make("cl", running=True)
    assert selection.cluster(None) == "cl"
    assert selection.cluster(None, also_stopped=True) == "default"


def test_default_wins_among_several_clusters_else_the_error_lists_them() -> None:
    for name in ("b", "a", "stopped"):
        make(name, running=name != "stopped")
    with pytest.raises(ClusterError, match=r"several clusters; say which one you mean:\n  --name a\n  --name b$"):
        selection.cluster(None)
    make("default", running=True)
    assert selection.cluster(None) == "default"


def test_a_clones_cluster_is_selected_through_kubeconfig_but_never_for_deletion(tmp_path, monkeypatch):
    for name in ("docker-compose.yml", "small.yml", "kubeconfig"):
        (tmp_path / name).write_text("mk8s-compose")
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.chdir(tmp_path)
    assert selection.cluster(None) == "default"

    monkeypatch.setenv("KUBECONFIG", "kubeconfig")
    assert selection.cluster(None) == "compose"
    assert selection.cluster(None, also_stopped=True) == "default"

    (tmp_path / "kubeconfig").unlink()
    assert selection.cluster(None) == "default"
