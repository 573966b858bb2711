"""A build gives the cluster its own image, whatever the builder and whoever else builds, and deletes no old one."""

import os
import subprocess
import time

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.images import builders, catalog, guardtags
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.images import layout, requests
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.util.host import programs
from tests.e2e.private_engine import private_engine
from tests.runner import pinned
from tests.waiting import eventually

ON_ENGINES = (pytest.mark.root, pytest.mark.docker, pytest.mark.long, pytest.mark.binary("socat"))


def docker(*arguments):
    return subprocess.check_output(["docker", *arguments], text=True).split()


def tags():
    return sorted(docker("images", "--filter=dangling=false", "--format={{.Repository}}:{{.Tag}}"))


@pytest.fixture(scope="module", params=[pytest.param(store, marks=ON_ENGINES) for store in ("containerd", "classic")])
def running_engine(request):
    with private_engine(suite=pinned.OLDEST_SUITE if request.param == "classic" else None) as engine:
        yield engine


@pytest.fixture
def engine(running_engine, monkeypatch):
    for name, value in running_engine.variables.items():
        monkeypatch.setenv(name, value)
    for name in ("BUILDX_BUILDER", "DOCKER_BUILDKIT"):
        monkeypatch.delenv(name, raising=False)
    yield running_engine
    docker("container", "prune", "--force")
    docker("image", "prune", "--all", "--force")


class Project:
    """A Dockerfile whose builds differ only in a variable, and a stopped cluster."""

    def __init__(self, folder):
        self.home = Home("shop", folder)
        self.home.create()
        Spec("shop").save(self.home)
        self.context = folder / "app"
        self.context.mkdir()
        (self.context / "Dockerfile").write_text("FROM scratch\nCOPY Dockerfile /\nARG EDIT\nENV EDIT=$EDIT\n")

    def building(self, edit, *flags, tag="shop:1"):
        return catalog.building(self.home, str(self.context), tag, [f"--build-arg=EDIT={edit}", *flags])

    def build(self, edit, *flags, tag="shop:1"):
        with self.building(edit, *flags, tag=tag) as code:
            assert code == 0

    def deployed(self):
        """Return the edit that the cluster has."""
        store = ImageStore(str(self.home.path / layout.CLUSTER_STORE))
        config, _layers = store.contents(store.image("shop:1").id)
        return dict(variable.split("=", 1) for variable in config["Env"])["EDIT"]


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


@pytest.fixture
def other_builder(engine, tmp_path_factory, monkeypatch):
    """A builder that keeps its results, as a ``docker-container`` builder does. This one needs no image."""
    folder = tmp_path_factory.mktemp("buildx")
    monkeypatch.setenv("BUILDX_CONFIG", str(folder))
    command = ["socat", "UNIX-LISTEN:socket,fork", "EXEC:docker buildx dial-stdio --builder default"]
    with subprocess.Popen(command, cwd=folder, stderr=subprocess.DEVNULL) as relay:
        try:
            eventually((folder / "socket").exists, "the relay listens", 60)
            docker("buildx", "create", "--name=other", "--driver=remote", f"unix://{folder}/socket")
            yield "other"
        finally:
            relay.terminate()


@pytest.mark.parametrize("running_engine", [pytest.param("containerd", marks=ON_ENGINES)], indirect=True)
def test_another_builders_image_is_loaded(project, other_builder, monkeypatch):
    project.build("old")
    project.build("by flag", "--builder", other_builder)
    assert project.deployed() == "by flag"
    monkeypatch.setenv("BUILDX_BUILDER", other_builder)
    project.build("by variable")
    assert project.deployed() == "by variable"
    assert tags() == ["shop:1"]


