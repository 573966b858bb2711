"""Subnets and routes among the host's other links, against a mock: unlike ``test_network``, this needs no root."""

import contextlib
from ipaddress import ip_address, ip_network
from unittest.mock import Mock

import pytest

from minik8s.cluster.host.networking import edge, network
from minik8s.cluster.state.spec import Spec
from minik8s.util.linux.rtnetlink import BOOT, UNREACHABLE, Link, Route

pytestmark = pytest.mark.linux

LINKS = [
    Link(1, "mk8s0", up=True, alias="/ours"),
    Link(2, "mk8s1", alias="/theirs"),
    Link(3, "mk8s2"),  # left by an interrupted up
    Link(4, "vpn0"),
]


def route(cidr, index, gateway=None):
    return Route(ip_network(cidr), gateway and ip_address(gateway), index, BOOT)


@pytest.fixture
def netlink(monkeypatch):
    netlink = Mock(links=lambda: LINKS, link={link.name: link for link in LINKS}.get)
    monkeypatch.setattr(network, "configuring", lambda: contextlib.nullcontext(netlink))
    monkeypatch.setattr(network, "RoutePolicy", lambda: contextlib.nullcontext(netlink))
    return netlink


def test_a_slot_is_free_without_a_reservation_a_foreign_bridge_or_a_foreign_route(netlink):
    netlink.routes.return_value = [route("0.0.0.0/0", 4), route("10.64.0.0/24", 1), route("10.67.5.0/24", 4)]
    routes = network.foreign_routes("/ours")
    assert network.unused_slots({4}, "/ours")[:4] == [0, 2, 3, 5]
    assert [slot for slot in (0, 2, 3, 5) if network.clash(f"10.{64 + slot}.0.0/16", routes)] == [3]
    assert [slot for slot in range(4) if network.is_taken(Spec("demo", slot=slot), "/ours")] == [1]


def test_chosen_pod_range_of_a_lost_spec_is_found_by_its_routes(netlink):
    ranges = ("10.244.0.0/16", "10.64.0.0/16", "10.9.0.0/16")
    unassigned = [Route(ip_network(cidr), None, 0, edge.PROTOCOL, UNREACHABLE) for cidr in ranges]
    netlink.routes.return_value = [route("10.64.0.0/24", 1), route("10.244.0.0/24", 1, "10.64.0.11"), *unassigned]
    spec = Spec("demo")
    network.recover_subnets(spec)
    assert spec.networks == ["10.64.0.0/16", "10.244.0.0/16"]


def test_only_pod_routes_that_differ_are_written(netlink):
    spec = Spec("demo", slot=0, nodes=2)
    right, wrong, stale, foreign, *_ = map(str, ip_network(spec.cluster_cidr).subnets(new_prefix=24))
    first = spec.node_address("node-1")
    netlink.routes.return_value = [
        route("10.64.0.0/24", 1),
        route(foreign, 4, first),
        *(route(cidr, 1, first) for cidr in (right, wrong, stale)),
    ]
    cidrs = {"node-1": right, "node-2": wrong}
    network.sync_routes(spec, [{"metadata": {"name": name}, "spec": {"podCIDR": cidr}} for name, cidr in cidrs.items()])
    netlink.put_route.assert_called_once_with(route(wrong, 0, spec.node_address("node-2")))
    netlink.delete_route.assert_called_once_with(route(stale, 0, first))


@pytest.mark.parametrize(("before", "commands"), [("0", ["iptables -w 5 -P FORWARD DROP"]), ("1", [])])
def test_only_a_host_that_was_no_router_gets_a_drop_policy(monkeypatch, tmp_path, before, commands):
    sysctl = tmp_path / "ip_forward"
    sysctl.write_text(before)
    ran = []
    monkeypatch.setattr(network, "Path", lambda path: sysctl)
    monkeypatch.setattr(network, "has_iptables", lambda: True)
    monkeypatch.setattr(network, "run", lambda command: ran.append(" ".join(command)))
    network.enable_forwarding()
    assert (sysctl.read_text(), ran) == ("1", commands)
