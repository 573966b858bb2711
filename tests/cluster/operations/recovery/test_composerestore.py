"""A restore into a Compose project, without an engine."""

import json
import shutil
from unittest.mock import MagicMock, Mock

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.operations.recovery import backup, rotation, saving, volumerestore
from minik8s.cluster.operations.store import datadirs
from minik8s.cluster.operations.workflow import runner
from minik8s.cluster.operations.workflow.journal import Journal
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import placement
from minik8s.cluster.providers.compose import restore, toolbox
from minik8s.cluster.providers.compose.containers import ONE_OFF
from minik8s.cluster.providers.compose.project import Project
from minik8s.cluster.providers.compose.provider import ComposeProvider
from minik8s.cluster.state import selection
from minik8s.cluster.state.clone import CLONE_VARIABLE, COMPOSE
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from tests.cluster.operations.stopped import KEY, VALUE, stored
from tests.cluster.specs import stored_spec

QUIET = Progress(quiet=True)
CLAIM = "local-volumes/pvc-1/notes"


@pytest.fixture
def volumes(tmp_path, monkeypatch):
    """Act as in the toolbox of a stopped project. Return a function that gives it empty volumes, and its directory."""
    root = tmp_path / "volumes"
    monkeypatch.setenv(selection.TOOLBOX_VARIABLE, "{}")
    monkeypatch.setattr(toolbox, "PKI", root / "pki")
    monkeypatch.setattr(Project, "containers", lambda _: {})
    monkeypatch.setattr(Project, "engine", MagicMock())

    def empty():
        shutil.rmtree(root, ignore_errors=True)
        home = Home(COMPOSE, toolbox.PKI / "clusters")
        home.create()
        stored_spec(
            home.name, runtime="docker", bridged=False, settings={"compose": {"COMPOSE_PROJECT_NAME": "x"}}
        ).save(home)
        for link in (home.etcd("etcd-0"), home.node("node-1")):
            (root / link.name).mkdir()
            link.parent.mkdir(exist_ok=True)
            link.symlink_to(root / link.name)
        return home

    return empty


@pytest.mark.parametrize("is_purged", [False, True])
def test_a_backup_is_restored_under_its_own_name(tmp_path, volumes, is_purged):
    home = volumes()
    Pki(home.pki).authority("ca", "kubernetes")
    toolbox.copy_authorities(home.pki, toolbox.PKI)
    key = (toolbox.PKI / "ca.key").read_bytes()
    datadirs.rebuild(home, Spec.load(home), None, {KEY: VALUE}, rewinds=False)
    notes = home.node("node-1") / CLAIM
    notes.parent.mkdir(parents=True)
    notes.write_text("saved")
    saving.save(home, tmp_path / "saved.tgz", QUIET)
    if is_purged:
        Pki(volumes().pki).authority("ca", "kubernetes")  # as `docker compose run` has the service pki do
        toolbox.copy_authorities(home.pki, toolbox.PKI)
    else:
        notes.write_text("changed since")

    backup.restore(tmp_path / "saved.tgz", home, QUIET, replace=not is_purged)

    assert (stored(home), notes.read_text()) == ({KEY: VALUE}, "saved")
    assert (toolbox.PKI / "ca.key").read_bytes() == key


def test_a_backup_whose_pod_writes_to_the_machine_is_not_restored_beside_its_original(tmp_path, volumes, monkeypatch):
    spec = {"containers": [{"volumeMounts": [{"name": "v"}]}], "volumes": [{"name": "v", "hostPath": {"path": "/db"}}]}
    pod = json.dumps({"metadata": {"name": "p", "namespace": "ns"}, "spec": spec}).encode()
    home = volumes()
    Pki(home.pki).authority("ca", "kubernetes")
    datadirs.rebuild(home, Spec.load(home), None, {"/registry/pods/ns/p": pod}, rewinds=False)
    saving.save(home, tmp_path / "saved.tgz", QUIET)
    engine = Project.engine().__enter__()
    engine.volumes.return_value = {"Volumes": [{"Name": name} for name in ("x_pki", "x_pods", "y_pki", "y_pods")]}
    with monkeypatch.context() as second_clone:
        second_clone.setattr(Project, "name", "y")
        with pytest.raises(ClusterError, match=r"(?s)copy of the Compose project x .*pod ns/p writes to /db"):
            backup.restore(tmp_path / "saved.tgz", volumes(), QUIET)
    backup.restore(tmp_path / "saved.tgz", volumes(), QUIET)


