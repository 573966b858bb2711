"""Forwards queries for names outside the cluster to the node's resolvers, and caches the responses.

A query is sent unchanged except for a random ID and source port, and the response is returned unchanged. Unknown
record types and options therefore survive, and the response respects the client's size limit.
"""

import asyncio
import os
import socket
import struct
from collections import OrderedDict
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.componentbase.net import resolvconf
from minik8s.componentbase.world import current_world
from minik8s.proxy.dns import message

if TYPE_CHECKING:
    from minik8s.proxy.published.network import Network

_PORT = 53
_TIMEOUT_SECONDS = 2.0
_READ_AGAIN_SECONDS = 5.0
_MAX_REMEMBERED = 1024
_MAX_REMEMBERED_BYTES = 1232
#: As kubeadm configures CoreDNS.
_MAX_AGE = 30
_BEHIND_STUB = resolvconf.BEHIND_STUB

Key = tuple[bytes, bool]


class Forwarder:
    """Forwards DNS queries to the resolvers in ``resolv_conf`` and caches the responses.

    ``own`` is the cluster DNS server's address, which is never queried. ``machine`` opens sockets in the host's
    network namespace, for loopback and IPv6 resolvers, which the node cannot reach from its own.
    """

    def __init__(self, resolv_conf: Path, own: str, machine: "Network | None" = None) -> None:
        self._resolv_conf = resolv_conf
        self._own = own
        self._machine = machine
        self._servers: list[str] = []
        self._read_again = 0.0
        self._answers: OrderedDict[Key, tuple[bytes, float, int]] = OrderedDict()
        self._in_flight: dict[Key, asyncio.Task[bytes]] = {}

    async def ask(self, query: bytes, *, stream: bool) -> bytes:
        """Return the response to an encoded query, from the cache or from an upstream resolver, asked over TCP if
        ``stream`` is set and else over UDP.

        Identical concurrent queries share one lookup. Raises :class:`message.DNSError` if no resolver responds.
        """
        key = (query[2:], stream)
        answer = self._remembered(key)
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

    def _remembered(self, key: Key) -> bytes | None:
        answer, since, life = self._answers.get(key, (b"", 0.0, 0))
        age = int(current_world().monotonic() - since)
        if age >= life:
            return None
        older = bytearray(answer)
        for place in message.ttl_places(answer):
            (ttl,) = struct.unpack_from("!I", answer, place)
            struct.pack_into("!I", older, place, ttl - age)
        return bytes(older)

    def _remember(self, key: Key, answer: bytes) -> None:
        """Cache a positive or NXDOMAIN response; failures and truncated responses are not cached."""
        says_it = message.code_of(answer) in (message.NOERROR, message.NXDOMAIN) and not message.is_truncated(answer)
        if len(answer) > _MAX_REMEMBERED_BYTES or not says_it:
            return
        try:
            lives = [struct.unpack_from("!I", answer, place)[0] for place in message.ttl_places(answer)]
        except (IndexError, struct.error):
            return
        life = min([_MAX_AGE, *lives]) if lives else 0
        if life:
            self._answers[key] = (answer, current_world().monotonic(), life)
            self._answers.move_to_end(key)
            if len(self._answers) > _MAX_REMEMBERED:
                self._answers.popitem(last=False)

    # --- upstream resolvers

    async def _query_upstreams(self, key: Key) -> bytes:
        rest, stream = key
        self._read_servers()
        for server in list(self._servers):
            query = os.urandom(2) + rest
            network = self._machine if resolvconf.is_loopback(server) or ":" in server else None
            try:
                async with asyncio.timeout(_TIMEOUT_SECONDS):
                    answer = await (_by_stream if stream else exchange)(server, query, network)
            except (OSError, TimeoutError, asyncio.IncompleteReadError):
                # Try it last from now on, so that one dead server does not delay every query.
                self._servers.sort(key=lambda other: other == server)
                continue
            self._remember(key, answer)
            return answer
        raise message.DNSError(message.SERVFAIL)

    def _read_servers(self) -> None:
        """Reload resolv.conf periodically, since the host may change networks. An unchanged list keeps its learned
        order.
        """
        if current_world().monotonic() < self._read_again:
            return
        self._read_again = current_world().monotonic() + _READ_AGAIN_SECONDS
        try:
            found = name_servers(self._resolv_conf, stub=self._machine is not None)
        except OSError:
            return
        servers = [server for server in found if server != self._own]
        if set(servers) != set(self._servers):
            self._servers = servers


def name_servers(path: Path, *, stub: bool = False) -> list[str]:
    """Return the name servers listed in the resolv.conf at ``path``.

    ``stub`` says whether systemd-resolved's stub resolver (127.0.0.53) is reachable. If it is not, and it is the
    only server listed, return systemd-resolved's own upstream servers instead.
    """
    found = resolvconf.parse(path.read_text(errors="replace"))
    if found == [resolvconf.STUB] and not stub and _BEHIND_STUB.exists():
        return name_servers(_BEHIND_STUB, stub=True)
    return found


async def _datagram_socket(server: str, network: "Network | None") -> socket.socket:
    """Return a UDP socket connected to ``server``, so that the kernel drops datagrams from other sources."""
    if network is not None:
        return await network.connected(socket.SOCK_DGRAM, server, _PORT)
    made = socket.socket(socket.AF_INET6 if ":" in server else socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    try:
        made.connect((server, _PORT))
    except OSError:
        made.close()
        raise
    return made


async def exchange(server: str, query: bytes, network: "Network | None" = None) -> bytes:
    """Send a query by UDP and wait for its answer. Raises OSError."""
    loop = asyncio.get_running_loop()
    with await _datagram_socket(server, network) as asking:
        await loop.sock_sendall(asking, query)
        while True:
            answer = await loop.sock_recv(asking, message.MAX_STREAM)
            if message.matches_query(answer, query):
                return answer


async def _by_stream(server: str, query: bytes, network: "Network | None" = None) -> bytes:
    reader, writer = await (network.open_connection if network else asyncio.open_connection)(server, _PORT)
    try:
        writer.write(len(query).to_bytes(2) + query)
        answer = await reader.readexactly(int.from_bytes(await reader.readexactly(2)))
    finally:
        writer.close()
    if not message.matches_query(answer, query):
        raise OSError(f"{server} answered something else")
    return answer
