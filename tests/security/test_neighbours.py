"""What others on the host's network, and other clusters on the same host, can reach of a cluster: nothing."""

import socket
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
import pytest_asyncio

from minik8s.cluster.host.networking import network
from minik8s.cluster.state.spec import Spec
from minik8s.kubelet.criapi import PortMapping
from minik8s.kubelet.network.masquerade import Masquerade
from minik8s.kubelet.network.pods import PodNetwork, purge
from tests.security.wires import (
    HOST,
    NEIGHBOUR,
    FakeHost,
    advertise_router,
    can_connect,
    cluster,
    inside,
    listener,
    run,
    sysctl,
)

pytestmark = [pytest.mark.root, pytest.mark.binary("ip", "iptables")]


@pytest.fixture(scope="module", params=["docker", "plain"])
def machine(request: pytest.FixtureRequest) -> Iterator[FakeHost]:
    """With the policy that Docker sets and bridged frames filtered, and with neither."""
    with FakeHost() as made:
        sysctl("net/ipv4/ip_forward", "1")
        run("iptables", "-P", "FORWARD", "DROP" if request.param == "docker" else "ACCEPT")
        sysctl("net/bridge/bridge-nf-call-iptables", "1" if request.param == "docker" else "0")
        yield made


@pytest.fixture(scope="module")
def clusters(machine: FakeHost) -> Iterator[tuple[Spec, Spec]]:
    made = cluster("mine", nodes=2, slot=30), cluster("other", nodes=1, slot=31)
    for spec in made:
        network.ensure(spec, f"/tmp/{spec.name}")
    # In the order that favours the attacker: the rules of the cluster that came last are asked first.
    yield made
    for spec in made:
        assert network.remove(spec, f"/tmp/{spec.name}") == []


def test_a_neighbour_who_routes_through_the_host_reaches_no_node_and_no_pod(
    machine: FakeHost, clusters: tuple[Spec, Spec]
) -> None:
    spec, _ = clusters
    node = spec.node_address("node-1")
    pod = spec.cluster_cidr.replace("0/17", "5")
    run("ip", "route", "add", f"{pod}/32", "via", node, "dev", spec.bridge)
    run("ip", "-n", spec.namespace("node-1"), "addr", "add", f"{pod}/32", "dev", "lo")
    with inside(spec.namespace("node-1")):
        kubelet = listener()
    port = kubelet.getsockname()[1]
    with inside(machine.neighbour):
        assert not can_connect((node, port))
        assert not can_connect((pod, port))
    # The host does, and so does another node.
    assert can_connect((node, port))
    assert can_connect((pod, port))
    with inside(spec.namespace("node-2")):
        assert can_connect((node, port))


def test_another_cluster_on_the_host_reaches_no_node(machine: FakeHost, clusters: tuple[Spec, Spec]) -> None:
    for attacker, victim in (clusters, clusters[::-1]):
        with inside(victim.namespace("node-1")):
            kubelet = listener()
        with inside(attacker.namespace("node-1")):
            assert not can_connect((victim.node_address("node-1"), kubelet.getsockname()[1]))


def test_host_does_not_start_forwarding_for_its_neighbours() -> None:
    """A cluster needs forwarding, and the kernel's switch for it is one for all."""
    spec = cluster("first", nodes=1, slot=30)
    with FakeHost("router") as machine:
        sysctl("net/ipv4/ip_forward", "0")
        run("ip", "link", "add", "inner", "type", "veth", "peer", "name", "eth0", "netns", machine.pod)
        run("ip", "addr", "add", "198.19.0.1/24", "dev", "inner")
        run("ip", "link", "set", "inner", "up")
        run("ip", "-n", machine.pod, "addr", "add", "198.19.0.2/24", "dev", "eth0")
        run("ip", "-n", machine.pod, "link", "set", "eth0", "up")
        run("ip", "-n", machine.pod, "route", "add", "default", "via", "198.19.0.1")
        network.ensure(spec, "/tmp/first")
        with inside(machine.pod):
            server = listener()
        target = "198.19.0.2", server.getsockname()[1]
        assert can_connect(target)
        with inside(machine.neighbour):
            assert not can_connect(target)
        with inside(spec.namespace("node-1")):
            assert can_connect(target)
        assert network.remove(spec, "/tmp/first") == []
        with inside(machine.neighbour):
            assert not can_connect(target)


