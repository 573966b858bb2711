"""Tests of the cluster spec, its port allocation and the processes planned from it."""

import os
import socket
import subprocess
import sys
from pathlib import Path

import orjson
import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import ports
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.parts import API, REST, STORE, Plan
from minik8s.cluster.planning.plan import plan
from minik8s.cluster.state.home import Home, Reservations, machine_lock, write
from minik8s.cluster.state.spec import Spec, others
from minik8s.cluster.state.variants import Bridged
from minik8s.util.host import system
from tests.cluster.specs import stored_spec
from tests.ports import free_port
from tests.waiting import eventually


def whole(**changes: object) -> Spec:
    spec = stored_spec("demo", **changes)  # type: ignore[arg-type]
    spec.ports = spec.preferred_ports()
    return spec


def flags_of(planned: Plan, name: str) -> dict[str, str]:
    [process] = [p for p in planned.processes if p.name == name]
    return dict(flag.removeprefix("--").split("=", 1) for flag in process.flags)


def test_spec_round_trips_through_cluster_json(tmp_path: Path) -> None:
    home = Home("demo", tmp_path)
    home.create()
    spec = whole(nodes=3, etcd=3)
    spec.save(home)
    assert Spec.load(home) == spec


def test_unknown_fields_from_a_newer_version_are_preserved(tmp_path: Path) -> None:
    home = Home("demo", tmp_path)
    home.create()
    newer = {**whole().as_dict(), "moons": 2}
    write(home.spec_file, orjson.dumps(newer))
    spec = Spec.load(home)
    spec.nodes = 2
    spec.save(home)
    assert orjson.loads(home.spec_file.read_bytes()) == {**newer, "nodes": 2}


def test_corrupt_cluster_json_is_named_in_the_error(tmp_path: Path) -> None:
    home = Home("demo", tmp_path)
    home.create()
    write(home.spec_file, b"{")
    with pytest.raises(ClusterError, match=r"cluster\.json is damaged"):
        Spec.load(home)


@pytest.mark.parametrize(
    ("changes", "complaint"),
    [
        ({"nodes": -1}, "--nodes -1: use 1 to 100, or 0 for a control plane alone"),
        ({"etcd": 2}, "--etcd 2: a store has 1, 3, 5 or 7 members"),
        ({"runtime": "podman"}, "--runtime podman"),
        ({"apiservers": 0}, "--apiservers 0"),
    ],
)
def test_invalid_spec_value_is_rejected_naming_its_flag(changes: dict[str, object], complaint: str) -> None:
    with pytest.raises(ClusterError, match=complaint):
        whole(**changes)


@pytest.mark.parametrize("name", ["", "Upper", "-x", "x-", "a/b", "..", "a" * 21, "ä"])
def test_a_cluster_name_must_be_a_valid_directory_and_host_name(name: str) -> None:
    with pytest.raises(ClusterError, match="cannot name a cluster"):
        Home(name)


def test_names_addresses_and_ports_are_distinct_in_the_largest_cluster() -> None:
    spec = whole(nodes=100, etcd=7, apiservers=9)
    planned = plan(spec, Home("demo", Path("/nowhere")))
    names = [p.name for p in planned.processes]
    assert len(set(names)) == len(names) == 7 + 9 + 2 + 200
    assert len(set(spec.ports.values())) == len(spec.ports)
    assert len({spec.node_address(n) for n in spec.node_names}) == 100
    assert all(len(spec.link(n)) <= 15 for n in spec.node_names)
    host = whole(nodes=100, bridged=False)
    assert len(set(host.ports.values())) == len(host.ports)


def test_every_member_of_the_store_knows_all_others() -> None:
    planned = plan(whole(etcd=3), Home("demo", Path("/nowhere")))
    assert flags_of(planned, "etcd-1")["initial-cluster"] == (
        "etcd-0=https://127.0.0.1:2380,etcd-1=https://127.0.0.1:2480,etcd-2=https://127.0.0.1:2580"
    )
    servers = "https://127.0.0.1:2379,https://127.0.0.1:2479,https://127.0.0.1:2579"
    assert flags_of(planned, "apiserver-0")["etcd-servers"] == servers


