"""Forwards queries for names outside the cluster to the node's resolvers, and caches the responses.

A query is sent unchanged except for a random ID and source port, and the response is returned unchanged. Unknown
record types and options therefore survive, and the response respects the client's size limit.
"""

import asyncio
import os
import socket
import struct
from collections import OrderedDict, deque
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.net import resolvconf
from minik8s.proxy.dns import message
from minik8s.util.world import current_world

if TYPE_CHECKING:
    from minik8s.proxy.published.network import Network

_PORT = 53
_TIMEOUT_SECONDS = 2.0
_RELOAD_SECONDS = 5.0
_MAX_CACHED = 1024
_MAX_CACHED_BYTES = 1232
#: As kubeadm configures CoreDNS.
_MAX_AGE = 30
_BEHIND_STUB = resolvconf.BEHIND_STUB

#: A query without its two-byte ID, and whether it came over TCP.
type Key = tuple[bytes, bool]


class Forwarder:
    """Forwards DNS queries to the resolvers in ``resolv_conf`` and caches the responses.

    ``own`` is the cluster DNS server's address, which is never queried. ``machine`` opens sockets in the host's
    network namespace, for loopback and IPv6 resolvers, which the node cannot reach from its own.
    """

    def __init__(self, resolv_conf: Path, own: str, machine: Network | None = None) -> None:
        self._resolv_conf = resolv_conf
        self._own = own
        self._machine = machine
        self._servers: list[str] = []
        self._reload_at = 0.0
        self._cache: OrderedDict[Key, tuple[bytes, float, int]] = OrderedDict()
        self._in_flight: dict[Key, asyncio.Task[bytes]] = {}

    async def ask(self, query: bytes, *, stream: bool) -> bytes:
        """Return the response to an encoded query, from the cache or from a resolver; over TCP if ``stream`` is set.

        Identical concurrent queries share one lookup. Raises :class:`message.DNSError` if no resolver responds.
        """
        key = (query[2:], stream)
        answer = self._cached(key)
        if answer is None:
            task = self._in_flight.get(key)
            if task is None:
                task = asyncio.create_task(self._query_upstreams(key))
                self._in_flight[key] = task
                task.add_done_callback(lambda done: self._on_query_done(key, done))
            await asyncio.wait((task,))  # from Python 3.14 on, shield() logs a failure once its caller has left
            answer = task.result()
        return query[:2] + answer[2:]

    def _on_query_done(self, key: Key, task: asyncio.Task[bytes]) -> None:
        del self._in_flight[key]
        if not task.cancelled():
            task.exception()  # marks it retrieved, in case every caller has gone

    # --- cache

    def _cached(self, key: Key) -> bytes | None:
        """Return a cached response with its TTLs reduced by its age, or None if there is none or it has expired."""
        answer, stored_at, lifetime = self._cache.get(key, (b"", 0.0, 0))
        age = int(current_world().monotonic() - stored_at)
        if age >= lifetime:
            return None
        aged = bytearray(answer)
        for offset in message.ttl_places(answer):
            (ttl,) = struct.unpack_from("!I", answer, offset)
            struct.pack_into("!I", aged, offset, ttl - age)
        return bytes(aged)

    def _store(self, key: Key, answer: bytes) -> None:
        """Cache a positive or NXDOMAIN response; failures and truncated responses are not cached."""
        is_complete = message.code_of(answer) in (message.NOERROR, message.NXDOMAIN) and not message.is_truncated(
            answer
        )
        if len(answer) > _MAX_CACHED_BYTES or not is_complete:
            return
        try:
            ttls = [struct.unpack_from("!I", answer, offset)[0] for offset in message.ttl_places(answer)]
        except IndexError, struct.error:
            return
        lifetime = min([_MAX_AGE, *ttls]) if ttls else 0
        if lifetime:
            self._cache[key] = (answer, current_world().monotonic(), lifetime)
            self._cache.move_to_end(key)
            if len(self._cache) > _MAX_CACHED:
                self._cache.popitem(last=False)

    # --- upstream resolvers

    async def _query_upstreams(self, key: Key) -> bytes:
        """Try the resolvers in turn, and cache the first response. After the first timeout, which may be one lost
        datagram, that resolver gets a second turn.
        """
        without_id, stream = key
        self._read_servers()
        turns = deque(self._servers)
        may_repeat = not stream
        while turns:
            server = turns.popleft()
            query = os.urandom(2) + without_id
            network = self._machine if resolvconf.is_loopback(server) or ":" in server else None
            try:
                async with asyncio.timeout(_TIMEOUT_SECONDS):
                    answer = await (_exchange_tcp if stream else exchange)(server, query, network)
            except (OSError, TimeoutError, asyncio.IncompleteReadError) as error:
                if may_repeat and isinstance(error, TimeoutError):
                    may_repeat = False
                    turns.append(server)
                # Try it last from now on, so that one dead server does not delay every query.
                self._servers.sort(key=lambda other: other == server)
                continue
            self._store(key, answer)
            return answer
        raise message.DNSError(message.SERVFAIL)

    def _read_servers(self) -> None:
        """Reload resolv.conf now and then, since the host may change networks. An unchanged list keeps its order."""
        if current_world().monotonic() < self._reload_at:
            return
        self._reload_at = current_world().monotonic() + _RELOAD_SECONDS
        try:
            listed = name_servers(self._resolv_conf, stub=self._machine is not None)
        except OSError:
            return
        servers = [server for server in listed if server != self._own]
        if set(servers) != set(self._servers):
            self._servers = servers


def name_servers(path: Path, *, stub: bool = False) -> list[str]:
    """Return the name servers listed in the resolv.conf at ``path``.

    ``stub`` says whether systemd-resolved's stub resolver (127.0.0.53) is reachable. If it is not, and it is the
    only server listed, return systemd-resolved's own upstream servers instead.
    """
    servers = resolvconf.parse(path.read_text(errors="replace"))
    if servers == [resolvconf.STUB] and not stub and _BEHIND_STUB.exists():
        return name_servers(_BEHIND_STUB, stub=True)
    return servers


async def _datagram_socket(server: str, network: Network | None) -> socket.socket:
    """Return a UDP socket connected to ``server``, so that the kernel drops datagrams from other sources."""
    if network is not None:
        return await network.connected(socket.SOCK_DGRAM, server, _PORT)
    sock = socket.socket(socket.AF_INET6 if ":" in server else socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    try:
        sock.connect((server, _PORT))
    except OSError:
        sock.close()
        raise
    return sock


async def exchange(server: str, query: bytes, network: Network | None = None) -> bytes:
    """Send a query by UDP and wait for its answer. Raises OSError."""
    loop = asyncio.get_running_loop()
    with await _datagram_socket(server, network) as udp:
        await loop.sock_sendall(udp, query)
        while True:
            answer = await loop.sock_recv(udp, message.MAX_STREAM)
            if message.matches_query(answer, query):
                return answer


async def _exchange_tcp(server: str, query: bytes, network: Network | None = None) -> bytes:
    reader, writer = await (network.open_connection if network else asyncio.open_connection)(server, _PORT)
    try:
        writer.write(len(query).to_bytes(2) + query)
        answer = await reader.readexactly(int.from_bytes(await reader.readexactly(2)))
    finally:
        writer.close()
    if not message.matches_query(answer, query):
        raise OSError(f"{server} answered something else")
    return answer
