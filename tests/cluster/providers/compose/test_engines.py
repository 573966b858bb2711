"""A new Compose cluster suits Docker's snap and rootless Docker, or says why it cannot."""

import contextlib
import pwd
from pathlib import Path
from types import SimpleNamespace

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import files, provision
from minik8s.cluster.providers.compose.project import Project
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.variants import Compose


@pytest.fixture
def security_options(tmp_path, monkeypatch):
    """Stand in for an engine and for Compose. Return the engine's security options."""
    options = ["name=seccomp,profile=builtin"]
    api = SimpleNamespace(networks=list, info=lambda: {"SecurityOptions": options})
    monkeypatch.setattr(Project, "engine", lambda _: contextlib.nullcontext(api))
    monkeypatch.setattr(Project, "require_compose", lambda _: None)
    monkeypatch.setattr(provision, "compose_command", lambda: ("docker", "compose"))
    monkeypatch.setattr(dockerhost, "resolve", lambda _: "")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")
    monkeypatch.delenv("MK8S_DOCKER_SOCKET", raising=False)
    return options


@pytest.fixture
def snap(tmp_path, monkeypatch):
    (tmp_path / "snap").touch(mode=0o755)
    (tmp_path / "docker").symlink_to("snap")
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr(pwd, "getpwuid", lambda _: SimpleNamespace(pw_dir=str(tmp_path / "home")))


def test_nodes_mount_the_socket_of_a_rootless_engine(security_options, tmp_path):
    def socket():
        spec = provision.desired_spec(UpOptions(), Home("demo", tmp_path), None)
        return spec.config.compose.get("MK8S_DOCKER_SOCKET")

    assert socket() is None  # such as Docker Desktop's, which is at the default path in its virtual machine
    security_options.append("name=rootless")
    assert socket() == f"{tmp_path}/docker.sock"


@pytest.mark.parametrize("directory", ["home/.mk8s", "elsewhere"])
def test_snap_is_used_only_with_the_home_that_its_error_advises(
    security_options, snap, tmp_path, monkeypatch, directory
):
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / directory))
    assert not provision.is_possible(UpOptions())
    with pytest.raises(ClusterError, match=f"export MK8S_HOME={tmp_path}/home/mk8s-clusters "):
        provision.desired_spec(UpOptions(), Home("demo"), None)
    monkeypatch.setenv("MK8S_HOME", f"{tmp_path}/home/mk8s-clusters")
    assert provision.is_possible(UpOptions())
    assert isinstance(provision.desired_spec(UpOptions(), Home("demo"), None).layout, Compose)


def test_snap_builds_from_within_the_project(snap, tmp_path, monkeypatch):
    monkeypatch.setattr(files, "build_context", lambda: {"deploy/single-node.sh": Path(__file__)})
    commands = []
    project = SimpleNamespace(
        directory=tmp_path, has_image=lambda _: False, run=lambda words, _: commands.append(words)
    )
    files.ensure_image(project, Progress(quiet=True))
    assert Path(commands[0][-1]).parent == tmp_path


def test_the_image_is_built_by_the_engines_own_builder(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "build_context", lambda: {"deploy/single-node.sh": Path(__file__)})
    given = {}
    project = SimpleNamespace(directory=tmp_path, has_image=lambda _: False, run=lambda _, env: given.update(env))
    files.ensure_image(project, Progress(quiet=True))
    assert given["BUILDX_BUILDER"] == "default"
