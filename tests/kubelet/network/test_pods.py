"""The pod network in a real network namespace; pods are namespaces without any runtime."""

import asyncio
import os
import re
import socket
import subprocess
import threading
from ipaddress import IPv4Interface, IPv4Network
from pathlib import Path
from typing import Any

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import PortMapping
from minik8s.kubelet.network import routes
from minik8s.kubelet.network.masquerade import Masquerade
from minik8s.kubelet.network.namespaces import entered
from minik8s.kubelet.network.pods import BRIDGE, PodNetwork, link_name, purge
from minik8s.util.linux import rulewatch
from minik8s.util.linux.rtnetlink import Rtnetlink
from tests.kubelet.network.places import CIDR, OWN, Namespaces, listen, talk
from tests.security.wires import run

pytestmark = [pytest.mark.root, pytest.mark.binary("iptables")]


async def test_pods_reach_each_other_the_node_and_themselves(network: PodNetwork, namespaces: Namespaces) -> None:
    one, two = namespaces.new(), namespaces.new()
    first, second = await network.attach("one", one, []), await network.attach("two", two, [])
    assert (first, second) == ("10.97.5.2", "10.97.5.3")
    assert (network.addresses_of("one"), network.addresses_of("nobody")) == ([first], [])
    with listen(one, first, 80) as server:
        assert talk(two, server, first, 80) == second
        assert talk(one, server, first, 80) == first
        assert talk(OWN, server, first, 80) == "10.97.5.1"
    with listen(OWN, "10.97.5.1", 81) as server:
        assert talk(one, server, "10.97.5.1", 81) == first


async def test_pods_cannot_bypass_node_rules_over_ipv6(network: PodNetwork, namespaces: Namespaces) -> None:
    """Each link has a link-local address by itself, and the bridge lets its frames pass."""
    pod = namespaces.new()
    await network.attach("pod", pod, [])
    with entered(pod):
        assert run("ip", "-6", "addr", "show", "dev", "eth0") == ""


async def test_pod_to_pod_traffic_passes_the_node_firewall(network: PodNetwork, namespaces: Namespaces) -> None:
    """Without that, an answer would go straight back over the bridge and a Service on this node would not work."""
    one, two = namespaces.new(), namespaces.new()
    await network.attach("one", one, [])
    second = await network.attach("two", two, [])
    rule = f"-d 10.96.0.99 -p tcp --dport 80 -j DNAT --to-destination {second}:8080".split()
    change_nat("-A", "PREROUTING", *rule)
    with listen(two, second, 8080) as server:
        assert talk(one, server, "10.96.0.99", 80) == "10.97.5.2"


@pytest.mark.parametrize("filtered", ["1", "0"])
async def test_a_pod_reaches_itself_through_its_own_service(
    network: PodNetwork, namespaces: Namespaces, filtered: str
) -> None:
    """Whether or not frames on the bridge pass the node's rules, as they do where Docker is (``br_netfilter``)."""
    setting = Path("/proc/sys/net/bridge/bridge-nf-call-iptables")
    if setting.exists():  # it belongs to the network namespace, that is to this test
        setting.write_text(filtered)
    pod = namespaces.new()
    ip = await network.attach("pod", pod, [])
    change_nat("-A", "PREROUTING", *f"-d 10.96.0.99 -p tcp --dport 80 -j DNAT --to-destination {ip}:8080".split())
    change_nat("-A", "POSTROUTING", *f"-s {ip} -d {ip} -j MASQUERADE".split())  # as the proxy does
    with listen(pod, ip, 8080) as server:
        assert talk(pod, server, "10.96.0.99", 80) == "10.97.5.1"


async def test_detach_removes_the_pod_link_and_address(network: PodNetwork, namespaces: Namespaces) -> None:
    await network.attach("pod", namespaces.new(), [PortMapping(80, 8080)])
    for _ in range(2):
        await network.detach("pod")
    assert network.addresses_of("pod") == []
    with Rtnetlink() as netlink:
        assert netlink.link(link_name("pod")) is None
    assert "8080" not in iptables("nat")


