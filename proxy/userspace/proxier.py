"""The userspace proxy mode, for use without iptables privileges: listens on Service addresses and relays traffic.

NodePorts are bound on the host's addresses. A Service's other addresses must first be added to the loopback interface,
which only the network namespace's owner can do. Otherwise Services are reachable only through NodePorts.
"""

import asyncio
import logging
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from ipaddress import ip_address, ip_network

from minik8s.api import sourceranges
from minik8s.componentbase.tracing import tracehooks
from minik8s.proxy.endpoint import Endpoint, categorize
from minik8s.proxy.rules import Settings
from minik8s.proxy.service import ServicePort
from minik8s.proxy.tracker import ChangeTracker, PortId
from minik8s.proxy.userspace import loopback
from minik8s.proxy.userspace.balancer import Affinities, Balancer
from minik8s.proxy.userspace.relay import TcpRelay, UdpRelay
from minik8s.util.linux import netns
from minik8s.util.linux.rtnetlink import Rtnetlink
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

type Listener = tuple[str, int]  # (address, port)


class _Access(Enum):
    """The kind of address at which a connection arrives."""

    CLUSTER_IP = auto()
    EXTERNAL = auto()
    LOAD_BALANCER = auto()


@dataclass(slots=True)
class _Forward:
    """The listeners of one Service port, and a balancer for each traffic policy."""

    service: str
    port: ServicePort
    settings: Settings
    cluster: Balancer
    local: Balancer
    relays: dict[Listener, TcpRelay | UdpRelay] = field(default_factory=dict)
    accesses: dict[Listener, _Access] = field(default_factory=dict)
    addresses: set[str] = field(default_factory=set)


@dataclass(frozen=True, slots=True)
class _Entry:
    """Chooses the endpoint for a connection to one listener, at ``ip``, as the rules of the other modes do."""

    forward: _Forward
    ip: str
    access: _Access

    def choices(self, client_ip: str) -> list[Endpoint]:
        """Return one endpoint at most: the kernel does not try another if that one refuses."""
        port = self.forward.port
        settings = self.forward.settings
        source = self._source(client_ip)
        if self.access is _Access.LOAD_BALANCER and not sourceranges.admit(port.source_ranges, source):
            return []
        is_local = port.internal_local
        if self.access is not _Access.CLUSTER_IP:
            is_local = port.external_local and not _is_insider(source, settings)
        return (self.forward.local if is_local else self.forward.cluster).choices(source)[:1]

    def used(self, client_ip: str, endpoint: Endpoint) -> None:
        self.forward.cluster.used(self._source(client_ip), endpoint)

    def _source(self, client_ip: str) -> str:
        """Return the address by which a client is known. The node calls an address of its own from that address."""
        node_ip = self.forward.settings.node_ip
        return node_ip if client_ip == self.ip and node_ip else client_ip


def _is_insider(client_ip: str, settings: Settings) -> bool:
    """Return whether a client is a pod or the node itself, to which ``externalTrafficPolicy`` does not apply."""
    client = ip_address(client_ip)
    is_pod = bool(settings.cluster_cidr) and client in ip_network(settings.cluster_cidr)
    return is_pod or client.is_loopback or client_ip == settings.node_ip


def _is_on_link(ip: str) -> bool:
    """Return whether an address is the node's or a neighbour's. Claiming it would cut the node off from its owner."""
    with Rtnetlink() as netlink:
        networks = [address.network for index, address in netlink.addresses() if index != loopback.INDEX]
    return any(ip_address(ip) in network for network in networks)


