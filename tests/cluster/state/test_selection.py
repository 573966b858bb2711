"""Which cluster a command acts on when it names none."""

import os
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.state import pidfile, selection
from minik8s.cluster.state.home import Home, clusters
from minik8s.util.host import system


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))


def make(name: str, *, running: bool) -> None:
    made = Home(name)
    made.create()
    made.spec_file.write_text("{}")
    if running:
        pidfile.save(made.run / "supervisor.pid", pidfile.Record(os.getpid(), system.start_time(os.getpid())))


def test_sole_cluster_is_selected_whatever_its_name() -> None:
    assert selection.cluster(None) == "default"
    make("cl", running=False)
    assert selection.cluster(None) == "cl"
    assert selection.cluster("other") == "other"


def test_running_cluster_is_preferred() -> None:
    make("default", running=False)
    make("cl", running=True)
    assert selection.cluster(None) == "cl"


@pytest.mark.parametrize(
    ("running", "stopped", "offered"),
    [
        ([], [], []),
        ([], ["default", "try"], []),
        (["default", "try"], [], []),
        (["try"], ["default"], ["try", "default"]),
        (["try"], [], ["try"]),
        ([], ["try"], ["try"]),
        (["a", "b"], ["default"], ["a", "b", "default"]),
    ],
)
def test_a_purge_without_a_name_is_of_default_or_refused(running, stopped, offered):
    for name in running + stopped:
        make(name, running=name in running)
    assert selection.for_purge("try") == "try"
    if not offered:
        assert selection.for_purge(None) == "default"
        return
    with pytest.raises(ClusterError) as refusal:
        selection.for_purge(None)
    assert str(refusal.value).splitlines()[1:] == [f"  mk8s down --name {name} --purge" for name in offered]


def test_a_purge_without_a_name_is_refused_while_kubeconfig_leads_to_another_local_cluster(monkeypatch):
    for name in ("default", "try"):
        make(name, running=True)
    monkeypatch.setenv("KUBECONFIG", str(Home("default").kubeconfig))
    assert selection.for_purge(None) == "default"
    monkeypatch.setenv("KUBECONFIG", str(Home("try").kubeconfig))
    with pytest.raises(ClusterError, match="--name try --purge"):
        selection.for_purge(None)


def test_a_purge_in_the_courses_terminal_is_of_the_course(tmp_path, monkeypatch):
    monkeypatch.setenv("MK8S_COURSE", str(tmp_path))
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / ".course"))
    assert selection.for_purge(None) == "course"


def test_a_directory_with_only_the_spare_spec_is_a_cluster():
    home = Home("try")
    home.path.mkdir()
    (home.path / "cluster.json.spare").write_text("{}")
    assert selection.cluster(None) == "try"
    assert home.exists()
    assert home.has_cluster()
    assert [each.name for each in clusters()] == ["try"]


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
    with pytest.raises(ClusterError, match="--name compose --purge"):
        selection.for_purge(None)

    (tmp_path / "kubeconfig").unlink()
    assert selection.cluster(None) == "default"