async def test_the_links_of_several_pods_are_deleted_at_once(
    network: PodNetwork, namespaces: Namespaces, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("one", "two"):
        await network.attach(name, namespaces.new(), [])
    both = threading.Barrier(2, timeout=60)
    delete_link = Rtnetlink.delete_link

    def delete_together(netlink: Rtnetlink, name: str) -> bool:
        both.wait()
        return delete_link(netlink, name)

    with monkeypatch.context() as patch:
        patch.setattr(Rtnetlink, "delete_link", delete_together)
        await asyncio.gather(network.detach("one"), network.detach("two"))
    with Rtnetlink() as netlink:
        assert [netlink.link(link_name(name)) for name in ("one", "two")] == [None, None]


def change_nat(*arguments: str) -> None:
    subprocess.run(["iptables", "-t", "nat", *arguments], check=True)


def iptables(table: str) -> str:
    """Chains and rules, without the time of day and the counts of packets."""
    saved = subprocess.run(["iptables-save", "-t", table], check=True, capture_output=True, text=True).stdout
    return re.sub(r"^#.*\n| \[\d+:\d+\]$", "", saved, flags=re.MULTILINE)


async def test_a_host_port_leads_to_the_pod_from_the_node_and_from_outside(
    network: PodNetwork, namespaces: Namespaces
) -> None:
    pod, outside = namespaces.new(), namespaces.new()
    ip = await network.attach("pod", pod, [PortMapping(8080, 80)])
    await Masquerade().sync(CIDR, [])
    node_address = wire_up(outside)
    with listen(pod, ip, 8080) as server:
        assert talk(outside, server, node_address, 80) == "192.0.2.2"
        assert talk(OWN, server, node_address, 80) == node_address
        assert talk(OWN, server, "127.0.0.1", 80) == "10.97.5.1"
    assert iptables("nat").count("--to-destination") == 1


@pytest.mark.parametrize("with_iptables", [True, False])
async def test_a_host_port_takes_only_traffic_for_the_nodes_own_addresses(
    network: PodNetwork, namespaces: Namespaces, monkeypatch: pytest.MonkeyPatch, with_iptables: bool
) -> None:
    monkeypatch.setattr("minik8s.kubelet.network.iptables.installed", lambda: with_iptables)
    pod, outside = namespaces.new(), namespaces.new()
    await network.attach("pod", pod, [PortMapping(8080, 80)])
    node_address = wire_up(outside)
    with listen(outside, "192.0.2.2", 80) as server:
        assert talk(OWN, server, "192.0.2.2", 80) == node_address


@pytest.mark.parametrize("with_iptables", [True, False])
async def test_udp_client_with_one_socket_reaches_the_pod_that_replaced_another(
    network: PodNetwork, namespaces: Namespaces, monkeypatch: pytest.MonkeyPatch, with_iptables: bool
) -> None:
    monkeypatch.setattr("minik8s.kubelet.network.iptables.installed", lambda: with_iptables)
    outside = namespaces.new()
    node_address = wire_up(outside)
    with entered(outside):
        client = socket.socket(type=socket.SOCK_DGRAM)
    with client, socket.socket(type=socket.SOCK_DGRAM) as node:
        node.bind((node_address, 8125))
        node.settimeout(30)
        for name in ("old", "new"):
            client.sendto(b"nobody", (node_address, 8125))
            assert node.recv(9) == b"nobody"
            pod = namespaces.new()
            ip = await network.attach(name, pod, [PortMapping(9999, 8125, protocol="UDP")])
            with entered(pod), socket.socket(type=socket.SOCK_DGRAM) as server:
                server.bind((ip, 9999))
                server.settimeout(30)
                client.sendto(name.encode(), (node_address, 8125))
                assert server.recv(9) == name.encode()
            await network.detach(name)


def wire_up(outside: str) -> str:
    """A machine at 192.0.2.2, which does not know the pods' network, on a link of the node at 192.0.2.1."""
    fd = os.open(outside, os.O_RDONLY)
    with Rtnetlink() as netlink:
        bridge = netlink.add_bridge("uplink0")
        netlink.set_up(bridge.index)
        netlink.add_address(bridge.index, IPv4Interface("192.0.2.1/24"))
        netlink.add_veth("out0", "eth0", fd, mtu=1500, master=bridge.index)
    os.close(fd)
    with entered(outside):
        inside = Rtnetlink()
    with inside:
        link = inside.link("eth0")
        assert link is not None
        inside.set_up(link.index)
        inside.add_address(link.index, IPv4Interface("192.0.2.2/24"))
    return "192.0.2.1"


async def test_traffic_leaving_the_cluster_is_masqueraded(network: PodNetwork, namespaces: Namespaces) -> None:
    pod, outside = namespaces.new(), namespaces.new()
    await network.attach("pod", pod, [])
    wire_up(outside)
    nodes = [node("me", "192.0.2.1", CIDR)]
    await routes.sync(nodes, node_name="me")
    with listen(outside, "192.0.2.2", 80) as server:
        assert talk(pod, server, "192.0.2.2", 80) == "192.0.2.1"
    before = iptables("nat")
    await routes.sync(nodes, node_name="me")
    assert iptables("nat") == before


@pytest.mark.binary("nft")
@pytest.mark.parametrize("with_iptables", [True, False])
async def test_rules_come_back_after_a_firewall_has_flushed_them(
    network: PodNetwork, namespaces: Namespaces, monkeypatch: pytest.MonkeyPatch, with_iptables: bool
) -> None:
    monkeypatch.setattr("minik8s.kubelet.network.iptables.installed", lambda: with_iptables)
    monkeypatch.setattr("minik8s.util.linux.netns.machine_network", lambda: None)
    pod, outside = namespaces.new(), namespaces.new()
    ip = await network.attach("pod", pod, [PortMapping(8080, 80)])
    node_address = wire_up(outside)
    for _ in range(3):
        run("nft", "flush", "ruleset")
        await routes.sync([node("me", node_address, CIDR)], node_name="me")
        await network.restore_rules()
        with listen(outside, "192.0.2.2", 80) as server:
            assert talk(pod, server, "192.0.2.2", 80) == node_address
        with listen(pod, ip, 8080) as server:
            assert talk(outside, server, node_address, 80) == "192.0.2.2"


async def test_host_ports_leave_nftables_once_iptables_is_installed(
    network: PodNetwork, namespaces: Namespaces, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr("minik8s.kubelet.network.iptables.installed", lambda: False)
        await network.attach("pod", namespaces.new(), [PortMapping(8080, 80)])
    assert rulewatch.has_table("mk8s-hostports")
    await network.detach("pod")
    assert not rulewatch.has_table("mk8s-hostports")


def node(name: str, ip: str, cidr: str) -> dict[str, Any]:
    addresses = [{"type": "InternalIP", "address": ip}]
    return {"metadata": {"name": name}, "spec": {"podCIDR": cidr}, "status": {"addresses": addresses}}


async def test_routes_to_other_nodes_are_added_updated_and_removed(network: PodNetwork, namespaces: Namespaces) -> None:
    wire_up(namespaces.new())
    other = IPv4Network("10.97.6.0/24")

    def gateway() -> str | None:
        with Rtnetlink() as netlink:
            return next((str(route.gateway) for route in netlink.routes() if route.network == other), None)

    own = node("me", "192.0.2.1", CIDR)
    await routes.sync([own, node("other", "192.0.2.2", str(other))], node_name="me")
    assert gateway() == "192.0.2.2"
    await routes.sync([own, node("other", "192.0.2.3", str(other))], node_name="me")
    assert gateway() == "192.0.2.3"
    await routes.sync(
        [own, node("other", "198.51.100.1", str(other))], node_name="me"
    )  # not on the link: said, and the rest goes on
    await routes.sync([own], node_name="me")
    assert gateway() is None
    hidden = node("me", "10.97.5.1", CIDR)
    await routes.sync([hidden, node("other", "192.0.2.2", str(other))], node_name="me")
    assert gateway() is None, "a node that others know by an address in a tunnel goes there by that"


async def test_a_kubelet_that_restarts_finds_the_network_as_it_was(
    network: PodNetwork, namespaces: Namespaces, tmp_path: Path
) -> None:
    pod = namespaces.new()
    ip = await network.attach("pod", pod, [PortMapping(8080, 80)])
    await network.attach("died", namespaces.new(), [PortMapping(8080, 81)])
    network.close()
    change_nat("-F")
    again = PodNetwork(tmp_path)
    await again.set_up(CIDR)
    await again.reconcile({"pod"})
    assert again.addresses_of("pod") == [ip]
    assert again.addresses_of("died") == []
    rules = iptables("nat")
    assert f"--to-destination {ip}:8080" in rules
    assert "--dport 81" not in rules
    with Rtnetlink() as netlink:
        assert netlink.link(link_name("pod")) is not None
        assert netlink.link(link_name("died")) is None
    with listen(pod, ip, 8080) as server:
        assert talk(OWN, server, ip, 8080) == "10.97.5.1"
    again.close()


async def test_changing_the_pod_cidr_moves_the_gateway(network: PodNetwork) -> None:
    await network.set_up("10.97.8.0/24")
    with Rtnetlink() as netlink:
        bridge = netlink.link(BRIDGE)
        assert bridge is not None
        assert [str(a) for index, a in netlink.addresses() if index == bridge.index] == ["10.97.8.1/24"]


async def test_purge_takes_bridge_links_and_routes_away(network: PodNetwork, namespaces: Namespaces) -> None:
    await network.attach("pod", namespaces.new(), [])
    purge()
    with Rtnetlink() as netlink:
        assert [link.name for link in netlink.links()] == ["lo"]


async def test_without_a_pod_cidr_the_network_is_not_ready(namespaces: Namespaces, tmp_path: Path) -> None:
    network = PodNetwork(tmp_path)
    assert network.ready == (False, "the node has no podCIDR yet")
    with pytest.raises(RuntimeServiceError, match="no podCIDR"):
        await network.attach("pod", namespaces.new(), [])
    await network.detach("pod")


async def test_many_pods_join_at_once(network: PodNetwork, namespaces: Namespaces) -> None:
    places = [namespaces.new() for _ in range(20)]
    ips = await asyncio.gather(*(network.attach(f"pod-{n}", place, []) for n, place in enumerate(places)))
    assert len(set(ips)) == 20
    with listen(places[7], ips[7], 80) as server:
        assert talk(places[19], server, ips[7], 80) == ips[19]


async def test_pods_share_a_host_port_by_address_and_protocol(network: PodNetwork, namespaces: Namespaces) -> None:
    outside, local, remote, datagrams = (namespaces.new() for _ in range(4))
    node_address = wire_up(outside)
    await Masquerade().sync(CIDR, [])
    local_ip = await network.attach("local", local, [PortMapping(8080, 80, host_ip="127.0.0.1")])
    remote_ip = await network.attach("remote", remote, [PortMapping(8080, 80, host_ip=node_address)])
    udp_ip = await network.attach("udp", datagrams, [PortMapping(8080, 80, "UDP", node_address)])
    with listen(local, local_ip, 8080) as first, listen(remote, remote_ip, 8080) as second:
        assert talk(OWN, first, "127.0.0.1", 80) == "10.97.5.1"
        assert talk(outside, second, node_address, 80) == "192.0.2.2"
    with entered(datagrams), socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind((udp_ip, 8080))
        server.settimeout(30)
        with entered(outside), socket.socket(type=socket.SOCK_DGRAM) as client:
            client.sendto(b"hello", (node_address, 80))
        assert server.recv(9) == b"hello"
