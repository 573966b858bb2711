"""Packets to unassigned cluster addresses do not reach the machine's gateway.

Machine and gateway are network namespaces of the test's own. The gateway answers for every address.
"""

import contextlib
import errno
import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.cluster.host.networking import halfclosed, network, rootless
from minik8s.cluster.machines import routing, wireguard
from minik8s.cluster.providers.compose import node
from minik8s.cluster.providers.compose.network import keep_half_closed
from minik8s.cluster.state.spec import Spec
from minik8s.net import resolvconf
from minik8s.util.linux import netns
from minik8s.util.linux.nftables import Nftables
from tests.cluster.specs import stored_spec
from tests.waiting import eventually

pytestmark = [pytest.mark.root, pytest.mark.binary("ip", "iptables-restore", "ip6tables-restore")]

OWNER = "/tmp/a-test-cluster"
PORT = 8080
MACHINE, GATEWAY = f"edge{os.getpid()}-machine", f"edge{os.getpid()}-gateway"
OUTSIDE, SERVICE, POD = "198.51.100.1", "10.96.7.7", "10.64.200.7"
OUTSIDE6, SERVICE6, POD6 = "2001:db8:1::1", "fd00:10:96::77", "fd00:10:64:77::7"


def ip(namespace: str, *lines: str) -> None:
    subprocess.run(["ip", "-n", namespace, "-batch", "-"], input="\n".join(lines), text=True, check=True)


def inside(namespace: str) -> contextlib.AbstractContextManager:
    return netns.entered(str(network.NETNS / namespace))


@pytest.fixture(autouse=True)
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr(resolvconf, "PATH", tmp_path / "resolv.conf")
    with contextlib.ExitStack() as stack:
        for name in (MACHINE, GATEWAY):
            netns.create(network.NETNS / name)
            stack.callback(netns.delete, network.NETNS / name)
        ip(MACHINE, f"link add wan type veth peer name lan netns {GATEWAY}")
        for name, link, host in ((GATEWAY, "lan", 1), (MACHINE, "wan", 2)):
            addresses = f"addr add 192.0.2.{host}/24 dev {link}", f"addr add 2001:db8::{host}/64 dev {link} nodad"
            ip(name, "link set lo up", f"link set {link} up", *addresses)
        ip(MACHINE, "route add default via 192.0.2.1", "route add ::/0 via 2001:db8::1")
        ip(GATEWAY, *(f"addr add {each} dev lo" for each in (OUTSIDE, SERVICE, POD, OUTSIDE6, SERVICE6, POD6)))
        with inside(GATEWAY):
            stack.enter_context(socket.create_server(("::", PORT), family=socket.AF_INET6, dualstack_ipv6=True))
        stack.enter_context(inside(MACHINE))
        yield


def reaches(namespace: str, address: str) -> bool:
    """Return whether a connection is accepted, or else rejected. One that gets no answer fails the test."""
    with inside(namespace):
        try:
            socket.create_connection((address, PORT), timeout=60).close()
        except OSError as error:
            if error.errno not in (errno.ECONNREFUSED, errno.EHOSTUNREACH, errno.ENETUNREACH):
                raise
            return False
    return True


@contextlib.contextmanager
def cluster(**fields: object) -> Iterator[str]:
    """Set up a cluster's network, and yield its node's namespace."""
    spec = stored_spec(f"edge{os.getpid()}", ports={"apiserver-0": 6443}, **fields)
    try:
        network.ensure(spec, OWNER)
        yield spec.namespace("node-1")
    finally:
        assert network.remove(spec, OWNER) == []


@pytest.mark.parametrize(
    ("fields", "outside", "unassigned"),
    [
        ({}, OUTSIDE, (SERVICE, POD)),
        ({"iptables": False}, OUTSIDE, (SERVICE, POD)),
        ({"settings": {"dual": True}}, OUTSIDE6, (SERVICE6, POD6)),
        ({"settings": {"dual": True}, "iptables": False}, OUTSIDE6, (SERVICE6, POD6)),
    ],
    ids=["iptables", "nftables", "ipv6", "ipv6-nftables"],
)
def test_unassigned_addresses_are_rejected_while_the_cluster_runs(fields, outside, unassigned) -> None:
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    with cluster(**fields) as node:
        for source in (node, MACHINE):
            assert reaches(source, outside)
            assert [address for address in unassigned if reaches(source, address)] == []
    assert all(reaches(MACHINE, address) for address in unassigned)


