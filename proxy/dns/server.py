"""Serves DNS over UDP and TCP to this node's pods, with per-client and total limits."""

import asyncio
import ipaddress
import socket
from collections import Counter
from typing import Any, override

from minik8s.proxy.dns import message
from minik8s.proxy.dns.forwarder import Forwarder
from minik8s.proxy.dns.message import DNSError, Query
from minik8s.proxy.dns.zone import LookupResult, Record, Zone
from minik8s.util.host import system
from minik8s.util.world import current_world

_PORT = 53
_MAX_CACHED_RESPONSES = 1024
_MAX_CACHED_RECORDS = 4096
#: Limits on pending forwarded queries: in total, and per client, which gets what kubeadm's CoreDNS allows in all.
_MAX_WAITING = 2000
_MAX_WAITING_PER_CLIENT = 1000
_MAX_CONNECTIONS = 512
_MAX_CONNECTIONS_PER_CLIENT = 256
#: For a burst of queries. The kernel grants at most twice ``net.core.rmem_max``.
_RECEIVE_BUFFER_BYTES = 1 << 20
_IDLE_SECONDS = 10.0

type Client = tuple[str, int]


class Limit:
    """A concurrency limit, in total and per client."""

    def __init__(self, most: int, most_of_one: int) -> None:
        self._max_total = most
        self._max_per_client = most_of_one
        self._clients: Counter[str] = Counter()

    def enter(self, client: str) -> bool:
        """Take a slot for a client. Return False if there is none."""
        if self._clients.total() >= self._max_total or self._clients[client] >= self._max_per_client:
            return False
        self._clients[client] += 1
        return True

    def leave(self, client: str) -> None:
        self._clients[client] -= 1
        if not self._clients[client]:
            del self._clients[client]


