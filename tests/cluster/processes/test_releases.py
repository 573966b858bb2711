"""A running cluster is taken over only from the previous release, or a later one."""

import contextlib
import subprocess
import sys
import tomllib
from unittest.mock import Mock

import pytest

from minik8s.apimachinery.release import RELEASE
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.up import UpOptions, up
from minik8s.cluster.operations.lifecycle.upgrade import upgrade
from minik8s.cluster.processes import releases
from minik8s.cluster.processes.managed import ManagedProcess
from minik8s.cluster.processes.runner import Runner
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose.stack import Stack
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import system
from tests.e2e.running import ROOT

_OURS = ["python", "-m", "minik8s.scheduler"]


@pytest.fixture
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    home = Home("shop")
    home.create()
    Spec("shop", nodes=0).save(home)
    return home


@contextlib.contextmanager
def component(home, release=""):
    """Run a process, and give it a pid file."""
    program = [sys.executable, "-S", "-c", "import signal; print(flush=True); signal.pause()"]
    with subprocess.Popen(program, stdout=subprocess.PIPE) as child:
        try:
            child.stdout.readline()
            record = pidfile.Record(child.pid, system.start_time(child.pid), command=_OURS, release=release)
            pidfile.save(home.run / "scheduler.pid", record)
            yield record
        finally:
            child.kill()


def test_the_current_release_is_the_projects_version():
    assert tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"] == RELEASE


def test_the_supervisor_records_its_release(home):
    with component(home) as record:
        Runner(home, Mock(), [], Mock()).record(ManagedProcess("scheduler", None), record.pid)
        assert pidfile.running(home, "scheduler").release == RELEASE


@pytest.mark.parametrize(
    ("release", "is_too_old"),
    [("", True), ("0.7.12", True), (releases.PREVIOUS, False), (RELEASE, False), ("0.100.0.dev1", False)],
)
def test_a_recorded_release_counts_while_its_process_runs(home, release, is_too_old):
    with component(home, release):
        assert list(map(releases.is_too_old, releases.running(home))) == [is_too_old]
    assert releases.running(home) == []


def test_compose_asks_each_of_our_images_once():
    def container(image, environment, status="running"):
        return {"Image": image, "Config": {"Env": environment}, "State": {"Status": status}}

    ours = ["MK8S_HOME=/var/lib/mk8s"]
    containers = {"admin": container("0.7.0", ours), "etcd-0": container("0.7.0", ours)}
    containers |= {"grafana": container("other", []), "node-1": container("0.5.0", ours, "exited")}
    project = Mock(containers=lambda: containers, execute=lambda each, *_: f"{each['Image']}\n".encode())
    stack = Stack(project, "", is_clone=False)
    assert stack.running_releases() == ["0.7.0"]
    containers["apiserver-0"] = container("0.6.0", ours)
    assert sorted(stack.running_releases()) == ["0.6.0", "0.7.0"]


@pytest.mark.parametrize("command", ["upgrade", "up"])
def test_an_older_cluster_is_left_alone_and_both_ways_are_named(home, command):
    def files():
        return {path: path.read_bytes() for path in home.path.rglob("*") if path.is_file() and path.suffix != ".lock"}

    quiet = Progress(quiet=True)
    with component(home, release="0.6.0") as record:
        before = files()
        with pytest.raises(ClusterError) as refusal:
            upgrade(home, quiet, 1) if command == "upgrade" else up(UpOptions("shop"), quiet)
        assert f"go through {releases.PREVIOUS}" in str(refusal.value)
        assert "mk8s down --name shop, then mk8s up --name shop" in str(refusal.value)
        assert (record.alive, files()) == (True, before)
