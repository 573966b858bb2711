"""The local cloud provider's routes, between a client and two nodes that answer for the same address."""

import asyncio
import contextlib
import select
import socket
import struct
from ipaddress import ip_address

import pytest

from minik8s.cloud.local.routes import Routes
from tests.cluster.machines.lan import Lan
from tests.security.wires import inside, run, sysctl

pytestmark = pytest.mark.root


class Balanced:
    """A client that reaches ``balancer`` through a gateway. The nodes a and b have the numbers 3 and 4."""

    def __init__(self, lan: Lan, prefix: str, balancer: str) -> None:
        self.lan = lan
        self.prefix = prefix
        self.balancer = balancer
        for number, name in enumerate(lan.addresses, 1):
            run("ip", "-n", lan.namespace(name), "addr", "add", f"fd00:7::{number}/64", "dev", "eth0", "nodad")
        run("ip", "-n", lan.namespace("client"), "route", "add", balancer, "via", f"{prefix}2")
        with inside(lan.namespace("client")):
            sysctl("net/ipv6/conf/eth0/accept_redirects", "0")
        with inside(lan.namespace("gateway")):
            for name in ("ipv4/ip_forward", "ipv6/conf/all/forwarding"):
                sysctl(f"net/{name}", "1")
            for link in ("all", "eth0"):
                sysctl(f"net/ipv4/conf/{link}/send_redirects", "0")
        for name in "ab":
            run("ip", "-n", lan.namespace(name), "route", "add", "local", balancer, "dev", "lo")

    def route_to(self, *numbers: int) -> None:
        nodes = [ip_address(f"{self.prefix}{number}") for number in numbers]
        with inside(self.lan.namespace("gateway")):  # a new instance, as after a restart of the provider
            asyncio.run(Routes().ensure(ip_address(self.balancer), nodes))

    def open(self, name: str, kind: int, protocol: int = 0) -> socket.socket:
        with inside(self.lan.namespace(name)):
            sock = socket.socket(socket.AF_INET6 if ":" in self.balancer else socket.AF_INET, kind, protocol)
        sock.settimeout(30)
        return sock


@pytest.fixture(params=[("198.18.7.", "198.18.9.1"), ("fd00:7::", "fd00:9::1")], ids=["ipv4", "ipv6"])
def net(request):
    with Lan("client", "gateway", "a", "b") as lan:
        yield Balanced(lan, *request.param)


def test_open_connections_stay_with_their_node_when_the_nodes_change(net: Balanced) -> None:
    with contextlib.ExitStack() as stack:
        servers = {name: stack.enter_context(net.open(name, socket.SOCK_STREAM)) for name in "ab"}
        for server in servers.values():
            server.bind(("", 80))
            server.listen()

        def connect(node: str) -> tuple[socket.socket, socket.socket]:
            with inside(net.lan.namespace("client")):
                client = stack.enter_context(socket.create_connection((net.balancer, 80), 30))
            accepted = stack.enter_context(servers[node].accept()[0])
            accepted.settimeout(30)
            return client, accepted

        net.route_to(3)
        connections = [connect("a")]
        net.route_to(4)
        connections.append(connect("b"))
        net.route_to()
        for client, accepted in connections:
            client.sendall(b"request")
            client.shutdown(socket.SHUT_WR)
            assert accepted.recv(99) == b"request"
            for _ in range(100):  # more than a window, so that acknowledgements must arrive after the FIN
                accepted.sendall(bytes(10_000))
                assert len(client.makefile("rb").read(10_000)) == 10_000


def receiver(servers: dict[str, socket.socket], data: bytes) -> str:
    """Return the name of the server that gets the next packet, which must end with ``data``."""
    [ready], _, _ = select.select(list(servers.values()), [], [], 30)
    assert ready.recv(10_000).endswith(data)
    return next(name for name, server in servers.items() if server is ready)


def test_a_udp_flow_stays_with_its_node_while_that_serves(net: Balanced) -> None:
    with inside(net.lan.namespace("gateway")):
        for family in ("ipv4", "ipv6"):
            sysctl(f"net/{family}/fib_multipath_hash_policy", "1")
    with contextlib.ExitStack() as stack:
        servers = {name: stack.enter_context(net.open(name, socket.SOCK_DGRAM)) for name in "ab"}
        for server in servers.values():
            server.bind(("", 53))
        clients = [stack.enter_context(net.open("client", socket.SOCK_DGRAM)) for _ in range(40)]

        def nodes(data: bytes = b"!") -> set[str]:
            found = set()
            for client in clients:
                client.sendto(data, (net.balancer, 53))
                found.add(receiver(servers, data))
            return found

        for numbers, expected in [((3,), "a"), ((3, 4), "a"), ((4,), "b"), ((3, 4), "b"), ((3,), "a"), ((3, 4), "a")]:
            net.route_to(*numbers)
            assert nodes() == {expected}
            if len(numbers) > 1:
                assert nodes(bytes(4000))  # all fragments of a datagram reach one node


def test_an_sctp_association_stays_with_its_node(net: Balanced) -> None:
    with contextlib.ExitStack() as stack:  # raw sockets, since few kernels have SCTP
        client, a, b = (
            stack.enter_context(net.open(name, socket.SOCK_RAW, socket.IPPROTO_SCTP)) for name in ("client", "a", "b")
        )

        def node(chunk_type: int) -> str:
            packet = struct.pack("!HH8xBxH", 40000, 80, chunk_type, 4)
            client.sendto(packet, (net.balancer, 0))
            return receiver({"a": a, "b": b}, packet)

        data, init = 0, 1
        net.route_to(3)
        assert node(init) == "a"
        net.route_to(4)
        assert [node(data), node(init), node(data)] == ["a", "b", "b"]