@pytest.mark.parametrize("is_new", [True, False])
def test_a_failed_restore_purges_the_project_only_if_it_created_it(tmp_path, monkeypatch, is_new):
    home = Home("demo", tmp_path)
    if not is_new:
        home.create()
    provider = Mock(ComposeProvider, project=Mock())
    provider.spec = Spec("demo")
    fakes = Mock()
    for name in ("provision", "toolbox"):
        monkeypatch.setattr(restore, name, getattr(fakes, name))
    for name in ("serviceranges", "take_down"):
        monkeypatch.setattr(volumerestore, name, getattr(fakes, name))
    for name in ("provider_for", "provider_of_remains"):
        monkeypatch.setattr(restore.registry, name, lambda *_: provider)
    fakes.toolbox.run.return_value = 1

    with pytest.raises(ClusterError, match="was not restored"):
        restore_in(home, dry_run=False)

    assert [call.kwargs for call in fakes.take_down.mock_calls] == ([{"purge": True}] if is_new else [])


@pytest.fixture
def clone(tmp_path, monkeypatch):
    """Act as in ``docker compose run admin``. Return the cluster, and the stand-in for the toolbox's ``run``."""
    monkeypatch.setenv(CLONE_VARIABLE, str(tmp_path))
    monkeypatch.setattr(Project, "_admin_labels", lambda _: {ONE_OFF: "True"})
    container = {"Config": {"Env": []}}
    monkeypatch.setattr(Project, "containers", lambda _: dict.fromkeys(("admin", "etcd-0", "node-1"), container))
    monkeypatch.setattr(toolbox, "run", run := Mock(return_value=0))
    return Home(COMPOSE, tmp_path), run


def restore_in(home, nodes=("node-1",), *, dry_run):
    shape = {"nodes": list(nodes), "etcd": 1, "apiservers": 1}
    elsewhere = placement.restore_elsewhere(home.path / "saved.tgz", {"compose": shape}, home, QUIET, replace=False)
    phases = volumerestore.from_outside(elsewhere, home, QUIET, dry_run=dry_run)
    runner.run(phases, Journal(home, "restore-backup", ""), QUIET, dry_run=dry_run)


def test_a_dry_run_fails_where_the_restore_would(clone, monkeypatch):
    home, run = clone
    restore_in(home, dry_run=True)
    assert run.call_args.args[2][-1] == "--dry-run"
    with pytest.raises(ClusterError, match="the backup has node-2: run mk8s node add first, and then docker compose"):
        restore_in(home, ["node-1", "node-2"], dry_run=True)
    run.return_value = 1
    with pytest.raises(ClusterError, match="would not be restored"):
        restore_in(home, dry_run=True)
    monkeypatch.setattr(Project, "containers", lambda _: {})
    with pytest.raises(ClusterError, match="run docker compose create in the clone"):
        restore_in(home, dry_run=True)


def test_admin_restores_under_no_other_name(clone, tmp_path):
    with pytest.raises(ClusterError, match="leave out --name, or use a second clone"):
        restore_in(Home("trial", tmp_path), dry_run=False)


def test_the_service_admin_names_the_command_that_can_rotate_the_ca(clone, monkeypatch):
    monkeypatch.setattr(Project, "_admin_labels", lambda _: {ONE_OFF: "False"})
    with pytest.raises(ClusterError, match=r"run instead: docker compose run --rm admin mk8s rotate-ca$"):
        rotation.rotate(clone[0], QUIET)
