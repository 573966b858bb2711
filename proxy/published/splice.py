"""Relays the TCP connections of a published port to the first endpoint that answers."""

import asyncio
import errno
import functools
import logging
import os
import select
import socket
from dataclasses import dataclass
from typing import override

from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.published.connections import Connections, prepare, was_connected
from minik8s.proxy.published.listener import Listener
from minik8s.proxy.published.network import Network
from minik8s.proxy.userspace.balancer import Chooser
from minik8s.proxy.userspace.relay import Address, TcpRelay
from minik8s.util import wait

log = logging.getLogger(__name__)

#: How long an endpoint may take to answer while there is another to try.
_CONNECT_SECONDS = 2.0
#: Sockets of another namespace are made in batches, because the way to its thread costs more than a connection.
_SPARE_SOCKETS = 16
_SPARE_SECONDS = 1.0
_STOP_SECONDS = 1.0
_POLL_SECONDS = 0.005


@dataclass(slots=True, eq=False)
class _Dial:
    """A client that waits for the first of ``endpoints``, to which ``server`` is connecting."""

    client: socket.socket
    client_ip: str
    endpoints: list[Endpoint]
    server: socket.socket
    timeout: asyncio.TimerHandle | None = None


class SplicingRelay(TcpRelay):
    """A faster :class:`TcpRelay` for Linux. Its connections go into ``connections``, or else end when it stops."""

    def __init__(self, balancer: Chooser, connections: Connections | None = None) -> None:
        super().__init__(balancer)
        self._shared = connections
        self._listener: Listener | None = None
        self._dials: set[_Dial] = set()
        #: By address family.
        self._spares: dict[int, list[socket.socket]] = {}
        self._expiry: asyncio.TimerHandle | None = None

    @functools.cached_property
    def _table(self) -> Connections:
        return self._shared or Connections()

    @override
    async def start(self, host: str, port: int) -> None:
        inherited = self._shared and self._shared.handover.take_socket(_handover_name(host, port))
        await self.start_on(inherited or socket.create_server((host, port)))

    @override
    async def start_on(self, listener: socket.socket) -> None:
        self._listener = Listener(_handover_name(*listener.getsockname()[:2]), listener, self._table, self._on_client)

    @override
    async def stop(self) -> None:
        if self._listener:
            self._listener.close()
            self._listener = None
        await wait.until_async(lambda: not self._dials, _STOP_SECONDS, _POLL_SECONDS)
        for dial in list(self._dials):
            dial.endpoints = dial.endpoints[:1]
            self._on_dialled(dial, errno.ECANCELED)
        self._close_spares()
        if not self._shared:
            self._table.close()

    def _on_client(self, client: socket.socket, address: Address) -> None:
        self._dial(client, address[0], self._balancer.choices(address[0]))

    def _dial(self, client: socket.socket, client_ip: str, endpoints: list[Endpoint]) -> None:
        if not endpoints:
            client.close()  # the reset stands in for a refusal
            return
        endpoint = endpoints[0]
        try:
            server = self._new_socket(socket.AF_INET6 if ":" in endpoint.ip else socket.AF_INET)
        except OSError as error:
            log.warning("cannot connect to %s: %s", endpoint.address, error)
            client.close()
            return
        dial = _Dial(client, client_ip, endpoints, server)
        self._dials.add(dial)
        prepare(server)
        result = server.connect_ex((endpoint.ip, endpoint.port))
        if result != errno.EINPROGRESS:
            self._on_dialled(dial, result)
            return
        self._table.poller.watch(server, select.EPOLLOUT, functools.partial(self._on_events, dial))
        if len(endpoints) > 1:
            loop = asyncio.get_running_loop()
            dial.timeout = loop.call_later(_CONNECT_SECONDS, self._on_dialled, dial, errno.ETIMEDOUT)

    def _new_socket(self, family: int) -> socket.socket:
        create = functools.partial(socket.socket, family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        if not isinstance(self._world, Network):
            return create()
        spares = self._spares.setdefault(family, [])
        if not spares:
            self._world.call_blocking(lambda: spares.extend(create() for _ in range(_SPARE_SOCKETS)))
            self._expiry = self._expiry or asyncio.get_running_loop().call_later(_SPARE_SECONDS, self._close_spares)
        return spares.pop()

    def _close_spares(self) -> None:
        if self._expiry:
            self._expiry.cancel()
        self._expiry = None
        for spares in self._spares.values():
            while spares:
                spares.pop().close()

    def _on_events(self, dial: _Dial, _: int) -> None:
        self._on_dialled(dial, dial.server.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))

    def _on_dialled(self, dial: _Dial, error: int) -> None:
        self._dials.remove(dial)
        if dial.timeout:
            dial.timeout.cancel()
        endpoint, *others = dial.endpoints
        if was_connected(error):
            self._balancer.used(dial.client_ip, endpoint)
            self._table.join(dial.client, dial.server, error)
            return
        log.info("%s does not answer: %s", endpoint.address, os.strerror(error))
        self._table.poller.remove(dial.server)
        dial.server.close()
        self._dial(dial.client, dial.client_ip, others)


def _handover_name(host: str, port: int) -> str:
    return f"listener on {host}:{port}"
