"""The server as its clients see it: over real sockets on the loopback interface, with a resolver behind it that we control."""

import asyncio
import socket
import time
from collections.abc import AsyncIterator
from pathlib import Path

import dnslib
import pytest
from hypothesis import given
from hypothesis import strategies as st

from minik8s.proxy.dns import forwarder, message, server
from minik8s.proxy.dns.forwarder import Forwarder
from minik8s.proxy.dns.server import DnsServer
from tests.ports import free_port
from tests.proxy.dns.cluster import endpoint, endpoint_slice, headless, port, zone, zone_of
from tests.proxy.dns.resolver import Resolver, addresses
from tests.waiting import stretched

OURS, OTHER, DEAD = "127.77.0.10", "127.77.0.1", "127.77.0.2"


class Served:
    def __init__(self, server: DnsServer, outside: Resolver, number: int) -> None:
        self.server, self.outside, self.port = server, outside, number

    async def exchange(self, data: bytes, seconds: float = 5.0) -> bytes:
        """Send a query over UDP and return the response."""
        loop = asyncio.get_running_loop()
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as client:
            client.connect((OURS, self.port))
            await loop.sock_sendall(client, data)
            async with asyncio.timeout(seconds):
                return await loop.sock_recv(client, 65535)

    async def ask(self, name: str, kind: str = "A", **options: int) -> dnslib.DNSRecord:
        query = dnslib.DNSRecord.question(name, kind)
        if options:
            query.add_ar(dnslib.EDNS0(**options))
        answer = dnslib.DNSRecord.parse(await self.exchange(bytes(query.pack())))
        assert (answer.header.id, str(answer.q.qname)) == (query.header.id, str(query.q.qname))
        return answer

    async def ask_by_stream(self, *names: str) -> list[dnslib.DNSRecord]:
        """Send queries over one TCP connection and return the responses."""
        reader, writer = await asyncio.open_connection(OURS, self.port)
        answers = []
        for name in names:
            data = bytes(dnslib.DNSRecord.question(name).pack())
            writer.write(len(data).to_bytes(2) + data)
            async with asyncio.timeout(stretched(5)):
                length = int.from_bytes(await reader.readexactly(2))
                answers.append(dnslib.DNSRecord.parse(await reader.readexactly(length)))
        writer.close()
        return answers


def values(answer: dnslib.DNSRecord) -> list[str]:
    return [str(record.rdata) for record in answer.rr]


@pytest.fixture
async def served(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Served]:
    number = free_port()
    monkeypatch.setattr(server, "_PORT", number)
    monkeypatch.setattr(forwarder, "_PORT", number)
    resolv_conf = tmp_path / "resolv.conf"
    # Ours is among them, as on a node whose pods' settings were copied: it must not ask itself.
    resolv_conf.write_text(f"search example.com\nnameserver {OURS}\nnameserver {DEAD}\nnameserver {OTHER}\n")
    outside = Resolver(addresses("192.0.2.1"))
    await outside.start(OTHER, number)
    made = DnsServer(OURS, "127.0.0.0/8", zone(), Forwarder(resolv_conf, OURS))
    made.ready = True
    await made.start()
    yield Served(made, outside, number)
    await made.stop()
    outside.stop()


async def test_response_preserves_the_case_of_the_query_name(served: Served) -> None:
    for _ in range(2):
        answer = await served.ask("hElLo.default.svc.cluster.local")
        assert values(answer) == ["10.96.1.1"]
        assert str(answer.rr[0].rname) == "hElLo.default.svc.cluster.local."
        assert (answer.header.aa, answer.header.ra, answer.rr[0].ttl) == (1, 1, 30)
    assert not served.outside.asked


async def test_negative_response_includes_the_soa_for_caching(served: Served) -> None:
    for name, kind, code in (("none", "A", "NXDOMAIN"), ("hello", "AAAA", "NOERROR")):
        answer = await served.ask(f"{name}.default.svc.cluster.local", kind)
        assert (dnslib.RCODE[answer.header.rcode], values(answer)) == (code, [])
        assert (answer.auth[0].rtype, answer.auth[0].rdata.times[4]) == (dnslib.QTYPE.SOA, 30)


async def test_service_change_is_visible_in_dns_immediately(served: Served) -> None:
    name = "late.default.svc.cluster.local"
    assert (await served.ask(name)).header.rcode == message.NXDOMAIN
    ports = [port("http", 80)]
    slices = [endpoint_slice("late", [endpoint("10.244.0.7")], ports)]
    served.server._zone = zone_of([headless("late", ports=ports)], slices)
    served.server.changed()
    assert values(await served.ask(name)) == ["10.244.0.7"]


async def test_external_names_are_forwarded_once_and_cached(served: Served) -> None:
    answers = await asyncio.gather(*(served.ask("example.com") for _ in range(5)))
    answers += await asyncio.gather(*(served.ask("example.com") for _ in range(5)))
    assert {tuple(values(answer)) for answer in answers} == {("192.0.2.1",)}
    assert served.outside.asked == ["example.com."]


