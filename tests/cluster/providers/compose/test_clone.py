"""The operations treat a clone's cluster like any other, and touch no file that is not its own."""

import subprocess
import sys
from importlib.metadata import version
from unittest.mock import MagicMock, Mock

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.health.startwatch import StartWatch
from minik8s.cluster.operations.lifecycle import down, restarting, restored, up
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import toolbox
from minik8s.cluster.providers.compose.project import OVERRIDE, Project
from minik8s.cluster.providers.compose.restore import ProjectRestore
from minik8s.cluster.providers.compose.stack import Stack
from minik8s.cluster.state.clone import CLONE_VARIABLE, COMPOSE
from minik8s.cluster.state.home import Home

QUIET = Progress(quiet=True)
RUNNING = {
    "Id": "id",
    "Config": {"Env": []},
    "State": {"Status": "running", "ExitCode": 0},
    "NetworkSettings": {"Networks": {"clone_cluster": {}}},
    "RestartCount": 0,
}
SERVICES = ("pki", "admin", "etcd-0", "node-1", "node-2")


@pytest.fixture
def clone(tmp_path):
    folder = tmp_path / "clone"
    folder.mkdir()
    for name in ("docker-compose.yml", "small.yml"):
        (folder / name).touch()
    return folder


@pytest.fixture
def compose(monkeypatch):
    """The stand-in for ``docker compose``, in a project whose services all run."""
    engine = MagicMock()
    engine.return_value.__enter__.return_value.wait.return_value = {"StatusCode": 0}
    monkeypatch.setattr(Project, "engine", engine)
    monkeypatch.setattr(Project, "name", "clone")
    monkeypatch.setattr(Project, "containers", lambda _: dict.fromkeys(SERVICES, RUNNING))
    monkeypatch.setattr(Project, "require_compose", Mock())
    monkeypatch.setattr(Project, "compose", command := Mock())
    monkeypatch.setattr(Stack, "running_releases", lambda _: [version("minik8s")])
    monkeypatch.setattr(StartWatch, "require_writable", Mock())
    return command


@pytest.fixture
def home(tmp_path, clone, compose, monkeypatch):
    monkeypatch.delenv(CLONE_VARIABLE, raising=False)
    monkeypatch.setenv("KUBECONFIG", str(clone / "kubeconfig"))
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / "clusters"))
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")
    return Home(COMPOSE)


def names_in(folder):
    return {path.name for path in folder.iterdir()}


@pytest.mark.parametrize(("purge", "command"), [(False, ("stop",)), (True, ("down", "--volumes"))])
def test_down_stops_it_and_keeps_the_clone_and_a_directory_of_its_name(home, clone, compose, purge, command):
    home.logs.mkdir(parents=True)
    home.journal("rotate-ca").write_text("{}")

    assert down.down(home.name, QUIET, purge=purge)

    compose.assert_called_once_with("--profile=*", *command)
    assert names_in(home.path) == {"logs"}
    assert names_in(clone) == {"docker-compose.yml", "small.yml"}
    assert list(home.journals()) == ([] if purge else ["rotate-ca"])


@pytest.mark.parametrize("purge", [False, True])
def test_cleaning_up_after_a_new_cluster_of_the_same_name_leaves_it_alone(home, compose, purge):
    down.abort_start(home, QUIET, discard=True, purge=purge)
    down.take_down(home, QUIET, purge=purge)
    compose.assert_not_called()


def test_it_gets_a_node_and_no_directory(home, clone, compose):
    assert up.add_node(home, QUIET) == "node-3"
    compose.assert_called_with("up", "--detach", "--no-deps", "--wait", "node-3", "node-3-proxy")
    assert "node-3" in (clone / OVERRIDE).read_text()
    assert not home.path.exists()


def test_resuming_it_starts_only_the_containers_that_it_has(home, clone, compose):
    restarting.start(home, QUIET)
    compose.assert_called_once_with("up", "--detach", "--no-recreate", *SERVICES)
    assert names_in(clone) == {"docker-compose.yml", "small.yml"}
    assert not home.path.exists()


def test_the_record_of_a_restore_stays_in_its_volume(home, monkeypatch):
    monkeypatch.setattr(toolbox, "run", run := Mock())
    restored.record_from_volume(home, progress := Mock())
    run.assert_not_called()
    assert "not verified" in progress.note.call_args.args[0]


@pytest.mark.parametrize("is_stale", [False, True])
def test_a_failed_restore_advises_a_rebuild_only_if_the_image_has_another_version(
    home, tmp_path, monkeypatch, is_stale
):
    installed = tmp_path / "image" / "minik8s-0.dist-info"
    installed.mkdir(parents=True)
    (installed / "METADATA").write_text(f"Name: minik8s\nVersion: {'0.5.0' if is_stale else version('minik8s')}\n")

    def run(project, spec, command, **options):
        if command[0] != "python":
            return 1
        return subprocess.run([sys.executable, *command[1:]], cwd=installed.parent, check=False).returncode

    monkeypatch.setattr(toolbox, "run", run)
    shape = {"nodes": ["node-1", "node-2"], "etcd": 1, "apiservers": 1}
    restore = ProjectRestore(tmp_path / "backup", shape, home, progress := Mock(), replace=True)
    with pytest.raises(ClusterError, match="was not restored"):
        restore.run()
    assert ("docker compose up --build" in str(progress.note.call_args_list)) == is_stale
