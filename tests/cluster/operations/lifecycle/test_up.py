"""The options that ``up`` rejects before starting anything."""

import copy
import os
import re
import signal
from pathlib import Path

import pytest

from minik8s.cli import root
from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import ipv6, ports
from minik8s.cluster.machines import tokens
from minik8s.cluster.operations.lifecycle.up import UpOptions, request, up
from minik8s.cluster.operations.lifecycle.up.desiredspec import desired_spec, with_possible_network
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Startup
from minik8s.cluster.providers.supervisor import allocation
from minik8s.cluster.state import inventory, origin
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.home import Home, machine_lock
from minik8s.cluster.state.spec import Spec
from tests.cluster.specs import stored_spec
from tests.ports import free_port

DUAL = {"dual": True}


def shape(options: UpOptions, before: Spec | None = None, why_not: str = "") -> Spec:
    spec = desired_spec("demo", request.completed(options, before, Progress(quiet=True)), before)
    return with_possible_network(spec, why_not, is_new=before is None)


@pytest.mark.binary("ip6tables")
def test_dual_stack_requires_node_network_namespaces() -> None:
    assert shape(UpOptions(config=ClusterConfig.load(DUAL))).dual
    with pytest.raises(
        ClusterError, match="ipFamily: dual needs nodes with networks of their own, and iptables is missing"
    ):
        shape(UpOptions(config=ClusterConfig.load(DUAL)), why_not="iptables is missing")


def test_ip_families_of_an_existing_cluster_cannot_change() -> None:
    """Existing nodes and objects already have their addresses."""
    assert shape(UpOptions(), stored_spec("demo", settings=DUAL)).dual
    for before, wanted in (({}, DUAL), (DUAL, {"dual": False})):
        with pytest.raises(ClusterError, match=r"to change networking\.ipFamily take it down with its data"):
            shape(UpOptions(config=ClusterConfig.load(wanted)), stored_spec("demo", settings=before))


def test_other_machines_do_not_join_the_kubeadm_layout() -> None:
    with pytest.raises(ClusterError, match="cannot join a cluster with the kubeadm layout"):
        tokens.joinable(stored_spec("demo", settings={"layout": "kubeadm"}))


def test_other_machines_do_not_join_a_cluster_with_ipv6() -> None:
    with pytest.raises(ClusterError, match="cannot join a dual-stack cluster"):
        tokens.joinable(stored_spec("demo", settings={**DUAL, "hosts": ["192.0.2.1"]}))


def test_dual_stack_is_rejected_if_the_kernel_has_no_ipv6(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ipv6, "_CONF", Path("/nowhere"))
    with pytest.raises(ClusterError, match="impossible here: the kernel has no IPv6"):
        shape(UpOptions(config=ClusterConfig.load(DUAL)))


def test_a_rootless_cluster_keeps_its_ports_when_resumed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    home = Home("demo")
    spec = stored_spec("demo", rootless=True)
    home.create()
    spec.ports = {endpoint: free_port() for endpoint in spec.preferred_ports()}
    before = dict(spec.ports)
    try:
        with machine_lock() as reservations:
            allocation.allocate(
                Startup(UpOptions(), home, Progress(quiet=True), spec, spec, ""), reservations, os.getpid()
            )
    finally:
        ports.release()
    assert spec.ports == before


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ([], ("filed", ["a", "b"], 2, 7443)),
        (["--nodes", "0"], ("filed", [], 2, 7443)),
        (["--nodes", "1"], ("filed", ["a"], 2, 7443)),
        (["--name", "default", "--api-port", "0"], ("default", ["a", "b"], 2, 0)),
        (["--apiservers", "0"], "--apiservers 0: use 1 to 9"),
        (["--etcd", "0"], "--etcd 0: a store has"),
    ],
)
def test_flags_override_the_configuration_also_when_zero(flags, expected, tmp_path, monkeypatch, capsys) -> None:
    def stop_with_the_shape(options: UpOptions, *_: object) -> None:
        raise ClusterError((options.name, (spec := shape(options)).node_names, spec.apiservers, options.api_port))

    monkeypatch.setattr("minik8s.cluster.operations.lifecycle.up._converge", stop_with_the_shape)
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    file = tmp_path / "cluster.yaml"
    file.write_text(
        "{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4, name: filed, apiservers: 2,"
        " nodes: [{name: a}, {name: b}], networking: {apiServerPort: 7443}}"
    )
    assert root.run("up", ["--config", str(file), *flags]) == 1
    assert capsys.readouterr().err.startswith(f"error: {expected}")