class DnsServer(asyncio.DatagramProtocol):
    """The cluster DNS server on ``address``. It answers only queries from that address and from the CIDR ``clients``,
    the pod network.

    Call ``changed`` whenever one of the zone's objects changes, to clear the caches. Set ``ready`` once the
    informers have synced; until then a cluster name without records gets SERVFAIL instead of NXDOMAIN.
    """

    def __init__(self, address: str, clients: str, zone: Zone, forwarder: Forwarder) -> None:
        self._address = address
        self._zone = zone
        self._forwarder = forwarder
        self._clients = ipaddress.IPv4Network(clients)
        self._transport: asyncio.DatagramTransport | None = None
        self._server: asyncio.Server | None = None
        self._responses: dict[bytes, bytes] = {}  # by query; both without their two-byte ID
        self._lookups: dict[tuple[str, str], LookupResult] = {}
        self._cached_records = 0
        self._tasks: set[asyncio.Task[None]] = set()
        self._waiting = Limit(_MAX_WAITING, _MAX_WAITING_PER_CLIENT)
        self._connections = Limit(_MAX_CONNECTIONS, _MAX_CONNECTIONS_PER_CLIENT)
        self.ready = False

    async def start(self) -> None:
        """Listen on UDP and TCP port 53; raise OSError if the address cannot be bound."""
        loop = asyncio.get_running_loop()
        system.raise_open_file_limit()  # each pending query has a socket, for its random source port
        transport, _ = await loop.create_datagram_endpoint(lambda: self, local_addr=(self._address, _PORT))
        transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER_BYTES)
        self._server = await asyncio.start_server(self._accept, self._address, _PORT, backlog=_MAX_CONNECTIONS)

    async def stop(self) -> None:
        if self._transport is not None:
            self._transport.close()
        if self._server is not None:
            self._server.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def changed(self) -> None:
        self._responses.clear()
        self._lookups.clear()
        self._cached_records = 0

    def _serves(self, client: str) -> bool:
        return client == self._address or ipaddress.IPv4Address(client) in self._clients

    def _spawn(self, work: Any) -> None:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    # --- UDP

    @override
    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    @override
    def datagram_received(self, data: bytes, addr: Client) -> None:
        assert self._transport is not None
        if not message.is_query(data) or not self._serves(addr[0]):
            return
        cached = self._responses.get(data[2:])
        if cached is not None:
            self._transport.sendto(data[:2] + cached, addr)
            return
        answer: bytes | None
        try:
            query = Query(data)
            answer = self._answer_from_zone(query, query.limit)
        except DNSError as failure:
            answer = message.error(data, failure.code)

        if answer is not None:
            self._transport.sendto(answer, addr)
        elif self._waiting.enter(addr[0]):
            self._spawn(self._answer_later(query, addr))
        else:
            self._transport.sendto(message.error(data, message.REFUSED), addr)

    async def _answer_later(self, query: Query, client: Client) -> None:
        try:
            answer = await self._forward(query, query.limit, stream=False)
        finally:
            self._waiting.leave(client[0])
        if self._transport is not None:
            self._transport.sendto(answer, client)

    # --- TCP

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        client = writer.get_extra_info("peername")[0]
        if self._serves(client) and self._connections.enter(client):
            self._spawn(self._serve_tcp_connection(client, reader, writer))
        else:
            writer.transport.abort()

    async def _serve_tcp_connection(
        self, client: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Answer the queries of one TCP connection in order, until it closes or idles."""
        try:
            while True:
                async with asyncio.timeout(_IDLE_SECONDS):
                    data = await reader.readexactly(int.from_bytes(await reader.readexactly(2)))
                    if not message.is_query(data):
                        return
                    answer = await self._answer_stream(data)
                    writer.write(len(answer).to_bytes(2) + answer)
                    await writer.drain()
        except TimeoutError:
            writer.transport.abort()  # it may have stopped reading, too
        except OSError, asyncio.IncompleteReadError:
            pass
        finally:
            self._connections.leave(client)
            writer.close()

    async def _answer_stream(self, data: bytes) -> bytes:
        try:
            query = Query(data)
            answer = self._answer_from_zone(query, message.MAX_STREAM)
        except DNSError as failure:
            return message.error(data, failure.code)
        return answer if answer is not None else await self._forward(query, message.MAX_STREAM, stream=True)

    # --- answers

    def _find(self, query: Query) -> LookupResult | None:
        """Look a query up in the zone. The result is cached, because a Service may have thousands of endpoints."""
        key = (query.name, query.kind)
        if key in self._lookups:
            return self._lookups[key]
        lookup = self._zone.find(*key)
        if lookup is not None:
            size = 1 + len(lookup.records) + len(lookup.additional)
            if self._cached_records + size > _MAX_CACHED_RECORDS:
                self._lookups.clear()
                self._cached_records = 0
            self._cached_records += size
            self._lookups[key] = lookup
        return lookup

    def _answer_from_zone(self, query: Query, limit: int) -> bytes | None:
        """Return the response from the cluster's zone, or None if the query must be forwarded."""
        lookup = self._find(query)
        if lookup is None or lookup.elsewhere:
            return None
        if not self.ready and not lookup.records:
            raise DNSError(message.SERVFAIL)
        records = _shuffled(lookup.records, message.most_records(limit) + 1)
        shuffled = LookupResult(records, lookup.additional, lookup.exists)
        answer = message.render(query, shuffled, self._zone.authority(), limit)
        # Cache the encoded response, unless its records are shuffled to spread load.
        if len(lookup.records) <= 1 and limit == query.limit:
            if len(self._responses) >= _MAX_CACHED_RESPONSES:
                self._responses.clear()
            self._responses[query.data[2:]] = answer[2:]
        return answer

    async def _forward(self, query: Query, limit: int, *, stream: bool) -> bytes:
        """Resolve a query upstream: either the query itself, or the external targets of the zone's CNAMEs."""
        lookup = self._find(query)
        if lookup is None:
            try:
                return await self._forwarder.ask(query.data, stream=stream)
            except DNSError as failure:
                return message.error(query.data, failure.code)
        records = []
        for target in lookup.elsewhere:
            try:
                records += await self._resolve(target, query.question.qtype)
            except DNSError as failure:
                if not records and all(record.kind == "CNAME" for record in lookup.records):
                    return message.error(query.data, failure.code)
                break  # the addresses so far will do, and the resolver may be slow to fail
        ordered = LookupResult(_shuffled(lookup.records, message.most_records(limit) + 1))
        return message.render(query, ordered, self._zone.authority(), limit, more=records)

    async def _resolve(self, name: str, qtype: int) -> list[Any]:
        """Return the records of an alias's target. As with CoreDNS, it is no error if that does not exist."""
        upstream_query = message.build_query(name, qtype)
        answer = await self._forwarder.ask(upstream_query, stream=False)
        if message.is_truncated(answer):
            answer = await self._forwarder.ask(upstream_query, stream=True)
        return message.parse_answers(answer)


def _shuffled(records: list[Record], most: int) -> list[Record]:
    """Return the CNAMEs in order, then at most ``most`` other records in random order, to spread load."""
    aliases = [record for record in records if record.kind == "CNAME"]
    rest = [record for record in records if record.kind != "CNAME"]
    return aliases + current_world().random.sample(rest, min(len(rest), most))