class UserspaceProxy:
    """The proxier of the userspace mode: it listens on each Service's addresses and relays the traffic to an endpoint.

    NodePorts listen on ``node_port_addresses``. ``claim_cluster_ips`` says whether to add ClusterIPs to the loopback
    interface and listen on them; by default it does so if the process has the privileges. Endpoints on loopback are
    skipped unless ``loopback_endpoints`` is set, since they would expose services that are local to the node.
    """

    def __init__(
        self,
        tracker: ChangeTracker,
        *,
        node_port_addresses: Sequence[str] = ("0.0.0.0",),
        claim_cluster_ips: bool | None = None,
        loopback_endpoints: bool = True,
    ) -> None:
        self._loopback_endpoints = loopback_endpoints
        self._tracker = tracker
        self._node_port_addresses = tuple(node_port_addresses)
        self._claim = (os.geteuid() == 0 or netns.can_configure()) if claim_cluster_ips is None else claim_cluster_ips
        self._forwards: dict[PortId, _Forward] = {}
        self._claim_counts: dict[str, int] = {}
        self._triggered = asyncio.Event()
        self._causes = tracehooks.Causes()
        self._settings = Settings()
        self._needs_full_sync = True
        self._failed: dict[PortId, set[Listener]] = {}
        #: Called with the key of a Service, and a port of it that is left out because its protocol is SCTP.
        self.on_sctp_port: Callable[[str, ServicePort], None] | None = None
        self.synced = False

    @property
    def cluster_ips_explained(self) -> str:
        if self._claim:
            return f"ClusterIPs on the interface {loopback.INTERFACE}"
        return "ClusterIPs are not reachable, since only root can put them on this host"

    def trigger(self) -> None:
        self._causes.add()
        self._triggered.set()

    def set_settings(self, settings: Settings) -> None:
        """Take the node's zone and address, and the pods' network."""
        if settings != self._settings:
            self._settings = settings
            self._needs_full_sync = True
            self.trigger()

    def unhealthy(self) -> str | None:
        return None

    async def run(self) -> None:
        """Sync listeners until cancelled, then close them and release the claimed addresses."""
        try:
            while True:
                await self._triggered.wait()
                self._triggered.clear()
                with self._causes.resume(None, "syncProxyRules", __name__, "userspace"):
                    await self.sync()
        finally:
            for port_id in list(self._forwards):
                await self._remove(port_id)

    async def sync(self) -> None:
        """Update the listeners and endpoints of the Services that have changed."""
        changed = self._tracker.take_changes()
        if self._needs_full_sync:
            changed |= self._tracker.services()
            self._needs_full_sync = False
        for key in sorted(changed):
            ports = {(port.name, port.protocol): port for port in self._tracker.ports(key)}
            for port_id, forward in list(self._forwards.items()):
                if forward.service == key and port_id not in ports:
                    await self._remove(port_id)
            for port_id, port in ports.items():
                if port.protocol == "sctp":
                    log.warning("%s: SCTP is not forwarded in userspace", port.name)
                    if self.on_sctp_port:
                        self.on_sctp_port(key, port)
                    continue
                with tracehooks.span("Forward", port.name, __name__, "client"):
                    await self._update(key, port_id, port)
        self.synced = True

    async def _update(self, key: str, port_id: PortId, port: ServicePort) -> None:
        forward = self._forwards.get(port_id)
        if forward is None:
            clock = current_world().monotonic
            affinities = Affinities()
            forward = _Forward(key, port, self._settings, Balancer(clock, affinities), Balancer(clock, affinities))
            self._forwards[port_id] = forward
        forward.port = port
        forward.settings = self._settings
        self._balance(forward, self._tracker.endpoints(key, port))
        wanted = self._listeners(port)
        for listener, access in list(forward.accesses.items()):
            if wanted.get(listener) is not access:
                await self._stop(forward, listener)
        for listener, access in wanted.items():
            if listener not in forward.relays and listener not in self._failed.get(port_id, ()):
                await self._listen(port_id, forward, listener, access)

    def _balance(self, forward: _Forward, endpoints: list[Endpoint]) -> None:
        """Give a port's balancers their endpoints, and close UDP flows to those that no longer serve."""
        if not self._loopback_endpoints:
            endpoints = [endpoint for endpoint in endpoints if not endpoint.ip.startswith("127.")]
        usable = categorize(endpoints, forward.port, self._settings.zone)
        forward.cluster.update(usable.cluster, forward.port.affinity_seconds)
        forward.local.update(usable.local, forward.port.affinity_seconds)
        serving = {endpoint.address for endpoint in endpoints if endpoint.serving}
        for relay in forward.relays.values():
            if isinstance(relay, UdpRelay):
                relay.drop_flows_to_others(serving)

    def _listeners(self, port: ServicePort) -> dict[Listener, _Access]:
        wanted = {(ip, port.port): _Access.EXTERNAL for ip in port.external_ips}
        if port.node_port:
            wanted |= {(address, port.node_port): _Access.EXTERNAL for address in self._node_port_addresses}
        for ip in port.load_balancer_ips:
            # The local cloud provider assigns loopback addresses here, which any user may bind.
            if self._claim:
                wanted[ip, port.port] = _Access.LOAD_BALANCER
            elif ip.startswith("127."):
                wanted[ip, port.stand_in_port or port.port] = _Access.LOAD_BALANCER
        if self._claim:
            wanted[port.cluster_ip, port.port] = _Access.CLUSTER_IP
        return wanted

    def _needs_claim(self, port: ServicePort, ip: str) -> bool:
        if ip == port.cluster_ip:
            return True
        is_virtual = ip in (*port.external_ips, *port.load_balancer_ips) and not ip.startswith("127.")
        return self._claim and is_virtual and not _is_on_link(ip)

    async def _listen(self, port_id: PortId, forward: _Forward, listener: Listener, access: _Access) -> None:
        port = forward.port
        ip, number = listener
        entry = _Entry(forward, ip, access)
        relay = TcpRelay(entry) if port.protocol == "tcp" else UdpRelay(entry)
        address = f"{ip}:{number}/{port.protocol}"
        needs_claim = self._needs_claim(port, ip)
        try:
            if needs_claim:
                await self._claim_address(ip)
            await relay.start(*listener)
        except OSError as error:
            # Log it once: retrying at each change of the Service would not help.
            self._failed.setdefault(port_id, set()).add(listener)
            if needs_claim:
                await self._release_address(ip)
            log.warning("%s: cannot listen on %s: %s", port.name, address, error)
            return
        forward.relays[listener] = relay
        forward.accesses[listener] = access
        forward.addresses.add(address)
        log.info("%s: %s is forwarded to its endpoints", port.name, address)

    async def _remove(self, port_id: PortId) -> None:
        forward = self._forwards.pop(port_id)
        self._failed.pop(port_id, None)
        for listener in list(forward.relays):
            await self._stop(forward, listener)
        log.info("%s: %s no longer forwarded", port_id[0], ", ".join(sorted(forward.addresses)) or "nothing")

    async def _stop(self, forward: _Forward, listener: Listener) -> None:
        relay = forward.relays.pop(listener)
        del forward.accesses[listener]
        await relay.stop()
        await self._release_address(listener[0])

    # --- addresses on the loopback interface --------------------------------------------------------------------

    async def _claim_address(self, ip: str) -> None:
        """Add an IP to the loopback interface, with reference counting. An IP that was already there is never removed.
        Raises OSError.
        """
        if ip in self._claim_counts:
            self._claim_counts[ip] += 1
            return
        if await loopback.claim(ip):
            self._claim_counts[ip] = 1

    async def _release_address(self, ip: str) -> None:
        if ip not in self._claim_counts:
            return
        self._claim_counts[ip] -= 1
        if not self._claim_counts[ip]:
            del self._claim_counts[ip]
            try:
                await loopback.release(ip)
            except OSError as error:
                log.warning("cannot remove %s from %s: %s", ip, loopback.INTERFACE, error)
