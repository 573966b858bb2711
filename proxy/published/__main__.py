"""``python -m minik8s.proxy.published``: forwards host ports to node ports, for clients that cannot reach the nodes.

Each port has a real listener, like docker-proxy, so port conflicts are detected and the bind address limits access.
Nodes see the host as the client.

With ``--network``, the nodes are in a namespace that the host has no route to (a rootless cluster) and this process
relays both ways: NodePorts listen on 127.0.0.1, and outbound traffic leaves through the host.
"""

import asyncio
import contextlib
import itertools
import os
import re
import socket
import sys
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol, override

from minik8s.componentbase import logs, process
from minik8s.componentbase.flags import flag, parse
from minik8s.componentbase.health import HealthServer
from minik8s.componentbase.options import Logging, Serving
from minik8s.net.listeners import handed_over
from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.published.connections import Connections
from minik8s.proxy.published.handover import Handover
from minik8s.proxy.published.network import Network
from minik8s.proxy.published.splice import SplicingRelay
from minik8s.proxy.userspace.balancer import Balancer, Restricted
from minik8s.proxy.userspace.relay import TcpRelay, UdpRelay
from minik8s.util.host import system
from minik8s.util.world import enter

#: By then the NodePorts have taken the listeners that they inherit.
_INHERITANCE_SECONDS = 30.0
_MAPPING = re.compile(r"(tcp|udp):([\d.]+):(\d+):([\d.]+:\d+(?:\+[\d.]+:\d+)*(?:\|[\d.]+:\d+)*)")

#: A port mapping: the protocol, the host's address and port, the targets to try in order, and how many of the first
#: of those take turns.
type Way = tuple[str, str, int, tuple[tuple[str, int], ...], int]


def _parse_mappings(text: str) -> tuple[Way, ...]:
    mappings = []
    for part in filter(None, text.split(",")):
        match = _MAPPING.fullmatch(part)
        if match is None:
            raise ValueError(f"{part!r} is not like tcp:127.0.0.1:8080:10.64.0.11:30080")
        protocol, address, host_port, targets = match.groups()
        pairs = [target.split(":") for target in re.split("[|+]", targets)]
        endpoints = tuple((ip, int(port)) for ip, port in pairs)
        mappings.append((protocol, address, int(host_port), endpoints, targets.count("+") + 1))
    return tuple(mappings)


@dataclass(frozen=True, kw_only=True)
class Options(Serving, Logging):
    ways: tuple[Way, ...] = flag(
        "",
        "comma-separated protocol:address:port:node:port mappings; +node:port balances, |node:port is a fallback",
        name="publish",
        read=_parse_mappings,
    )
    backends_file: str = flag("", "file with one line of addresses, which replace those of the targets in --publish")
    network: str = flag("", "path of the nodes' network namespace, if the host has no route to it")
    way_out: int = flag(0, "port in that namespace to which outbound traffic is redirected for relaying")
    nodes: str = flag("", "nodes whose NodePorts to publish on 127.0.0.1, separated by |")
    kubeconfig: str = flag("", "kubeconfig for watching Services")


class _InOrder(Balancer):
    """A balancer that tries endpoints in their given order, except that the first ``peers`` take turns."""

    def __init__(self, peers: int) -> None:
        super().__init__(time.monotonic)
        self._peers = peers
        self._turns = itertools.cycle(range(peers))

    @override
    def choices(self, client_ip: str) -> list[Endpoint]:
        start = next(self._turns)
        return [*self._endpoints[start : self._peers], *self._endpoints[:start], *self._endpoints[self._peers :]]


class _FromFile(Balancer):
    """A balancer that takes its endpoints' addresses from a file, which it reads for each connection."""

    def __init__(self, path: str) -> None:
        super().__init__(time.monotonic)
        self._path = Path(path)
        self._addresses: list[str] = []

    @override
    def choices(self, client_ip: str) -> list[Endpoint]:
        with contextlib.suppress(FileNotFoundError):  # while the file is being replaced, it is missing or incomplete
            line = self._path.read_text()
            if line.endswith("\n"):
                self._addresses = line.split()
        return [replace(endpoint, ip=ip) for ip in self._addresses for endpoint in self._endpoints]


class _Running(Protocol):
    async def stop(self) -> None: ...


def _relay(
    protocol: str,
    targets: Iterable[tuple[str, int]],
    backends_file: str = "",
    connections: Connections | None = None,
    source_ranges: tuple[str, ...] = (),
    peers: int = 1,
) -> TcpRelay | UdpRelay:
    balancer = _FromFile(backends_file) if backends_file else _InOrder(peers)
    balancer.update([Endpoint(*t, local=True, ready=True, serving=True, terminating=False) for t in targets], 0)
    chooser = Restricted(balancer, source_ranges)
    if protocol == "udp":
        return UdpRelay(chooser)
    return SplicingRelay(chooser, connections) if connections else TcpRelay(chooser)


async def run(options: Options) -> None:
    """Relay the published ports until cancelled; for a rootless cluster also its NodePorts and outbound traffic."""
    system.raise_open_file_limit()  # a range of ports takes a socket for each
    handover = Handover(handed_over())
    connections = None
    if hasattr(os, "splice"):
        handover.open_mailbox()
        connections = Connections(handover)
    serving = asyncio.create_task(_serve(options, connections))
    try:
        await asyncio.shield(serving)
    finally:
        handover.is_stopping = True  # before the first listener closes
        serving.cancel()
        await asyncio.wait([serving])
        if connections:
            connections.close()
        handover.close()


async def _serve(options: Options, connections: Connections | None) -> None:
    relays: list[_Running] = []
    server = HealthServer.from_options(options)
    listener = None
    if options.network:
        from minik8s.proxy.published import egress

        network = Network(options.network)
        enter(network)
        relays += await egress.start_egress(network, options.way_out, connections)
        listener = await network.listen(socket.SOCK_STREAM, options.bind_address, options.secure_port)
    try:
        for protocol, address, port, targets, peers in options.ways:
            relay = _relay(protocol, targets, options.backends_file, connections, peers=peers)
            relays.append(relay)
            await relay.start(address, port)
        await server.start(listener)
        loop = asyncio.get_running_loop()
        if connections:
            loop.call_later(_INHERITANCE_SECONDS if options.nodes else 0, connections.handover.discard_rest)
        await (_follow_services(options, connections) if options.nodes else loop.create_future())
    finally:
        await asyncio.gather(server.stop(), *(relay.stop() for relay in relays))


async def _follow_services(options: Options, connections: Connections | None) -> None:
    from minik8s.proxy.published import nodeports

    def to_node_port(protocol: str, target: nodeports.Target) -> TcpRelay | UdpRelay:
        nodes = [(ip, target.node_port) for ip in options.nodes.split("|")]
        return _relay(protocol, nodes, connections=connections, source_ranges=target.source_ranges)

    await nodeports.publish(options.kubeconfig, to_node_port)


def main(argv: Sequence[str] | None = None) -> int:
    options = parse(Options, argv, "published", "Forwards host ports to node ports.")
    logs.setup(options.verbosity)
    return process.run(run(options))


if __name__ == "__main__":
    sys.exit(main())
