"""Tests for IPv6 Services with real ip6tables."""

import asyncio
import socket
from collections.abc import AsyncIterator, Iterator

import pytest

from minik8s.proxy.iptables.commands import Iptables
from minik8s.proxy.iptables.proxier import IptablesProxier
from minik8s.proxy.rules import Settings
from minik8s.proxy.tracker import ChangeTracker
from minik8s.util.linux.conntrack import Conntrack
from tests.needs import IN_GUEST
from tests.proxy.netns import NODE_IPV6, POD_IPV6S, Network, ask_udp
from tests.proxy.node import IPTABLES, IPVS, clean_up_all_modes, ipvs_proxier
from tests.proxy.objects import endpoint_slice, service
from tests.waiting import stretched

pytestmark = [pytest.mark.root, pytest.mark.binary("ip6tables"), pytest.mark.binary("ip")]

A, B = POD_IPV6S.values()
CLUSTER_IP = "fd00:96::a"


@pytest.fixture(scope="module")
def network() -> Iterator[Network]:
    with Network() as made:
        made.add_ipv6()
        yield made


class Node:
    def __init__(self, network: Network, mode: str) -> None:
        self.network, self.tracker, self.tables = network, ChangeTracker("node", 6), Iptables(network.command_prefix, 6)
        settings = Settings(family=6, cluster_cidr="fd00:244::/32", node_ip=NODE_IPV6)
        self.syncer = IptablesProxier(self.tracker, settings, tables=self.tables, open_conntrack=self._conntrack)
        if mode == IPVS:
            self.syncer = ipvs_proxier(network, self.tracker, settings, self._conntrack)

    def _conntrack(self) -> Conntrack:
        with self.network.inside("node"):
            return Conntrack(6)

    async def serve(self, *endpoints: str, protocol: str = "TCP", **spec: object) -> None:
        ports = [{"port": 80, "protocol": protocol, "nodePort": 30080}]
        self.tracker.service_changed(service(cluster_ip=CLUSTER_IP, ports=ports, **spec))
        self.tracker.slice_changed(endpoint_slice("web", {"": (8080, protocol)}, list(endpoints)))
        await self.syncer.sync()


@pytest.fixture(params=[IPTABLES, IPVS] if IN_GUEST else [IPTABLES])
async def node(network: Network, request: pytest.FixtureRequest) -> AsyncIterator[Node]:
    made = Node(network, request.param)
    yield made
    clean_up_all_modes(network, 6)


async def ask(network: Network, place: str, address: str, port: int) -> str:
    """Connect and return the source address that the server sees."""
    with network.inside(place):
        caller = socket.socket(socket.AF_INET6)
    caller.setblocking(False)
    with caller:
        async with asyncio.timeout(stretched(3)):
            await asyncio.get_running_loop().sock_connect(caller, (address, port))
            return (await asyncio.get_running_loop().sock_recv(caller, 100)).decode()


def listener(network: Network, place: str, kind: socket.SocketKind = socket.SOCK_STREAM) -> socket.socket:
    with network.inside(place):
        made = socket.socket(socket.AF_INET6, kind)
    made.bind((POD_IPV6S[place], 8080))
    return made


async def test_ipv6_service_is_reachable_by_cluster_ip_and_node_port(node: Node) -> None:
    async def answer(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(writer.get_extra_info("peername")[0].encode())
        writer.close()

    await node.serve(A, type="NodePort", sessionAffinity="ClientIP")
    server = await asyncio.start_server(answer, sock=listener(node.network, "pod-a"))
    async with server:
        assert await ask(node.network, "pod-b", CLUSTER_IP, 80) == B
        assert await ask(node.network, "pod-a", CLUSTER_IP, 80) == A[:-1] + "1"  # itself, by way of the node
        for caller, address, port in (
            ("node", CLUSTER_IP, 80),
            ("client", CLUSTER_IP, 80),
            ("client", NODE_IPV6, 30080),
        ):
            assert await ask(node.network, caller, address, port) == A[:-1] + "1"
    await node.serve(type="NodePort")
    for address, port in ((CLUSTER_IP, 80), (NODE_IPV6, 30080)):
        with pytest.raises(ConnectionRefusedError):
            await ask(node.network, "client", address, port)


async def test_udp_flow_switches_endpoint_when_its_endpoint_is_removed(node: Node) -> None:
    loop = asyncio.get_running_loop()

    class Answering(asyncio.DatagramProtocol):
        def __init__(self, name: str) -> None:
            self.name = name

        def connection_made(self, transport: asyncio.DatagramTransport) -> None:  # type: ignore[override]
            self.transport = transport

        def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
            self.transport.sendto(self.name.encode(), addr)

    servers = [
        (
            await loop.create_datagram_endpoint(
                lambda p=place: Answering(p), sock=listener(node.network, place, socket.SOCK_DGRAM)
            )
        )[0]
        for place in POD_IPV6S
    ]
    with node.network.inside("client"):
        flow = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    flow.setblocking(False)
    with flow:
        await node.serve(A, protocol="UDP")
        flow.connect((CLUSTER_IP, 80))
        assert await ask_udp(flow) == "pod-a"
        await node.serve(B, protocol="UDP")
        assert await ask_udp(flow) == "pod-b"
    for server in servers:
        server.close()