def test_bridged_nodes_processes_run_in_their_network_namespace() -> None:
    planned = plan(whole(nodes=2, slot=3), Home("demo", Path("/nowhere")))
    namespaces = {p.name: p.namespace for p in planned.processes}
    assert namespaces["kubelet-node-2"] == namespaces["proxy-node-2"] == "mk8s3-demo-node-2"
    assert namespaces["scheduler"] == ""
    assert flags_of(planned, "kubelet-node-2")["node-ip"] == "10.67.0.12"
    assert flags_of(planned, "proxy-node-2")["proxy-mode"] == "iptables"


def test_unbridged_nodes_use_loopback_and_the_userspace_proxy() -> None:
    planned = plan(whole(nodes=2, bridged=False), Home("demo", Path("/nowhere")))
    assert not any(p.namespace for p in planned.processes)
    assert flags_of(planned, "proxy-node-2")["proxy-mode"] == "userspace"
    assert flags_of(planned, "kubelet-node-1")["port"] != flags_of(planned, "kubelet-node-2")["port"]


def test_start_order_is_store_then_api_server_then_the_rest() -> None:
    tiers = {p.name: p.tier for p in plan(whole(), Home("demo", Path("/nowhere"))).processes}
    assert tiers["etcd-0"] == STORE < tiers["apiserver-0"] == API < tiers["kubelet-node-1"] == REST


def test_the_plan_includes_every_certificate_that_a_process_uses() -> None:
    home = Home("demo", Path("/nowhere"))
    planned = full_plan(whole(nodes=2, etcd=3, apiservers=2), home)
    made = {str(home.pki / r.name) for r in planned.certificates} | {
        str(home.pki / n) for n in ("ca", "etcd/ca", "front-proxy-ca", "sa")
    }
    for process in planned.processes + planned.on_demand:
        for flag in process.flags:
            value = flag.partition("=")[2]
            if value.startswith(str(home.pki)) and not value.endswith("etcd-cluster-id"):
                assert value.rpartition(".")[0] in made, f"{process.name} {flag}"
    kubeconfigs = {str(home.kubeconfigs / i.file) for i in planned.identities}
    for process in planned.processes + planned.on_demand:
        for flag in process.flags:
            if flag.startswith("--kubeconfig="):
                assert flag.partition("=")[2] in kubeconfigs


def test_a_port_in_use_is_detected_and_its_owner_reported() -> None:
    with socket.create_server(("127.0.0.1", free_port())) as listener:
        port = listener.getsockname()[1]
        assert not ports.is_free(port)
        assert "python" in ports.holder(port) or "pytest" in ports.holder(port)
        assert ports.choose(port, ()) != port
        ports.release()
    assert ports.is_free(port)


def test_port_claimed_by_another_process_is_not_chosen() -> None:
    """Two users who start clusters at once share no file, and neither listens yet."""
    ask = "import sys; from minik8s.cluster.host.networking import ports; print(ports.choose(int(sys.argv[1]), ()))"
    port = ports.choose(free_port(), ())

    def theirs() -> int:
        done = subprocess.run([sys.executable, "-c", ask, str(port)], capture_output=True, text=True, check=True)
        return int(done.stdout)

    try:
        assert ports.claim(port), "it is still ours"
        assert theirs() != port
    finally:
        ports.release()
    assert theirs() == port


def test_ports_stay_reserved_while_the_supervisor_runs(tmp_path: Path) -> None:
    """Another cluster must not take a port while its process restarts."""
    with open(tmp_path / "lock", "w+b") as file, subprocess.Popen(["sleep", "60"]) as supervisor:
        Reservations(file.fileno()).add(supervisor.pid, {7})
        assert 7 not in Reservations(file.fileno()).ports(supervisor.pid), "our own are no obstacle to us"
        assert 7 in Reservations(file.fileno()).ports(1)
        supervisor.kill()
        eventually(lambda: not system.start_time(supervisor.pid), "it is a zombie")
        assert 7 not in Reservations(file.fileno()).ports(1), "it is dead, though nobody has collected it"