def test_each_way_to_build_reports_an_id_that_the_engine_knows(engine, project, tmp_path, monkeypatch):
    for edit, flags in enumerate([[], ["--provenance=false"], ["--metadata-file", str(tmp_path / "mine.json")]]):
        project.build(edit, *flags)
        assert project.deployed() == str(edit)
    assert "containerimage" in (tmp_path / "mine.json").read_text()
    monkeypatch.setenv("DOCKER_BUILDKIT", "0")
    project.build("legacy")
    assert project.deployed() == "legacy"


def test_a_build_that_sends_its_image_elsewhere_fails(engine, project, tmp_path):
    project.build("old")
    with pytest.raises(ClusterError, match="add --load"):
        project.build("new", f"--output=type=local,dest={tmp_path}/files")
    assert project.deployed() == "old"
    assert tags() == ["shop:1"]


@pytest.mark.parametrize("moment", ["build", "can_export"])
def test_the_built_image_is_loaded_although_the_tag_moves_to_another(engine, project, monkeypatch, moment):
    project.build("theirs", tag="theirs:1")
    owner, name = (programs, "run_attached") if moment == "build" else (builders.Docker, moment)
    step = getattr(owner, name)

    def then_move_the_tag(*arguments, **options):
        monkeypatch.setattr(owner, name, step)
        result = step(*arguments, **options)
        docker("tag", "theirs:1", "shop:1")
        return result

    monkeypatch.setattr(owner, name, then_move_the_tag)
    project.build("ours")
    assert project.deployed() == "ours"


def test_a_rebuild_removes_its_own_guard_and_abandoned_ones_but_no_other(engine, project):
    project.build("a", tag="a:1")
    project.build("b", tag="b:1")
    docker("tag", "b:1", f"{layout.GUARD_REPOSITORY}:1-1-1")
    with project.building("a2", tag="a:1"):
        [guard] = [tag for tag in tags() if tag.endswith(f"-{os.getpid()}")]
        project.build("b2", tag="b:1")
        assert tags() == ["a:1", "b:1", guard]
    assert tags() == ["a:1", "b:1"]


def test_the_old_image_stays_in_the_builder_without_a_tag(engine, project):
    project.build("old")
    [old] = docker("images", "--quiet", "--no-trunc", "shop:1")
    project.build("new")
    assert old in docker("images", "--quiet", "--no-trunc", "--filter=dangling=true")
    assert tags() == ["shop:1"]


# With containerd's store, Docker's own load drops the old image.
@pytest.mark.parametrize("running_engine", [pytest.param("classic", marks=ON_ENGINES)], indirect=True)
def test_a_load_into_the_nodes_engine_keeps_the_users_image_of_that_name(engine, project):
    Spec("shop", runtime="docker", endpoint=os.environ["DOCKER_HOST"]).save(project.home)
    project.build("users")
    [old] = docker("images", "--quiet", "--no-trunc", "shop:1")
    packed = []
    for edit in ("first", "second"):
        (project.context / "file").write_text(edit)
        assert catalog.submit(project.home, requests.Build(str(project.context), "shop:1")) == 0
        packed += docker("images", "--quiet", "--no-trunc", "shop:1")
    assert old in docker("images", "--quiet", "--no-trunc", "--filter=dangling=true")
    assert packed[0] not in docker("images", "--quiet", "--no-trunc", "--all"), "one of ours is freed"


def test_a_guard_is_abandoned_once_its_process_has_ended_or_a_day_has_passed():
    with subprocess.Popen(["true"]) as ended:
        pass
    ours = guardtags.new()
    started, machine, _pid = ours.split("-")
    assert not guardtags.is_abandoned(ours)
    assert guardtags.is_abandoned(f"{started}-{machine}-{ended.pid}")
    assert not guardtags.is_abandoned(f"{started}-{int(machine) + 1}-{ended.pid}")
    assert guardtags.is_abandoned(f"{layout.GUARD_REPOSITORY}:{time.time_ns() - 90_000 * 10**9}-1-1")
    assert not any(map(guardtags.is_abandoned, ["shop:1-1-1", f"{layout.GUARD_REPOSITORY}:mine"]))