@pytest.mark.parametrize("use", ["route", "nameserver"])
def test_machine_that_uses_the_service_range_itself_keeps_it(use: str) -> None:
    if use == "route":
        ip(MACHINE, "route add 10.96.0.0/12 via 192.0.2.1")
    else:
        resolvconf.PATH.write_text("nameserver 10.96.0.10\n")
    with cluster() as node:
        assert reaches(MACHINE, SERVICE)
        assert not reaches(node, SERVICE)


def test_the_machines_own_route_to_the_subnet_is_neither_replaced_nor_deleted() -> None:
    ip(MACHINE, "route add 10.64.0.0/16 via 192.0.2.1")
    with cluster():
        assert reaches(MACHINE, POD)
    with network.configuring() as netlink:
        assert "10.64.0.0/16" in [str(route.network) for route in netlink.routes()]


@pytest.mark.binary("nft")
@pytest.mark.parametrize("iptables", [True, False], ids=["iptables", "nft"])
def test_joined_machine_rejects_unassigned_service_addresses(iptables: bool) -> None:
    here = {"pods": "10.64.128.0/17", "first": "192.0.2.1", "address": "192.0.2.2"}
    spec = stored_spec("joined", bridged=False, settings={"joined": here}, iptables=iptables, nftables=not iptables)
    node = {"metadata": {"name": "node-1"}, "spec": {"podCIDR": "10.64.130.0/24"}}
    state = routing.for_joined_host(spec, [node])
    assert state.rules[0] == "-i cbr0 -d 10.96.0.0/16 -j REJECT"
    assert routing.apply(spec, state) == []
    assert reaches(MACHINE, OUTSIDE)
    assert not reaches(MACHINE, SERVICE)
    assert routing.has_rules(spec)
    routing.remove(spec, joined=True)
    assert not routing.has_rules(spec)
    assert reaches(MACHINE, SERVICE)


def test_compose_node_rejects_unassigned_addresses() -> None:
    node._reject_unassigned_addresses(["--node-ip=192.0.2.2", "--cluster-cidr=10.64.0.0/16"])
    assert [address for address in (OUTSIDE, SERVICE, POD) if reaches(MACHINE, address)] == [OUTSIDE]


@pytest.mark.parametrize("iptables", [True, False])
def test_rootless_cluster_does_not_relay_to_unassigned_addresses(iptables: bool) -> None:
    with cluster(iptables=iptables) as node, socket.create_server(("0.0.0.0", rootless.EGRESS_PORT)):
        rootless._redirect_by_iptables() if iptables else rootless._redirect_by_nftables()
        rootless.share_loopback(Spec(f"edge{os.getpid()}", iptables=iptables))
        assert reaches(node, "203.0.113.1"), "only the relay answers for this address"
        assert reaches(node, "10.80.0.1"), "the ranges of other clusters are outside too"
        assert [address for address in (SERVICE, POD) if reaches(node, address)] == []


def half_closed_timeout(namespace: str, address: str) -> int:
    """Half-close a new connection, and return for how many seconds the machine's conntrack will keep it."""
    with inside(namespace):
        client = socket.create_connection((address, PORT), timeout=60)

    def entry() -> list[str] | None:
        lines = Path("/proc/thread-self/net/nf_conntrack").read_text().splitlines()
        wanted = {"CLOSE_WAIT", f"sport={client.getsockname()[1]}"}
        return next((words for words in map(str.split, lines) if wanted <= set(words)), None)

    with client:
        client.shutdown(socket.SHUT_WR)
        return int(eventually(entry, "conntrack has seen the half-close")[4])


@pytest.mark.parametrize("outside", [OUTSIDE, OUTSIDE6])
def test_only_the_clusters_half_closed_connections_are_kept_for_longer(outside: str) -> None:
    with cluster(settings={"dual": True}) as node:
        halfclosed.keep("mk8s0", [4, 6])
        assert half_closed_timeout(node, outside) > 60 >= half_closed_timeout(MACHINE, outside)
    assert not has_timeouts_table()


def test_compose_keeps_half_closed_connections_only_while_admin_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "getppid", lambda: "thread-self")
    with cluster() as node:
        with contextlib.ExitStack() as stack:
            assert "bridge was not found" in keep_half_closed(stack, "10.98.0.0/24")
            assert keep_half_closed(stack, "10.64.0.0/24") == ""
            assert half_closed_timeout(node, OUTSIDE) > 60
        assert not has_timeouts_table()


def has_timeouts_table() -> bool:
    with Nftables() as netlink:
        return any("timeouts" in chain.table for chain in netlink.chains())


def test_wireguard_does_not_take_the_unreachable_route_for_one_of_its_own() -> None:
    with cluster():
        wireguard.remove(Spec("hub"))  # deletes its routes, as every change of its peers does
        assert not reaches(MACHINE, POD)
