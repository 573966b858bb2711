"""Real sockets on the loopback interface; no rights needed but for one test."""

import asyncio
import contextlib
import socket
import subprocess
from collections.abc import AsyncIterator
from unittest.mock import Mock

import pytest

from minik8s.proxy import component, options
from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.rules import Settings
from minik8s.proxy.tracker import ChangeTracker
from minik8s.proxy.userspace.balancer import Balancer
from minik8s.proxy.userspace.proxier import UserspaceProxy
from tests.ports import free_port
from tests.proxy.netns import Network, ask_udp
from tests.proxy.objects import endpoint_slice, service
from tests.waiting import eventually_async, stretched


@contextlib.asynccontextmanager
async def echo_server(name: str) -> AsyncIterator[int]:
    """Says its name, then repeats everything until the client has ended its half, then says good-bye."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(f"{name}:".encode())
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
        writer.write(b":bye")
        writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    try:
        yield server.sockets[0].getsockname()[1]
    finally:
        server.close()


async def talk(port: int, data: bytes = b"hello", host: str = "127.0.0.1", source: str = "") -> bytes:
    async with asyncio.timeout(stretched(5)):
        reader, writer = await asyncio.open_connection(host, port, local_addr=(source, 0) if source else None)
        writer.write(data)
        writer.write_eof()
        try:
            return await reader.read(-1)
        finally:
            writer.close()


class Forwarder:
    def __init__(self) -> None:
        self.tracker = ChangeTracker("node")
        self.proxy = UserspaceProxy(self.tracker, node_port_addresses=("127.0.0.1",), claim_cluster_ips=False)
        self.port = free_port()

    async def serve(self, *endpoints: int, protocol: str = "TCP", **spec: object) -> None:
        ports = [{"port": 80, "nodePort": self.port, "protocol": protocol}]
        self.tracker.service_changed(service(ports=ports, type="NodePort", **spec))
        for number in range(3):
            made = [(port, ["127.0.0.1"]) for port in endpoints[number : number + 1]]
            for port, addresses in made:
                self.tracker.slice_changed(endpoint_slice("web", {"": (port, protocol)}, addresses, name=f"s{number}"))
            if not made:
                self.tracker.slice_deleted(endpoint_slice("web", {}, [], name=f"s{number}"))
        await self.proxy.sync()

    async def stop(self) -> None:
        running = asyncio.ensure_future(self.proxy.run())
        await asyncio.sleep(0)
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


@pytest.fixture
async def forwarder() -> AsyncIterator[Forwarder]:
    made = Forwarder()
    yield made
    await made.stop()


async def test_node_with_its_own_network_does_not_relay_to_its_loopback(forwarder: Forwarder) -> None:
    forwarder.proxy = UserspaceProxy(
        forwarder.tracker, node_port_addresses=("127.0.0.1",), claim_cluster_ips=False, loopback_endpoints=False
    )
    async with echo_server("local") as local:
        await forwarder.serve(local)
        with contextlib.suppress(OSError):  # refused or reset
            assert await talk(forwarder.port) == b""


async def test_connections_are_balanced_round_robin(forwarder: Forwarder) -> None:
    async with echo_server("a") as a, echo_server("b") as b:
        await forwarder.serve(a, b)
        answers = [await talk(forwarder.port) for _ in range(4)]
    assert sorted(answers) == [b"a:hello:bye", b"a:hello:bye", b"b:hello:bye", b"b:hello:bye"]


async def test_half_closed_connection_receives_a_large_response(forwarder: Forwarder) -> None:
    data = bytes(range(256)) * 8192
    async with echo_server("a") as a:
        await forwarder.serve(a)
        assert await talk(forwarder.port, data) == b"a:" + data + b":bye"


async def test_relay_follows_endpoint_changes_and_does_not_hide_a_dead_endpoint(forwarder: Forwarder) -> None:
    dead = free_port()
    async with echo_server("a") as a, echo_server("b") as b:
        await forwarder.serve(a, dead)
        answers = await asyncio.gather(talk(forwarder.port), talk(forwarder.port), return_exceptions=True)
        assert answers.count(b"a:hello:bye") == 1
        await forwarder.serve(b)
        assert await talk(forwarder.port) == b"b:hello:bye"


async def test_without_endpoints_the_connection_is_reset(forwarder: Forwarder) -> None:
    await forwarder.serve()
    with pytest.raises(ConnectionResetError):
        await talk(forwarder.port)


async def test_deleting_a_service_closes_its_listeners(forwarder: Forwarder) -> None:
    async with echo_server("a") as a:
        await forwarder.serve(a)
        await talk(forwarder.port)
        forwarder.tracker.service_deleted(service())
        await forwarder.proxy.sync()
        with pytest.raises(ConnectionRefusedError):
            await talk(forwarder.port)


async def test_listener_moves_when_the_node_port_changes(forwarder: Forwarder) -> None:
    async with echo_server("a") as a:
        await forwarder.serve(a)
        old, forwarder.port = forwarder.port, free_port()
        await forwarder.serve(a)
        assert await talk(forwarder.port) == b"a:hello:bye"
        with pytest.raises(ConnectionRefusedError):
            await talk(old)


async def test_a_load_balancer_answers_at_its_loopback_address(forwarder: Forwarder) -> None:
    async with echo_server("a") as port:
        point = {"ip": "127.99.1.7"}
        balanced = service("web", ports=[{"port": forwarder.port}], type="LoadBalancer")
        forwarder.tracker.service_changed({**balanced, "status": {"loadBalancer": {"ingress": [point]}}})
        forwarder.tracker.slice_changed(endpoint_slice("web", {"": port}, ["127.0.0.1"]))
        await forwarder.proxy.sync()
        assert await talk(forwarder.port, host=point["ip"]) == b"a:hello:bye"


BALANCER, EXTERNAL = "127.99.1.7", "127.99.1.8"


async def serve_pair(forwarder: Forwarder, ports: tuple[int, int], **spec: object) -> None:
    """Serve a load balancer with an external IP. Its first endpoint is on this node in zone a, and the second not."""
    balanced = service(ports=[{"port": forwarder.port}], type="LoadBalancer", externalIPs=[EXTERNAL], **spec)
    forwarder.tracker.service_changed({**balanced, "status": {"loadBalancer": {"ingress": [{"ip": BALANCER}]}}})
    for port, node, zone in zip(ports, ("node", "other"), "ab", strict=True):
        entry = {"addresses": ["127.0.0.1"], "nodeName": node, "hints": {"forZones": [{"name": zone}]}}
        forwarder.tracker.slice_changed(endpoint_slice("web", {"": port}, [entry], name=zone))
    await forwarder.proxy.sync()


async def reached(forwarder: Forwarder, *hosts: str) -> set[bytes]:
    """Return the names of the servers that answer two calls to each host."""
    answers = await asyncio.gather(*(talk(forwarder.port, host=host) for host in hosts * 2), return_exceptions=True)
    return {answer[:1] for answer in answers if isinstance(answer, bytes) and answer}


async def test_source_ranges_restrict_only_the_load_balancers_address(forwarder: Forwarder) -> None:
    async with echo_server("a") as a, echo_server("b") as b:
        await serve_pair(forwarder, (a, b), loadBalancerSourceRanges=["203.0.113.0/24"])
        assert not await reached(forwarder, BALANCER)
        assert await reached(forwarder, EXTERNAL) == {b"a", b"b"}
        await serve_pair(forwarder, (a, b), loadBalancerSourceRanges=["127.0.0.0/8"])
        assert await reached(forwarder, BALANCER) == {b"a", b"b"}


async def test_zone_hints_apply_once_the_zone_is_known(forwarder: Forwarder) -> None:
    async with echo_server("a") as a, echo_server("b") as b:
        await serve_pair(forwarder, (a, b))
        forwarder.proxy.set_settings(Settings(zone="b"))
        await forwarder.proxy.sync()
        assert await reached(forwarder, EXTERNAL) == {b"b"}


async def test_the_node_itself_is_exempt_from_the_external_traffic_policy(forwarder: Forwarder) -> None:
    async with echo_server("a") as a, echo_server("b") as b:
        await serve_pair(forwarder, (a, b), externalTrafficPolicy="Local")
        assert await reached(forwarder, EXTERNAL) == {b"a", b"b"}


async def test_the_node_keeps_its_endpoint_at_all_addresses_of_a_service(forwarder: Forwarder) -> None:
    forwarder.proxy.set_settings(Settings(node_ip="192.0.2.1"))
    async with echo_server("a") as a, echo_server("b") as b:
        await serve_pair(forwarder, (a, b), sessionAffinity="ClientIP")
        assert len({await talk(forwarder.port, host=host, source=host) for host in (BALANCER, EXTERNAL)}) == 1


async def test_port_conflict_does_not_affect_other_services(forwarder: Forwarder) -> None:
    taken = free_port()
    other = service("other", ports=[{"port": 80, "nodePort": taken}], type="NodePort")
    with socket.create_server(("127.0.0.1", taken)):
        forwarder.tracker.service_changed(other)
        async with echo_server("a") as a:
            await forwarder.serve(a)
            assert await talk(forwarder.port) == b"a:hello:bye"


class _Udp(asyncio.DatagramProtocol):
    def __init__(self, name: str) -> None:
        self.name = name

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        self.transport.sendto(self.name.encode() + data, addr)  # type: ignore[attr-defined]


@contextlib.asynccontextmanager
async def udp_server(name: str) -> AsyncIterator[int]:
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(lambda: _Udp(name), local_addr=("127.0.0.1", 0))
    try:
        yield transport.get_extra_info("sockname")[1]
    finally:
        transport.close()


async def test_udp_flows_keep_their_endpoint_until_it_is_gone(forwarder: Forwarder) -> None:
    forwarder.port = free_port()
    async with udp_server("a") as a, udp_server("b") as b:
        await forwarder.serve(a, protocol="UDP")
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as flow:
            flow.setblocking(False)
            flow.connect(("127.0.0.1", forwarder.port))
            assert await ask_udp(flow) == "awho?"
            await forwarder.serve(a, b, protocol="UDP")
            assert [await ask_udp(flow) for _ in range(3)] == ["awho?"] * 3
            await forwarder.serve(b, protocol="UDP")
            assert await ask_udp(flow) == "bwho?"


async def test_session_affinity_holds_for_first_connections_that_overlap(forwarder: Forwarder) -> None:
    async with echo_server("a") as a, echo_server("b") as b:
        await forwarder.serve(a, b, sessionAffinity="ClientIP")
        assert set(await asyncio.gather(*(talk(forwarder.port) for _ in range(4)))) in (
            {b"a:hello:bye"},
            {b"b:hello:bye"},
        )


async def test_session_affinity_holds_for_first_udp_flows_that_overlap(forwarder: Forwarder) -> None:
    async with udp_server("a") as a, udp_server("b") as b:
        await forwarder.serve(a, b, protocol="UDP", sessionAffinity="ClientIP")
        with contextlib.ExitStack() as stack:
            flows = [stack.enter_context(socket.socket(type=socket.SOCK_DGRAM)) for _ in range(4)]
            for flow in flows:
                flow.setblocking(False)
                flow.connect(("127.0.0.1", forwarder.port))
            assert set(await asyncio.gather(*map(ask_udp, flows))) in ({"awho?"}, {"bwho?"})


def endpoint(last: int) -> Endpoint:
    return Endpoint(f"10.0.0.{last}", 80, False, True, True, False)


def test_session_affinity_holds_until_its_timeout() -> None:
    now = 0.0
    balancer = Balancer(lambda: now)
    balancer.update([endpoint(1), endpoint(2)], 60)
    first = balancer.choices("client")[0]
    balancer.used("client", first)
    assert [balancer.choices("client")[0] for _ in range(4)] == [first] * 4
    now = 61.0
    assert {balancer.choices("client")[0] for _ in range(2)} == {endpoint(1), endpoint(2)}
    assert Balancer(lambda: now).choices("client") == []


@pytest.mark.root
@pytest.mark.binary("ip")
async def test_cluster_ips_are_added_to_loopback_and_released_as_root() -> None:
    def addresses() -> str:
        return subprocess.run(["ip", "-o", "address", "show", "dev", "lo"], capture_output=True, text=True).stdout

    with Network() as network:
        tracker = ChangeTracker("node")
        tracker.service_changed(service())
        tracker.slice_changed(endpoint_slice("web", {"": 8080}, ["10.244.0.2"]))
        # The whole process moves into the node: nothing else runs here meanwhile.
        async with network.tcp_server("pod-a", 8080):
            with network.inside("node"):
                proxy = UserspaceProxy(tracker, claim_cluster_ips=True)
                proxy.trigger()
                running = asyncio.ensure_future(proxy.run())
                await eventually_async(lambda: proxy.synced)
                assert "10.96.0.10/32" in addresses()
                assert (await talk(80, host="10.96.0.10")).startswith(b"pod-a ")
                running.cancel()
                await asyncio.gather(running, return_exceptions=True)
                assert "10.96.0.10" not in addresses()


async def test_an_sctp_port_gets_a_warning_event_with_the_remedy():
    forwarder = Forwarder()
    events = Mock()
    component._record_events(events, options.read([]), "node", [forwarder.proxy], {"default/web": service()})
    await forwarder.serve(9, protocol="SCTP")
    subject, kind, reason, message = events.event.call_args.args
    assert (subject["kind"], kind, reason) == ("Service", "Warning", "UnsupportedProtocol")
    assert "80/SCTP" in message
    assert "nftables" in message