def test_the_dry_run_of_a_new_cluster_creates_nothing(tmp_path, monkeypatch, capfd) -> None:
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / "home"))
    assert root.run("up", ["--dry-run", "--nodes=0"]) == 0
    phases = " ".join(re.findall(r"(\S+): would ", capfd.readouterr().out))
    assert phases.endswith("directory supervisor addresses network certificates nodes processes wait")
    assert root.run("up", ["--dry-run", "--nodes=0", "--api-port=70000"]) == 1
    assert "use 1 to 65535" in capfd.readouterr().err
    assert not list(tmp_path.iterdir())


def test_a_new_cluster_may_not_hide_the_clones(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("docker-compose.yml", "small.yml", "kubeconfig"):
        (tmp_path / name).write_text("mk8s-compose")
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / "home"))
    with pytest.raises(ClusterError, match="docker compose up -d, or choose another --name"):
        up(UpOptions("compose"), Progress(quiet=True))
    assert not Home("compose").exists()


@pytest.mark.parametrize(("flag", "code"), [("--dry-run", 0), ("--etcd=3", 1)])
def test_a_moved_cluster_is_not_claimed_by_a_dry_run_or_before_a_refusal(flag, code, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    former = Home("former")
    inventory.record(former)
    inventory.record_location(former)
    stored_spec("former", nodes=0, bridged=False).save(former)
    moved = former.path.rename(tmp_path / "default")

    assert root.run("up", [flag]) == code

    assert ("claim: would" in capsys.readouterr().out) == (flag == "--dry-run")
    assert origin.former(moved) == str(former.path)


def test_resolving_changes_neither_the_options_nor_the_stored_spec():
    options = UpOptions(hollow_nodes=2, layout="kubeadm", etcd=1, config=ClusterConfig(flags={"apiserver": ["--v=2"]}))
    stored = Spec("demo", nodes=0, etcd=0, config=ClusterConfig(layout="kubeadm", hosts=["a"]))
    inputs = copy.deepcopy((options, stored))
    for before in (None, stored):
        spec = desired_spec("demo", options, before)
        assert (spec.etcd, spec.hollow_nodes) == (0, 2)
        spec.config.flags["apiserver"].append("--v=3")
    assert (options, stored) == inputs


def test_a_claim_changes_the_desired_spec_except_where_that_was_requested(tmp_path, monkeypatch):
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    monkeypatch.setattr("minik8s.cluster.operations.lifecycle.up._run", lambda startup: startup.spec)
    former = Home("former")
    inventory.record(former)
    inventory.record_location(former)
    flags = {"apiserver": [f"--audit-policy-file={former.path}/policy.yaml"]}
    stored_spec("former", nodes=0, bridged=False, settings={"flags": flags}).save(former)
    moved = former.path.rename(tmp_path / "moved")

    spec = up(UpOptions("moved", config=ClusterConfig(hosts=["a"])), Progress(quiet=True))
    assert (spec.name, spec.config.hosts) == ("moved", ["a"])
    assert spec.config.flags == {"apiserver": [f"--audit-policy-file={moved}/policy.yaml"]}

    moved.rename(tmp_path / "again")
    assert up(UpOptions("again", config=ClusterConfig(flags=flags)), Progress(quiet=True)).config.flags == flags


def test_up_restores_a_lost_spec_from_its_spare_before_it_starts_anything(tmp_path, monkeypatch):
    home = Home("demo", tmp_path)
    home.create()
    Spec("demo", nodes=2, etcd=3).save(home)
    saved = home.spec_file.read_bytes()
    home.spec_file.unlink()
    monkeypatch.setattr(
        "minik8s.cluster.operations.lifecycle.up._resolve_and_run", lambda options, home, stored, *_: stored
    )
    assert up(UpOptions("demo", parent=tmp_path), Progress(quiet=True)).etcd == 3
    assert home.spec_file.read_bytes() == saved


@pytest.mark.parametrize("data", ["etcd/etcd-0/member/snap/db", "nodes/far/local-volumes/pvc-1/row", "compose/.env"])
def test_over_data_without_a_spec_up_needs_flags(tmp_path, monkeypatch, data):
    (tmp_path / "demo" / data).parent.mkdir(parents=True)
    (tmp_path / "demo" / data).touch()
    monkeypatch.setattr("minik8s.cluster.operations.lifecycle.up._resolve_and_run", lambda options, *_: options)
    with pytest.raises(ClusterError, match="mk8s up --name demo --nodes 1"):
        up(UpOptions("demo", parent=tmp_path, timeout=60), Progress(quiet=True))
    assert up(UpOptions("demo", parent=tmp_path, nodes=1), Progress(quiet=True)).nodes == 1
