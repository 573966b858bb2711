"""The bridge and the nodes' namespaces, made for real in a network namespace of the test's own."""

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from ipaddress import ip_network
from pathlib import Path
from types import SimpleNamespace

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network
from minik8s.cluster.operations.health import status
from minik8s.cluster.state.spec import Spec
from minik8s.util.linux.rtnetlink import Rtnetlink
from tests.kubelet.cri.conftest import own_network

__all__ = ["own_network"]
pytestmark = [pytest.mark.root, pytest.mark.binary("ip", "iptables-restore", "busybox")]

OWNER = "/tmp/a-test-cluster"


def ip(*words: str, check: bool = True) -> str:
    return subprocess.run(["ip", *words], capture_output=True, text=True, check=check).stdout


def inside(spec: Spec, node: str, *command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["ip", "netns", "exec", spec.namespace(node), *command], capture_output=True, text=True, check=False, timeout=90
    )


@pytest.fixture
def spec(own_network: None) -> Iterator[Spec]:
    made = Spec(f"t{os.getpid()}", nodes=2, slot=31)
    yield made
    network.remove(made, OWNER)


def snapshot(spec: Spec) -> list[str]:
    """List the cluster's links, namespaces, routes, rules and chains on the host."""
    links = [line.split("@")[0].split()[0] for line in ip("-br", "link").splitlines()]
    rules = subprocess.run(["iptables-save"], capture_output=True, text=True, check=True).stdout.splitlines()
    # Names of namespaces are machine-wide, and tests on simulated hosts use the same subnet.
    namespaces = [name for name in ip("netns", "list").splitlines() if name.startswith(spec.namespace(""))]
    everything = [*links, *namespaces, *ip("route").splitlines(), *rules]
    marks = (spec.bridge, f"MK8S-{spec.slot} ", f"10.{64 + spec.slot}.")
    # Packet counters of chains and the state of a link change by themselves.
    return [line.split("[")[0].replace(" linkdown", "") for line in everything if any(mark in line for mark in marks)]


def test_nodes_reach_each_other_and_the_host_and_removal_leaves_nothing(spec: Spec) -> None:
    assert snapshot(spec) == []
    network.ensure(spec, OWNER)
    for node in spec.node_names:
        for target in ("127.0.0.1", spec.host_address, *(spec.node_address(n) for n in spec.node_names)):
            answer = inside(spec, node, "busybox", "ping", "-c", "1", "-W", "2", target)
            assert answer.returncode == 0, f"{node} does not reach {target}: {answer.stdout}{answer.stderr}"
    assert network.remove(spec, OWNER) == []
    assert snapshot(spec) == []


def test_a_node_refuses_connections_without_an_icmp_rate_limit(spec: Spec) -> None:
    setting = Path("/proc/sys/net/ipv4/icmp_ratelimit")
    on_the_host = setting.read_text()
    network.ensure(spec, OWNER)
    assert inside(spec, spec.node_names[0], "cat", str(setting)).stdout == "0\n"
    assert setting.read_text() == on_the_host


def test_ensuring_the_network_is_idempotent(spec: Spec) -> None:
    network.ensure(spec, OWNER)
    first = snapshot(spec)
    assert first
    network.ensure(spec, OWNER)
    assert snapshot(spec) == first


def test_network_setup_accepts_special_characters_in_the_cluster_path(spec: Spec) -> None:
    owner = "/tmp/it's # a\nfolder"
    network.ensure(spec, owner)
    network.ensure(spec, owner)
    assert network.remove(spec, owner) == []
    assert snapshot(spec) == []


def test_deleted_veth_or_namespace_is_recreated(spec: Spec) -> None:
    network.ensure(spec, OWNER)
    ip("link", "del", spec.link("node-1"))
    ip("netns", "del", spec.namespace("node-2"))
    network.ensure(spec, OWNER)
    for node in spec.node_names:
        assert inside(spec, node, "busybox", "ping", "-c", "1", "-W", "2", spec.host_address).returncode == 0


def reaches_the_host(spec: Spec, node: str) -> bool:
    return inside(spec, node, "busybox", "ping", "-c", "1", "-W", "2", spec.host_address).returncode == 0


def test_network_setup_completes_after_an_interrupted_up(spec: Spec, monkeypatch: pytest.MonkeyPatch) -> None:
    """The interruption may come after any number of commands."""
    spec.nodes = 1
    run, left = network.run, 0

    def until_interrupted(command: list[str], stdin: str = "") -> str:
        nonlocal left
        if left == 0:
            raise KeyboardInterrupt
        left -= 1
        return run(command, stdin)

    for steps in range(100):
        left = steps
        with monkeypatch.context() as patch:
            patch.setattr(network, "run", until_interrupted)
            with contextlib.suppress(KeyboardInterrupt):
                network.ensure(spec, OWNER)
                break
        assert spec.slot in network.unused_slots(set(), OWNER)
        assert not network.clash(spec.subnet, network.foreign_routes(OWNER))
        network.ensure(spec, OWNER)
        assert all(reaches_the_host(spec, node) for node in spec.node_names), f"after {steps} steps"
        assert network.remove(spec, OWNER) == []
    assert steps > 5


