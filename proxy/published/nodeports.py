"""Publishes NodePorts and load-balancer addresses on the loopback of a host that has no route to the nodes."""

import asyncio
import contextlib
import logging
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from minik8s.apimachinery import v1
from minik8s.componentbase.process import first_failure
from minik8s.kubeclient import Client, Config
from minik8s.kubeclient.events import EventRecorder
from minik8s.kubeclient.informer import Informer, without_managed_fields
from minik8s.proxy.service import service_ports
from minik8s.proxy.userspace.relay import TcpRelay, UdpRelay

log = logging.getLogger(__name__)

_RETRY_SECONDS = 2.0

type Listener = tuple[str, str, int]  # protocol, address, port


class Target(NamedTuple):
    """The node port to which a listener forwards, and the clients that it admits; all if there are no ranges."""

    node_port: int
    source_ranges: tuple[str, ...] = ()


#: Creates a relay for a protocol.
type Lead = Callable[[str, Target], TcpRelay | UdpRelay]


def listeners(services: Sequence[v1.Service]) -> dict[Listener, Target]:
    """Map each host address to listen on to the NodePort that it forwards to."""
    node_ports: dict[Listener, Target] = {}
    for service in services:
        for port in service_ports(service):
            if not port.node_port or port.protocol == "sctp":
                continue
            node_ports[port.protocol, "127.0.0.1", port.node_port] = Target(port.node_port)
            for ip in port.load_balancer_ips:
                if ip.startswith("127."):
                    number = port.stand_in_port or port.port
                    node_ports[port.protocol, ip, number] = Target(port.node_port, port.source_ranges)
    return node_ports


async def publish(kubeconfig: str, lead: Lead) -> None:
    """Watch Services and relay their NodePorts from the host's loopback, until cancelled."""
    async with Client(Config.load(kubeconfig), user_agent="published") as client:
        services: Informer[v1.Service] = Informer(client.resource("v1", "services"), transform=without_managed_fields)
        changed = asyncio.Event()
        services.on_any(lambda _: changed.set())
        events = EventRecorder(client, "published")
        services.on(partial(_warn_of_sctp, events, None), partial(_warn_of_sctp, events))
        await client.wait_ready()
        await first_failure(services.run(), events.run(), _follow(services, changed, lead))


def _warn_of_sctp(events: EventRecorder, old: v1.Service | None, service: v1.Service) -> None:
    """Record an event for each new SCTP NodePort. A relay would lose the streams and bounds of its messages."""
    for port in sorted(_sctp_node_ports(service) - _sctp_node_ports(old)):
        message = f"SCTP NodePort {port} answers only inside the cluster. From this machine, it needs: sudo mk8s up"
        events.event({**service, "apiVersion": "v1", "kind": "Service"}, "Warning", "NodePortNotPublished", message)


def _sctp_node_ports(service: v1.Service | None) -> set[int]:
    ports = service_ports(service) if service else ()
    return {port.node_port for port in ports if port.node_port and port.protocol == "sctp"}


async def _follow(services: Informer[v1.Service], changed: asyncio.Event, make_relay: Lead) -> None:
    """Start and stop relays after each change of the Services. A listener that failed to open is retried."""
    relays: dict[Listener, tuple[Target, TcpRelay | UdpRelay | None]] = {}
    try:
        while True:
            has_failures = any(relay is None for _, relay in relays.values())
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_RETRY_SECONDS if has_failures else None):
                    await changed.wait()
            changed.clear()
            wanted = listeners(services.list())
            for listener, (target, relay) in list(relays.items()):
                if wanted.get(listener) != target:
                    del relays[listener]
                    if relay:
                        await relay.stop()
            for listener, target in wanted.items():
                is_retry = listener in relays
                if not is_retry or relays[listener][1] is None:
                    relays[listener] = (target, await _open(listener, make_relay(listener[0], target), is_retry))
    finally:
        await asyncio.gather(*(relay.stop() for _, relay in relays.values() if relay))


async def _open(listener: Listener, relay: TcpRelay | UdpRelay, is_retry: bool) -> TcpRelay | UdpRelay | None:
    """Start a relay and return it. If the port is in use, log that once and return None."""
    protocol, address, port = listener
    try:
        await relay.start(address, port)
    except OSError as error:
        if not is_retry:
            log.warning("cannot listen on %s:%d/%s: %s", address, port, protocol, error)
        return None
    return relay