def test_cached_response_ttl_decreases(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    now = [1000.0]
    monkeypatch.setattr(time, "monotonic", lambda: now[0])
    asks = Forwarder(tmp_path, OURS)
    query = dnslib.DNSRecord.question("example.com")
    (answer,) = addresses("192.0.2.1", "192.0.2.2", ttl=20)(query)
    key = (bytes(query.pack())[2:], False)
    asks._store(key, answer)
    now[0] += 12
    remembered = asks._cached(key)
    assert remembered is not None
    assert [record.ttl for record in dnslib.DNSRecord.parse(remembered).rr] == [8, 8]
    now[0] += 8
    assert asks._cached(key) is None


async def test_every_alias_of_a_headless_service_is_resolved_beside_its_addresses(served: Served) -> None:
    assert values(await served.ask("mixed.default.svc.cluster.local")) == ["db.example.com.", "10.244.3.1", "192.0.2.1"]
    await served.ask("aliases.default.svc.cluster.local")
    assert served.outside.asked == ["db.example.com.", "a.example.com.", "b.example.com."]


async def test_external_name_cname_is_resolved_upstream(served: Served) -> None:
    answer = await served.ask("outside.default.svc.cluster.local")
    assert values(answer) == ["www.example.com.", "192.0.2.1"]
    assert served.outside.asked == ["www.example.com."]


async def test_spoofed_upstream_responses_are_ignored(served: Served) -> None:
    def reply(query: dnslib.DNSRecord) -> list[bytes]:
        (true,) = addresses("192.0.2.1")(query)
        (forged,) = addresses("203.0.113.66")(query)
        (other,) = addresses("203.0.113.66")(dnslib.DNSRecord.question("example.org"))
        wrong_number = bytes([forged[0] ^ 1]) + forged[1:]
        return [b"", forged[:5], wrong_number, forged[:2] + other[2:], bytes(query.pack()), true]

    served.outside.reply = reply
    assert values(await served.ask("example.com")) == ["192.0.2.1"]


async def test_upstream_timeout_returns_an_error_to_the_client(served: Served) -> None:
    served.outside.stop()
    answer = await served.ask("example.com")
    assert (dnslib.RCODE[answer.header.rcode], values(answer)) == ("SERVFAIL", [])


async def test_large_responses_are_truncated_over_udp_and_complete_over_tcp(served: Served) -> None:
    ports = [port("http", 80)]
    many = [endpoint(f"10.244.{i // 250}.{i % 250 + 1}") for i in range(1000)]
    served.server._zone = zone_of([headless("many", ports=ports)], [endpoint_slice("many", many, ports)])
    name = "many.default.svc.cluster.local"
    plain, larger = await served.ask(name), await served.ask(name, udp_len=4096)
    (whole,) = await served.ask_by_stream(name)
    assert (plain.header.tc, larger.header.tc, whole.header.tc) == (1, 1, 0)
    assert 20 < len(plain.rr) < len(larger.rr) < len(whole.rr) == 1000
    assert len(plain.pack()) <= 512
    assert 4000 < len(larger.pack()) <= 4096  # the size that the client offers
    assert values(plain) != values(await served.ask(name))  # the load is spread


async def test_tcp_connection_serves_several_cluster_and_external_queries(served: Served) -> None:
    served.outside.reply = addresses(*(f"192.0.2.{i}" for i in range(100)))
    ours, others = await served.ask_by_stream("hello.shop.svc.cluster.local", "example.com")
    assert (values(ours), len(others.rr)) == (["10.96.1.2"], 100)


async def test_clients_outside_the_pod_cidr_get_no_response(served: Served) -> None:
    served.server._clients = served.server._clients.__class__("10.244.0.0/16")
    data = bytes(dnslib.DNSRecord.question("hello.default.svc.cluster.local").pack())
    loop = asyncio.get_running_loop()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as stranger:
        stranger.bind((DEAD, 0))
        stranger.connect((OURS, served.port))
        await loop.sock_sendall(stranger, data)
        # The node itself comes from the very address. Its answer shows that the stranger's datagram was seen before.
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as node:
            node.bind((OURS, 0))
            node.connect((OURS, served.port))
            await loop.sock_sendall(node, data)
            async with asyncio.timeout(stretched(5)):
                assert await loop.sock_recv(node, 512)
        with pytest.raises(BlockingIOError):
            stranger.recv(512)
    reader, writer = await asyncio.open_connection(OURS, served.port, local_addr=(DEAD, 0))
    with pytest.raises((ConnectionError, asyncio.IncompleteReadError)):
        await reader.readexactly(1)
    writer.close()


async def test_one_client_cannot_exhaust_the_forwarding_limit(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    served.outside.reply = lambda query: []
    served.server._waiting = server.Limit(10, 2)
    waiting = [asyncio.create_task(served.ask(f"{i}.example.com")) for i in range(3)]
    done, pending = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED, timeout=stretched(5))
    assert [dnslib.RCODE[task.result().header.rcode] for task in done] == ["REFUSED"]
    assert values(await served.ask("hello.default.svc.cluster.local")) == ["10.96.1.1"]
    for task in pending:
        task.cancel()


async def test_a_pods_hundred_lookups_wait_side_by_side(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    queries = []
    all_pending = asyncio.Event()

    async def answer_when_all_are_pending(server: str, query: bytes, network: None) -> bytes:
        queries.append(query)
        if len(queries) == 300:  # A and AAAA by UDP, and a connection for each lookup with `use-vc`
            all_pending.set()
        await all_pending.wait()
        return addresses("192.0.2.1")(dnslib.DNSRecord.parse(query))[0]

    monkeypatch.setattr(forwarder, "_TIMEOUT_SECONDS", 600)
    monkeypatch.setattr(forwarder, "exchange", answer_when_all_are_pending)
    monkeypatch.setattr(forwarder, "_exchange_tcp", answer_when_all_are_pending)
    datagrams = [bytes(dnslib.DNSRecord.question(f"{i}.example.com").pack()) for i in range(200)]
    by_udp, by_tcp = await asyncio.gather(
        asyncio.gather(*(served.exchange(data, stretched(30)) for data in datagrams)),
        asyncio.gather(*(served.ask_by_stream(f"{i}.example.org") for i in range(100))),
    )
    answers = [*map(dnslib.DNSRecord.parse, by_udp), *(answer for (answer,) in by_tcp)]
    assert [values(answer) for answer in answers] == [["192.0.2.1"]] * 300


@pytest.mark.parametrize(("losses", "code"), [(1, "NOERROR"), (2, "SERVFAIL")])
async def test_one_lost_datagram_is_sent_again(
    served: Served, monkeypatch: pytest.MonkeyPatch, losses: int, code: str
) -> None:
    asked = []

    async def lossy(server: str, query: bytes, network: None) -> bytes:
        if server == DEAD:
            raise ConnectionRefusedError
        asked.append(server)
        if len(asked) <= losses:
            raise TimeoutError
        return addresses("192.0.2.1")(dnslib.DNSRecord.parse(query))[0]

    monkeypatch.setattr(forwarder, "exchange", lossy)
    assert dnslib.RCODE[(await served.ask("example.com")).header.rcode] == code
    assert asked == [OTHER, OTHER]


async def test_no_nxdomain_before_informers_have_synced(served: Served) -> None:
    served.server.ready = False
    assert (await served.ask("none.default.svc.cluster.local")).header.rcode == message.SERVFAIL
    assert values(await served.ask("hello.default.svc.cluster.local")) == ["10.96.1.1"]


HEADER = b"\x12\x34\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00"
NAME = b"\x05hello\x07default\x03svc\x07cluster\x05local\x00"


@pytest.mark.parametrize(
    ("data", "code"),
    [
        (HEADER, "FORMERR"),
        (HEADER + b"\xc0\x0c\x00\x01\x00\x01", "FORMERR"),  # a name that points to itself
        (HEADER + b"\x3fshort", "FORMERR"),
        (HEADER + b"\x0bhello.world\x00\x00\x01\x00\x01", "FORMERR"),
        (HEADER[:5] + b"\x02" + HEADER[6:] + 2 * (NAME + b"\x00\x01\x00\x01"), "FORMERR"),
        (HEADER + NAME + b"\x00\x01\x00\x01" + bytes(1300), "FORMERR"),
        (HEADER + NAME + b"\x00\x01\x00\x03", "REFUSED"),  # class CHAOS
        (HEADER + NAME + b"\x00\xfc\x00\x01", "REFUSED"),  # AXFR
        (HEADER[:2] + b"\x28" + HEADER[3:] + NAME + b"\x00\x01\x00\x01", "NOTIMP"),  # an update
    ],
)
async def test_malformed_queries_get_an_error_code(served: Served, data: bytes, code: str) -> None:
    answer = await served.exchange(data)
    assert (answer[:2], dnslib.RCODE[answer[3] & 0xF], len(answer) <= len(data)) == (data[:2], code, True)


@given(st.binary(max_size=300), st.booleans())
def test_arbitrary_bytes_do_not_crash_the_dns_server(data: bytes, headed: bool) -> None:
    data = HEADER + data if headed else data
    if not message.is_query(data):
        return
    try:
        query = message.Query(data)
    except message.DNSError as refusal:
        answer = message.error(data, refusal.code)
    else:
        found = zone().find(query.name, query.kind)
        answer = message.render(query, found, zone().authority(), query.limit) if found else data
    assert answer[:2] == data[:2]
    assert len(answer) <= max(len(data), 1232)
