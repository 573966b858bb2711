"""A copy of a cluster's directory does not act on what belongs to the original."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import relocation
from minik8s.cluster.operations.lifecycle.down import take_down
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import inventory, origin, pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import system
from minik8s.util.host.system import LINUX
from tests.cluster.specs import stored_spec

QUIET = Progress(quiet=True)


@pytest.fixture(params=["recorded", "of an earlier version"])
def running(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Home]:
    """Yield a cluster whose scheduler is a sleeping process."""
    home = Home("first", tmp_path)
    home.create()
    stored_spec("first", nodes=0, bridged=False).save(home)
    if request.param == "recorded":
        inventory.record_location(home)
    with subprocess.Popen(["sleep", "600"]) as process:
        command = ["python", f"--kubeconfig={home.kubeconfigs / 'scheduler'}"]
        record = pidfile.Record(process.pid, system.start_time(process.pid), command=command)
        pidfile.save(home.run / "scheduler.pid", record)
        yield home
        process.kill()


def copy_of(home: Home, **settings: object) -> Home:
    copy = Home("second", home.path.parent)
    shutil.copytree(home.path, copy.path)
    spec = stored_spec(home.name, nodes=0, bridged=False, settings=settings)
    spec.ports = spec.preferred_ports()
    spec.save(copy)
    return copy


def scheduler_runs(home: Home) -> bool:
    record = pidfile.load(home.run / "scheduler.pid")
    return record is not None and record.alive


@pytest.mark.parametrize("purge", [False, True])
def test_down_in_a_copy_leaves_the_originals_processes(running: Home, purge: bool) -> None:
    copy = copy_of(running)
    assert not scheduler_runs(copy)
    take_down(copy, QUIET, purge=purge)
    assert scheduler_runs(running)
    assert copy.path.exists() != purge


def test_down_stops_a_cluster_that_was_moved_while_it_ran(running: Home) -> None:
    record = pidfile.load(running.run / "scheduler.pid")
    moved = Home.at(running.path.rename(running.path.with_name("moved")))
    take_down(moved, QUIET, purge=False)
    assert not record.alive


def test_a_link_to_the_directory_is_not_a_copy(running: Home) -> None:
    alias = running.path.with_name("alias")
    alias.symlink_to(running.path)
    assert origin.former(alias) == ""
    assert scheduler_runs(Home.at(alias))


def test_a_claimed_copy_has_no_records_of_the_originals_containers_or_machines(running: Home) -> None:
    (running.node("node-1") / "native" / "sandboxes").mkdir(parents=True)
    (running.path / "federation").touch()
    copy = copy_of(running, machines=True, store="127.0.0.1")
    relocation.claim(copy, Spec.load(copy), QUIET)
    assert (origin.former(copy.path), copy.processes_recorded(), os.listdir(copy.node("node-1"))) == ("", [], [])
    assert (Spec.load(copy).name, Spec.load(copy).config.save()) == ("second", {})
    assert not (copy.path / "federation").exists()
    assert scheduler_runs(running)


def test_a_copy_of_a_joined_machine_is_refused(running: Home) -> None:
    copy = copy_of(running, joined={})
    with pytest.raises(ClusterError, match="both would be using the same node"):
        relocation.claim(copy, Spec.load(copy), QUIET)
    assert origin.original(copy.path) == str(running.path)


def stopped_by_an_earlier_version(parent: Path) -> Home:
    """Make a cluster that has neither a recorded location nor pid files."""
    home = Home("first", parent)
    home.create()
    stored_spec("first", nodes=0, bridged=False, ports={"apiserver-0": 6443}).save(home)
    (home.pki / "ca.crt").write_text(f"the CA of {parent}")
    cluster = {"name": "mk8s-first", "cluster": {"server": "https://127.0.0.1:6443"}}
    home.kubeconfig.write_text(json.dumps({"apiVersion": "v1", "kind": "Config", "clusters": [cluster]}))
    return home


@pytest.mark.parametrize(
    "evidence", ["neighbour", "subnet", pytest.param("supervisor", marks=pytest.mark.skipif(not LINUX, reason="/proc"))]
)
def test_a_stopped_copy_of_an_earlier_version_is_recognized(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, evidence: str
) -> None:
    monkeypatch.setattr(origin, "SUBNET_RESERVATIONS", str(tmp_path))
    original = stopped_by_an_earlier_version(tmp_path / "home")
    copy = original.path.with_name("second") if evidence == "neighbour" else tmp_path / "elsewhere" / "first"
    shutil.copytree(original.path, copy)
    if evidence == "subnet":
        (tmp_path / "0").symlink_to(original.path)
    arguments = ["minik8s.cluster.supervisor", str(original.path)] if evidence == "supervisor" else []
    command = ["sh", "-c", "echo; read -r _", *arguments]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        assert (origin.original(copy), origin.former(original.path)) == (str(original.path), "")
        (copy / "pki/ca.crt").write_text("another CA")
        assert origin.former(copy) == ""


@pytest.mark.parametrize("is_recorded", [False, True])
def test_purge_keeps_the_merged_kubeconfig_of_what_may_be_a_copy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_recorded: bool
) -> None:
    home = stopped_by_an_earlier_version(tmp_path / "home")
    merged = Path(shutil.copy(home.kubeconfig, tmp_path / "config"))
    monkeypatch.setenv("KUBECONFIG", str(merged))
    monkeypatch.setenv("HOME", str(tmp_path))
    if is_recorded:
        inventory.record_location(home)
    take_down(home, QUIET, purge=True)
    assert ("mk8s-first" in merged.read_text()) != is_recorded
