"""Relays TCP connections and UDP flows between clients and endpoints."""

import asyncio
import logging
import socket
from typing import Any, override

from minik8s.net.relay import Connection, join, reset
from minik8s.proxy.userspace import wildcard
from minik8s.proxy.userspace.balancer import Chooser
from minik8s.util.host import system
from minik8s.util.world import World, current_world

log = logging.getLogger(__name__)

_CONNECT_SECONDS = 2.0
#: A UDP flow is closed after this long without a datagram.
UDP_IDLE_SECONDS = 60.0
#: Beyond this, a new client displaces the one that has been silent for longest. DNS clients never reuse a port.
_MAX_UDP_CLIENTS = 1024

type Address = tuple[str, int]


class TcpRelay:
    """Relays the TCP connections of one listening address. As with iptables, a connection survives its endpoint's
    removal.
    """

    def __init__(self, balancer: Chooser, world: World | None = None) -> None:
        self._balancer = balancer
        self._world = world or current_world()
        self._server: asyncio.Server | None = None
        self._connections: set[asyncio.Task[None]] = set()

    async def start(self, host: str, port: int) -> None:
        """Start listening; raise OSError if the address cannot be bound."""
        self._server = await asyncio.start_server(self._accept, host, port, backlog=512)

    async def start_on(self, listener: socket.socket) -> None:
        self._server = await asyncio.start_server(self._accept, sock=listener, backlog=512)

    async def stop(self) -> None:
        if self._server is not None:
            self._server.close()
        for task in self._connections:
            task.cancel()
        await asyncio.gather(*self._connections, return_exceptions=True)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.ensure_future(self._serve(reader, writer))
        self._connections.add(task)
        task.add_done_callback(self._connections.discard)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            backend = await self._connect(writer)
            if backend is not None:
                await self._join((reader, writer), backend)
        except OSError as error:
            log.debug("a connection ended: %s", error)
        finally:
            reset(writer.transport)  # without an endpoint, this stands in for a refusal

    async def _join(self, client: Connection, backend: Connection) -> None:
        await join(client, backend)

    async def _connect(self, client: asyncio.StreamWriter) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        """Connect to the first endpoint that answers, in the balancer's order. Return None if none does."""
        client_ip = client.get_extra_info("peername")[0]
        for endpoint in self._balancer.choices(client_ip):
            self._balancer.used(client_ip, endpoint)  # at once, since the client's next connection may overlap
            try:
                async with asyncio.timeout(_CONNECT_SECONDS):
                    connection = await self._world.open_connection(endpoint.ip, endpoint.port)
            except (OSError, TimeoutError) as error:
                log.info("%s does not answer: %s", endpoint.address, error or "timed out")
                continue
            return connection
        return None


class UdpRelay(asyncio.DatagramProtocol):
    """Relays the UDP flows of one listening address, with one upstream socket per client so that replies can be routed
    back.
    """

    def __init__(self, balancer: Chooser, world: World | None = None) -> None:
        self._balancer = balancer
        self._world = world or current_world()
        self._transport: asyncio.DatagramTransport | None = None
        self._flows: dict[Address, _UdpFlow] = {}
        self._opening: set[asyncio.Task[None]] = set()

    async def start(self, host: str, port: int) -> None:
        if host == wildcard.ADDRESS and system.LINUX:
            self.connection_made(wildcard.WildcardTransport(port, self.datagram_received))
            return
        loop = asyncio.get_running_loop()
        await loop.create_datagram_endpoint(lambda: self, local_addr=(host, port))

    async def start_on(self, listener: socket.socket) -> None:
        await asyncio.get_running_loop().create_datagram_endpoint(lambda: self, sock=listener)

    async def stop(self) -> None:
        if self._transport is not None:
            self._transport.close()
        for task in self._opening:
            task.cancel()
        for flow in list(self._flows.values()):
            flow.close()

    @override
    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    @override
    def datagram_received(self, data: bytes, addr: Address) -> None:
        flow = self._flows.pop(addr, None)
        if flow is None:
            if len(self._flows) >= _MAX_UDP_CLIENTS:
                next(iter(self._flows.values())).close()
            flow = _UdpFlow(self, addr)
            task = asyncio.ensure_future(self._open(flow, addr))
            self._opening.add(task)
            task.add_done_callback(self._opening.discard)
        self._flows[addr] = flow  # last, as the most recently used
        flow.send(data)

    async def _open(self, flow: _UdpFlow, client: Address) -> None:
        """Connect a new flow to an endpoint, or close it if that fails."""
        choices = self._balancer.choices(client[0])
        if not choices:
            flow.close()
            return
        endpoint = choices[0]
        self._balancer.used(client[0], endpoint)
        try:
            await self._world.connect_datagrams(lambda: flow, endpoint.ip, endpoint.port)
        except OSError as error:
            log.info("%s cannot be reached: %s", endpoint.address, error)
            flow.close()
            return
        flow.endpoint = endpoint.address

    def answer(self, data: bytes, client: Address) -> None:
        """Send an endpoint's reply to the client, from the address that the client sent to."""
        if self._transport is not None:
            self._transport.sendto(data, client)

    def drop_flows_to_others(self, addresses: set[str]) -> None:
        """Close the flows whose endpoint is not in ``addresses``, so that their next datagram picks another."""
        for flow in list(self._flows.values()):
            if flow.endpoint and flow.endpoint not in addresses:
                flow.close()

    def forget(self, client: Address) -> None:
        self._flows.pop(client, None)


class _UdpFlow(asyncio.DatagramProtocol):
    """The socket from the relay to an endpoint for one client. It buffers a few datagrams until it is connected."""

    _MAX_WAITING = 16

    def __init__(self, relay: UdpRelay, client: Address) -> None:
        self._relay = relay
        self._client = client
        self._transport: asyncio.DatagramTransport | None = None
        self._waiting: list[bytes] = []
        self._closed = False
        self.endpoint = ""
        self._idle_timer = asyncio.get_running_loop().call_later(UDP_IDLE_SECONDS, self.close)

    @override
    def connection_made(self, transport: Any) -> None:
        if self._closed:
            transport.close()
            return
        self._transport = transport
        for data in self._waiting:
            transport.sendto(data)
        self._waiting.clear()

    @override
    def datagram_received(self, data: bytes, addr: Address) -> None:
        self._restart_idle_timer()
        self._relay.answer(data, self._client)

    @override
    def error_received(self, exc: Exception) -> None:
        # The endpoint's port is closed: let the client's next datagram try another.
        self.close()

    def send(self, data: bytes) -> None:
        self._restart_idle_timer()
        if self._transport is not None:
            self._transport.sendto(data)
        elif len(self._waiting) < self._MAX_WAITING:
            self._waiting.append(data)

    def _restart_idle_timer(self) -> None:
        self._idle_timer.cancel()
        if not self._closed:
            self._idle_timer = asyncio.get_running_loop().call_later(UDP_IDLE_SECONDS, self.close)

    def close(self) -> None:
        if self._closed:  # the client may have a new flow by now
            return
        self._closed = True
        self._idle_timer.cancel()
        self._relay.forget(self._client)
        if self._transport is not None:
            self._transport.close()
