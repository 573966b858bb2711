"""A cluster with IPv6, seen from the host and from its neighbours: the same promises as with IPv4 alone."""

import socket
from collections.abc import Iterator

import pytest

from minik8s.cluster.host.networking import network
from minik8s.cluster.state.spec import Spec
from tests.security.wires import FakeHost, advertise_router, can_connect, cluster, inside, run, sysctl
from tests.waiting import eventually

pytestmark = [pytest.mark.root, pytest.mark.binary("ip", "iptables", "ip6tables")]

HOST, NEIGHBOUR = "fd00:18::1", "fd00:18::2"


def listener() -> socket.socket:
    made = socket.create_server(("::", 0), family=socket.AF_INET6)
    made.settimeout(5)
    return made


@pytest.fixture(scope="module")
def machine() -> Iterator[FakeHost]:
    with FakeHost("six") as made:
        sysctl("net/ipv6/conf/uplink/accept_ra", "1")
        with inside(made.neighbour):
            sysctl("net/ipv6/conf/eth0/accept_dad", "0")
            run("ip", "addr", "add", f"{NEIGHBOUR}/64", "dev", "eth0", "nodad")
            # Whoever wants in sends everything to the host and sees what comes of it.
            run("ip", "route", "add", "default", "via", HOST)
        run("ip", "addr", "add", f"{HOST}/64", "dev", "uplink", "nodad")
        yield made


@pytest.fixture(scope="module")
def clusters(machine: FakeHost) -> Iterator[tuple[Spec, Spec]]:
    with inside(machine.neighbour):
        advertise_router("eth0")  # the neighbour is the host's way to the world
    eventually(lambda: run("ip", "-6", "route", "show", "default"), "a default route", 10)
    made = cluster("mine", nodes=2, slot=28), cluster("other", nodes=1, slot=29)
    for spec in made:
        spec.config.dual = True
        network.ensure(spec, f"/tmp/{spec.name}")
    yield made
    for spec in made:
        assert network.remove(spec, f"/tmp/{spec.name}") == []
    assert "MK8S" not in run("ip6tables-save")


def test_nodes_are_unreachable_over_ipv6_from_neighbours_and_other_clusters(
    machine: FakeHost, clusters: tuple[Spec, Spec]
) -> None:
    spec, other = clusters
    with inside(spec.namespace("node-1")):
        server = listener()
    kubelet = spec.node_address6("node-1"), server.getsockname()[1]
    for stranger in (machine.neighbour, other.namespace("node-1")):
        with inside(stranger):
            assert not can_connect(kubelet)
    assert can_connect(kubelet)
    with inside(spec.namespace("node-2")):
        assert can_connect(kubelet)


def test_node_ipv6_egress_is_masqueraded_to_the_host_address(machine: FakeHost, clusters: tuple[Spec, Spec]) -> None:
    with inside(machine.neighbour):
        server = listener()
    with inside(clusters[0].namespace("node-1")):
        assert can_connect((NEIGHBOUR, server.getsockname()[1]))
    connection, caller = server.accept()
    connection.close()
    assert caller[0] == HOST


def test_host_keeps_its_default_route_when_ipv6_forwarding_is_enabled(clusters: tuple[Spec, Spec]) -> None:
    """The kernel forgets then, by default, what its neighbours have told it of the way."""
    assert sysctl("net/ipv6/conf/all/forwarding") == "1"
    assert "dev uplink proto ra" in run("ip", "-6", "route", "show", "default")


def test_router_advertisements_from_inside_a_cluster_are_ignored(clusters: tuple[Spec, Spec]) -> None:
    """CVE-2020-10749."""
    spec, _ = clusters
    host = listener()
    with inside(spec.namespace("node-2")):
        before, other = run("ip", "-6", "route"), listener()
    with inside(spec.namespace("node-1")):
        advertise_router("eth0")
        # What was sent before this has arrived too.
        assert can_connect((f"{spec.node_network6[:-3]}1", host.getsockname()[1]))
        assert can_connect((spec.node_address6("node-2"), other.getsockname()[1]))
    assert f"dev {spec.bridge}" not in run("ip", "-6", "route", "show", "default")
    with inside(spec.namespace("node-2")):
        assert run("ip", "-6", "route") == before