@pytest.mark.linux
def test_ports_reserved_by_other_users_are_avoided() -> None:
    theirs = Path(f"/tmp/mk8s-of-{os.getpid()}.lock")
    here, elsewhere = os.stat("/proc/self/ns/net").st_ino, 1
    theirs.write_text(f"{os.getpid()} {here} 6449\nrubbish\n{1 << 40} {here} 6450\n{os.getpid()} {elsewhere} 6451\n")
    try:
        with machine_lock() as reservations:
            assert {6449, 6450, 6451} & reservations.ports(0) == {6449}
    finally:
        theirs.unlink()


def test_the_machine_lock_can_be_reacquired_after_release() -> None:
    for _ in range(2):
        with machine_lock() as reservations:
            assert isinstance(reservations.ports(0), set)


def test_corrupt_cluster_json_is_restored_from_its_backup(tmp_path: Path) -> None:
    home = Home("hurt", tmp_path)
    home.create()
    Spec("hurt", nodes=3).save(home)
    home.spec_file.write_bytes(home.spec_file.read_bytes()[:40])
    assert Spec.load(home).nodes == 3
    assert home.spec_file.with_name("cluster.json.damaged").stat().st_size == 40


def test_unreadable_cluster_does_not_block_starting_another(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    for name in ("hurt", "mine", "newer", "sound"):
        home = Home(name)
        home.create()
        Spec(name).save(home)
    (tmp_path / "newer" / "cluster.json").write_text('{"name": "newer", "runtime": "quantum"}')
    for file in (tmp_path / "hurt").glob("cluster.json*"):
        file.write_text("{")
    assert [spec.name for spec in others(Home("mine"))] == ["sound"]


@pytest.mark.parametrize("rootless", [False, True])
def test_a_bridged_cluster_has_ingress_ports_on_the_host_only_if_it_is_rootless(rootless: bool) -> None:
    spec = whole(slot=0, rootless=rootless)
    assert isinstance(spec.network, Bridged)
    assert ("ingress/http" in spec.ports) == rootless


@pytest.mark.parametrize(
    ("chosen", "host", "mode"),
    [
        ("iptables", {}, "iptables"),
        ("nftables", {}, "nftables"),
        ("iptables", {"iptables": False, "nftables": True}, "nftables"),
        ("iptables", {"iptables": False}, "userspace"),
        ("nftables", {"bridged": False}, "userspace"),
    ],
)
def test_proxy_mode_is_the_chosen_one_as_far_as_the_packet_filter_allows(chosen, host, mode) -> None:
    assert stored_spec("test", settings={"proxy": chosen}, **host).proxy_mode.name == mode


def test_proxy_mode_of_a_newer_version_is_refused() -> None:
    with pytest.raises(ClusterError, match="proxy mode is ebpf, and this version of minik8s has only iptables"):
        _ = stored_spec("test", settings={"proxy": "ebpf"}).proxy_mode


@pytest.mark.parametrize(("iptables", "mode"), [(True, "iptables"), (False, "userspace")])
def test_spec_from_before_the_field_nftables_keeps_its_mode(iptables, mode):
    spec = Spec.from_dict({"name": "earlier", "bridged": True, "iptables": iptables})
    assert spec.proxy_mode.name == mode


def test_another_programs_cluster_json_is_not_renamed(tmp_path):
    home = Home("backups", tmp_path)
    home.path.mkdir()
    home.spec_file.write_text('["east", "west"]')
    with pytest.raises(ClusterError, match="is not a cluster's"):
        Spec.load(home)
    assert home.spec_file.read_text() == '["east", "west"]'