def test_nodes_can_reach_external_networks(machine: FakeHost, clusters: tuple[Spec, Spec]) -> None:
    with inside(machine.neighbour):
        server = listener()
    with inside(clusters[0].namespace("node-1")):
        assert can_connect((NEIGHBOUR, server.getsockname()[1]))
    connection, caller = server.accept()
    connection.close()
    assert caller[0] == HOST


def test_node_cannot_send_external_traffic_with_a_spoofed_address(
    machine: FakeHost, clusters: tuple[Spec, Spec]
) -> None:
    """Nobody out there takes a pod's packets for somebody else's."""
    spec, stranger = clusters[0], "198.18.0.77"
    with inside(machine.neighbour):
        server = listener()
    run("ip", "-n", machine.neighbour, "route", "add", f"{stranger}/32", "via", HOST)
    run("ip", "-n", spec.namespace("node-1"), "addr", "add", f"{stranger}/32", "dev", "lo")
    run("ip", "route", "add", f"{stranger}/32", "via", spec.node_address("node-1"), "dev", spec.bridge)
    run(
        "ip",
        "-n",
        spec.namespace("node-1"),
        "route",
        "add",
        f"{NEIGHBOUR}/32",
        "via",
        spec.host_address,
        "src",
        stranger,
    )
    with inside(spec.namespace("node-1")):
        assert not can_connect((NEIGHBOUR, server.getsockname()[1]))


def test_router_advertisements_on_the_cluster_bridge_are_ignored(clusters: tuple[Spec, Spec]) -> None:
    """CVE-2020-10749: one forged advertisement, and all that has an IPv6 address is reached through the forger."""
    spec, _ = clusters
    host = listener()
    with inside(spec.namespace("node-2")):
        other = listener()
    with inside(spec.namespace("node-1")):
        advertise_router("eth0")
        # What was sent before this has arrived too.
        assert can_connect((spec.host_address, host.getsockname()[1]))
        assert can_connect((spec.node_address("node-2"), other.getsockname()[1]))
    assert run("ip", "-6", "route", "show", "default") == ""
    assert run("ip", "-n", spec.namespace("node-2"), "-6", "route", "show", "default") == ""


@pytest_asyncio.fixture
async def pods(machine: FakeHost, tmp_path: Path) -> AsyncIterator[PodNetwork]:
    """Those of a kubelet on the host itself, without a namespace of its own."""
    made = PodNetwork(tmp_path)
    await made.set_up("10.9.1.0/24")
    await Masquerade().sync("10.9.1.0/24", ["10.9.0.0/16"])
    yield made
    await made.detach("pod")
    made.close()
    purge()


async def test_pod_cannot_become_the_host_router(machine: FakeHost, pods: PodNetwork) -> None:
    await pods.attach("pod", f"/run/netns/{machine.pod}", [])
    server = listener()
    with inside(machine.pod):
        advertise_router("eth0")
        assert can_connect(("10.9.1.1", server.getsockname()[1]))
    assert run("ip", "-6", "route", "show", "default") == ""


async def test_pod_cannot_reach_node_local_services(machine: FakeHost, pods: PodNetwork) -> None:
    """CVE-2020-8558: a port of a pod on the node's loopback address opened that address to all pods."""
    await pods.attach("pod", f"/run/netns/{machine.pod}", [PortMapping(80, 8080)])
    private = listener("127.0.0.1")
    with inside(machine.pod):
        served = socket.create_server(("0.0.0.0", 80))
    assert can_connect(("127.0.0.1", 8080))
    with inside(machine.pod):
        # What a pod can do as well by writing its packets itself.
        run("ip", "addr", "flush", "dev", "lo")
        sysctl("net/ipv4/conf/eth0/route_localnet", "1")
        run("ip", "route", "replace", "127.0.0.1/32", "via", "10.9.1.1", "dev", "eth0")
        assert not can_connect(("127.0.0.1", private.getsockname()[1]))
    served.close()