@pytest.mark.parametrize("step", ["set_alias", "add_address", "add_veth", "set_up", "put_route"])
def test_an_up_interrupted_between_netlink_requests_is_removed_or_finished(spec, monkeypatch, step):
    def interrupted(*_, **__):
        raise KeyboardInterrupt

    spec.nodes = 1
    for finish in (False, True):
        with monkeypatch.context() as patch:
            patch.setattr(Rtnetlink, step, interrupted)
            with pytest.raises(KeyboardInterrupt):
                network.ensure(spec, OWNER)
        if finish:
            network.ensure(spec, OWNER)
            assert reaches_the_host(spec, "node-1")
        assert network.remove(spec, OWNER) == []
        assert snapshot(spec) == []


def test_a_node_that_lost_its_address_or_route_gets_them_again(spec: Spec) -> None:
    network.ensure(spec, OWNER)
    inside(spec, "node-1", "ip", "addr", "flush", "dev", "eth0")
    inside(spec, "node-2", "ip", "link", "set", "eth0", "down")
    ip("link", "set", spec.link("node-2"), "nomaster")
    ip("addr", "flush", "dev", spec.bridge)
    network.ensure(spec, OWNER)
    for node in spec.node_names:
        assert reaches_the_host(spec, node)
        assert f"default via {spec.host_address}" in inside(spec, node, "ip", "route").stdout


def test_a_subnet_with_another_owner_is_rejected_and_not_modified(spec: Spec) -> None:
    network.ensure(spec, OWNER)
    with pytest.raises(ClusterError, match="in use by the cluster in /tmp/a-test-cluster"):
        network.ensure(spec, "/tmp/another")
    assert spec.slot not in network.unused_slots(set(), "/tmp/another")
    assert spec.slot in network.unused_slots(set(), OWNER)
    assert not network.clash(spec.subnet, network.foreign_routes(OWNER))
    network.remove(spec, "/tmp/another")
    assert spec.bridge in ip("-br", "link")


def test_subnet_stays_reserved_while_its_cluster_exists(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(network, "_RESERVATIONS", tmp_path / "held")
    assert network.reserved_slots() == set()
    for slot, name in enumerate(("one", "two")):
        (tmp_path / name).mkdir()
        (tmp_path / name / "cluster.json").touch()
        network.reserve(slot, str(tmp_path / name))
    network.reserve(2, str(tmp_path / "two"))
    assert network.reserved_slots() == {0, 2}
    (tmp_path / "one" / "cluster.json").unlink()
    assert network.reserved_slots() == {2}
    network.release(str(tmp_path / "two"))
    assert network.reserved_slots() == set()


def test_pod_routes_are_updated_when_nodes_change(spec: Spec) -> None:
    network.ensure(spec, OWNER)
    prefix = spec.cluster_cidr.rsplit(".", 2)[0]

    def node(name: str, number: int) -> dict[str, object]:
        return {
            "metadata": {"name": name},
            "spec": {"podCIDR": f"{prefix}.{number}.0/24"},
            "status": {"addresses": [{"type": "InternalIP", "address": spec.node_address(name)}]},
        }

    def routes() -> set[tuple[str, str]]:
        lines = [line.split() for line in ip("route", "show", "dev", spec.bridge).splitlines()]
        return {(words[0], words[2]) for words in lines if words[1] == "via"}

    first, second = spec.node_address("node-1"), spec.node_address("node-2")
    network.sync_routes(spec, [node("node-1", 128), node("node-2", 129)])
    assert routes() == {(f"{prefix}.128.0/24", first), (f"{prefix}.129.0/24", second)}
    network.sync_routes(spec, [node("node-2", 128)])
    assert routes() == {(f"{prefix}.128.0/24", second)}


def test_status_warns_until_each_node_has_its_route(spec: Spec) -> None:
    network.ensure(spec, OWNER)
    provider = SimpleNamespace(spec=spec, start_command="mk8s up")
    cidrs = zip(spec.node_names, ip_network(spec.cluster_cidr).subnets(new_prefix=24), strict=False)
    nodes = [{"metadata": {"name": name}, "spec": {"podCIDR": str(cidr)}} for name, cidr in cidrs]
    network.sync_routes(spec, nodes[:1])
    [warning] = status._missing_routes(provider, nodes)
    assert warning.endswith("to add them: mk8s up")
    network.sync_routes(spec, nodes)
    assert status._missing_routes(provider, nodes) == []


def test_a_process_starts_in_its_nodes_network_namespace(spec: Spec) -> None:
    network.ensure(spec, OWNER)
    path = f"/run/netns/{spec.namespace('node-1')}"
    enter = f"from minik8s.util.linux.netns import enter; enter({path!r})"
    code = f"{enter}; import os; os.system('ip -br addr')"
    root = str(Path(__file__).parents[4])
    shown = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True, cwd=root).stdout
    assert spec.node_address("node-1") in shown
    assert spec.bridge not in shown


@pytest.mark.binary("unshare")
def test_unprivileged_root_gets_no_node_networks() -> None:
    """As in a CI container, which has the tools but not the capabilities."""
    ask = "import os; from minik8s.cluster.host.networking import network; print(os.geteuid(), network.netns_error())"
    command = ["unshare", "--user", "--map-root-user", sys.executable, "-c", ask]
    said = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    assert said == "0 root has no privileges in this container\n"
    assert network.netns_error() == ""
