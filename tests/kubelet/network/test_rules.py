"""Tests for the pure functions that compute routes and iptables rules."""

from ipaddress import IPv4Address, IPv4Network
from typing import Any

from minik8s.kubelet.criapi import PortMapping
from minik8s.kubelet.network import hostports, masquerade
from minik8s.kubelet.network.routes import PROTOCOL, changes, gateways
from minik8s.util.linux.rtnetlink import Route


def node(name: str, ip: str) -> dict[str, Any]:
    addresses = [{"type": "Hostname", "address": "n"}, {"type": "InternalIP", "address": ip}] if ip else []
    return {"metadata": {"name": name}, "status": {"addresses": addresses}}


def test_routes_require_a_pod_cidr_and_a_node_ip_outside_the_pod_network() -> None:
    cluster = IPv4Network("10.1.0.0/16")
    networks = {name: IPv4Network(f"10.1.{n}.0/24") for n, name in enumerate(("a", "b", "c", "d"))}
    nodes = [
        node("a", "10.0.0.1"),
        node("b", ""),
        node("c", "10.1.0.7"),
        node("d", "10.0.0.4 x"),
        node("e", "10.0.0.5"),
    ]
    assert gateways(nodes, networks, cluster) == {IPv4Network("10.1.0.0/24"): IPv4Address("10.0.0.1")}


def test_route_sync_follows_nodes_and_keeps_foreign_routes() -> None:
    def ours(cidr: str, gateway: str) -> Route:
        return Route(IPv4Network(cidr), IPv4Address(gateway), 2, PROTOCOL)

    own, one, two, gone = (IPv4Network(f"10.1.{n}.0/24") for n in (0, 1, 2, 3))
    wanted = {own: IPv4Address("10.0.0.1"), one: IPv4Address("10.0.0.2"), two: IPv4Address("10.0.0.3")}
    kernels = Route(IPv4Network("10.0.0.0/24"), None, 2, 2)
    present = [
        kernels,
        ours("10.1.1.0/24", "10.0.0.2"),
        ours("10.1.2.0/24", "10.0.0.99"),
        ours("10.1.3.0/24", "10.0.0.4"),
    ]
    put, delete = changes(wanted, present, {IPv4Address("10.0.0.1")})
    assert put == [Route(two, IPv4Address("10.0.0.3"), 0, PROTOCOL)]
    assert [route.network for route in delete] == [gone]
    settled = [kernels, ours("10.1.1.0/24", "10.0.0.2"), ours("10.1.2.0/24", "10.0.0.3")]
    assert changes(wanted, settled, {IPv4Address("10.0.0.1")}) == ([], [])


def test_only_traffic_leaving_the_pod_cidrs_is_masqueraded() -> None:
    assert masquerade.rules("10.1.0.0/24", ["10.1.1.0/24", "10.1.0.0/24"]) == [
        "-s 127.0.0.0/8 ! -o lo -j MASQUERADE",
        "! -s 10.1.0.0/24 -j RETURN",
        "-d 10.1.0.0/24 -j RETURN",
        "-d 10.1.1.0/24 -j RETURN",
        "-d 224.0.0.0/4 -j RETURN",
        "-j MASQUERADE",
    ]


def test_host_ports_become_one_rule_each() -> None:
    ports = [
        PortMapping(80, 8080),
        PortMapping(53, 53, "UDP", "10.0.0.1"),
        PortMapping(9, 0),
        PortMapping(1, 2, host_ip="0.0.0.0"),
    ]
    assert hostports.rules({"s" * 64: ("10.1.0.2", ports)}) == [
        "-p tcp -m tcp --dport 8080 -m comment --comment ssssssssssss -j DNAT --to-destination 10.1.0.2:80",
        "-d 10.0.0.1 -p udp -m udp --dport 53 -m comment --comment ssssssssssss -j DNAT --to-destination 10.1.0.2:53",
        "-p tcp -m tcp --dport 2 -m comment --comment ssssssssssss -j DNAT --to-destination 10.1.0.2:1",
    ]
