"""Makes the machine's loopback DNS servers and HTTP proxies answer on the node's loopback, too.

A node has its own network namespace but the machine's ``resolv.conf`` and environment. Without these relays,
systemd-resolved's 127.0.0.53 or ``HTTPS_PROXY=http://127.0.0.1:3128`` would lead nowhere for the kubelet and for
hostNetwork pods. Nothing else on the machine's loopback is reachable, and other pods cannot reach even these.
"""

import asyncio
import contextlib
import logging
import os
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, override
from urllib.parse import urlsplit

from minik8s.net import resolvconf
from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.published.network import Network
from minik8s.proxy.userspace.balancer import Balancer
from minik8s.proxy.userspace.relay import TcpRelay

if TYPE_CHECKING:
    from concurrent.futures import Executor

log = logging.getLogger(__name__)

_DNS_PORT = 53
#: How often ``resolv.conf`` is read: a VPN may replace it.
_RELOAD_SECONDS = 10.0
_QUERY_SECONDS = 10.0
_MAX_QUERIES = 256
_DEFAULT_PORTS = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}
_LOCALHOST = ("127.0.0.1", "::1")

#: Where to listen on the node, and the machine's addresses to try on the same port.
type Listeners = dict[tuple[str, int], tuple[str, ...]]


def loopback_proxies(environ: Mapping[str, str]) -> Listeners:
    """Find the HTTP proxies in ``HTTP_PROXY``, ``HTTPS_PROXY`` and ``ALL_PROXY`` that are on the host's loopback.

    Return a map from each (address, port) that the node must listen on to the host addresses to relay it to.
    """
    listeners: Listeners = {}
    for name, value in environ.items():
        if name.upper() not in ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"):
            continue
        try:
            url = urlsplit(value.strip() if "://" in value else f"http://{value.strip()}")
            host = url.hostname or ""
            port = url.port or _DEFAULT_PORTS[url.scheme]
        except ValueError, KeyError:
            continue  # the image pull that uses it reports the error
        if host == "localhost":
            listeners["127.0.0.1", port] = _LOCALHOST
        elif resolvconf.is_loopback(host):
            listeners.setdefault((_bindable(host), port), (host,))
    return listeners


def _bindable(address: str) -> str:
    """Map 0.0.0.0 to 127.0.0.1: as a destination it means loopback, but listening on it would admit pods."""
    return "127.0.0.1" if address == "0.0.0.0" else address


class _DnsRelay(asyncio.DatagramProtocol):
    """Relays UDP DNS queries to one resolver on the host's loopback.

    Each query gets its own socket, which is closed when the answer arrives. Keeping a socket per client would be
    useless, because DNS clients do not reuse a source port.
    """

    def __init__(self, server: str, machine: Network) -> None:
        self._server = server
        self._machine = machine
        self._transport: asyncio.DatagramTransport | None = None
        self._queries: set[asyncio.Task[None]] = set()

    async def start(self, host: str, port: int) -> None:
        loop = asyncio.get_running_loop()
        self._transport, _ = await loop.create_datagram_endpoint(lambda: self, local_addr=(host, port))

    async def stop(self) -> None:
        if self._transport is not None:
            self._transport.close()
        for task in self._queries:
            task.cancel()

    @override
    def datagram_received(self, data: bytes, addr: Any) -> None:
        if len(self._queries) < _MAX_QUERIES:
            task = asyncio.create_task(self._relay(data, addr))
            self._queries.add(task)
            task.add_done_callback(self._queries.discard)

    async def _relay(self, query: bytes, client: Any) -> None:
        from minik8s.proxy.dns.forwarder import exchange  # noqa: PLC0415 - only DNS needs its library

        assert self._transport is not None
        with contextlib.suppress(OSError):  # and TimeoutError: the client retries
            async with asyncio.timeout(_QUERY_SECONDS):
                self._transport.sendto(await exchange(self._server, query, self._machine), client)


class HostLoopback:
    """Makes the DNS resolvers and HTTP proxies on the host's loopback reachable at the same addresses in the node's
    network namespace.

    ``machine`` is an executor whose thread is in the host's network namespace.
    """

    def __init__(
        self, machine: Executor, environ: Mapping[str, str] = os.environ, path: Path = resolvconf.PATH
    ) -> None:
        self._machine = Network(machine)
        self._proxies = loopback_proxies(environ)
        self._path = path
        self._relays: dict[tuple[str, str, int], TcpRelay | _DnsRelay] = {}
        self._reported: set[tuple[str, str, int]] = set()

    async def run(self) -> None:
        """Keep the relays up to date until cancelled, rereading ``resolv.conf`` every ten seconds."""
        try:
            while True:
                await self.sync()
                await asyncio.sleep(_RELOAD_SECONDS)
        finally:
            await self.stop()

    async def stop(self) -> None:
        await asyncio.gather(*(relay.stop() for relay in self._relays.values()))
        self._relays.clear()

    async def sync(self) -> None:
        """Start and stop relays to match ``resolv.conf`` and the proxy variables."""
        servers = {_bindable(server) for server in resolvconf.nameservers(self._path) if resolvconf.is_loopback(server)}
        wanted = {("tcp", *listener): targets for listener, targets in self._proxies.items()}
        for server in servers:
            wanted["tcp", server, _DNS_PORT] = (server,)
            wanted["udp", server, _DNS_PORT] = (server,)
        for obsolete in self._relays.keys() - wanted.keys():
            await self._relays.pop(obsolete).stop()
        for key in wanted.keys() - self._relays.keys():
            protocol, address, port = key
            relay = self._tcp_relay(wanted[key], port) if protocol == "tcp" else _DnsRelay(address, self._machine)
            try:
                await relay.start(address, port)
            except OSError as error:
                if key not in self._reported:
                    message = "the machine's %s port %d/%s is not reachable from this node: %s"
                    log.warning(message, address, port, protocol, error)
                self._reported.add(key)
                continue
            self._relays[key] = relay
            log.info("%s port %d/%s leads to the machine's", address, port, protocol)

    def _tcp_relay(self, targets: tuple[str, ...], port: int) -> TcpRelay:
        balancer = Balancer(self._machine.monotonic)
        endpoints = [Endpoint(ip, port, local=True, ready=True, serving=True, terminating=False) for ip in targets]
        balancer.update(endpoints, affinity_seconds=0)
        return TcpRelay(balancer, self._machine)
