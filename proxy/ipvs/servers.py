"""The virtual servers of a Service port, and the ``ipvsadm`` commands that lead to them, without I/O."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from minik8s.proxy.endpoint import Endpoint, categorize
from minik8s.proxy.rules import Settings
from minik8s.proxy.service import ServicePort


class Place(NamedTuple):
    """What identifies a virtual server."""

    ip: str
    protocol: str
    port: int

    @property
    def option(self) -> str:
        host = f"[{self.ip}]" if ":" in self.ip else self.ip
        return f"--{self.protocol}-service {host}:{self.port}"


class Access(Enum):
    """How clients come to a virtual server, which decides whose address is masqueraded."""

    CLUSTER_IP = auto()
    #: With ``externalTrafficPolicy: Cluster``.
    EXTERNAL = auto()
    #: With ``externalTrafficPolicy: Local``.
    EXTERNAL_LOCAL = auto()
    #: The same on a node without an endpoint. Pods and the node may use the other nodes' endpoints; others may not.
    INSIDERS_ONLY = auto()


@dataclass(frozen=True, slots=True)
class Server:
    """A virtual server as it should be.

    Without ``source_ranges``, every client may use it. They admit the node if they have the server's own bare address.
    """

    access: Access
    endpoints: Sequence[Endpoint]
    affinity_seconds: int
    source_ranges: tuple[str, ...] = ()
    health_check_node_port: int = 0


@dataclass(slots=True)
class Programmed:
    """A virtual server as the kernel has it. Real servers are given as ``ip:port``."""

    scheduler: str
    affinity_seconds: int
    active: set[str] = field(default_factory=set)
    #: Real servers of weight 0, which keep their connections and get no new ones.
    draining: set[str] = field(default_factory=set)
    #: Those that are known to have no connection.
    idle: set[str] = field(default_factory=set)


def port_servers(
    port: ServicePort, endpoints: Sequence[Endpoint], settings: Settings, node_port_ips: Iterable[str]
) -> dict[Place, Server]:
    # Skip loopback endpoints: they would expose services that are local to the node.
    routable = [endpoint for endpoint in endpoints if not endpoint.ip.startswith("127.") and endpoint.ip != "::1"]
    usable = categorize(routable, port, settings.zone)
    if not port.external_local:
        external = Server(Access.EXTERNAL, usable.cluster, port.affinity_seconds)
    elif usable.local or not usable.any:
        external = Server(Access.EXTERNAL_LOCAL, usable.local, port.affinity_seconds)
    else:
        external = Server(Access.INSIDERS_ONLY, usable.cluster, port.affinity_seconds)

    servers = {Place(ip, port.protocol, port.node_port): external for ip in node_port_ips if port.node_port}
    for ip in port.external_ips:
        servers[Place(ip, port.protocol, port.port)] = external
    for ip in port.load_balancer_ips:
        servers[Place(ip, port.protocol, port.port)] = replace(external, source_ranges=_sources(port, ip, settings))
    # Unlike kube-proxy's IPVS mode, never fall back to other nodes: the policy promises that traffic stays here.
    internal = usable.local if port.internal_local else usable.cluster
    servers[Place(port.cluster_ip, port.protocol, port.port)] = Server(
        Access.CLUSTER_IP, internal, port.affinity_seconds, health_check_node_port=port.health_check_node_port
    )
    return servers


def _sources(port: ServicePort, ip: str, settings: Settings) -> tuple[str, ...]:
    """Return the ranges that may use a load balancer's ``ip``, which is also the source of this node's own traffic."""
    networks = [ip_network(text) for text in port.source_ranges]
    if any(network.prefixlen == 0 for network in networks):
        return ()
    admits_node = settings.node_ip and any(ip_address(settings.node_ip) in network for network in networks)
    return (*port.source_ranges, ip) if admits_node else port.source_ranges


def merged(parts: Iterable[Mapping[Place, Server]]) -> dict[Place, Server]:
    """Join the servers of all ports. Where several claim one place, a cluster IP wins, and otherwise the first."""
    servers: dict[Place, Server] = {}
    for part in parts:
        for place, server in part.items():
            if place not in servers or server.access is Access.CLUSTER_IP:
                servers[place] = server
    return servers


def transition(place: Place, before: Programmed | None, server: Server, scheduler: str) -> tuple[Programmed, list[str]]:
    """Return what the kernel should have at ``place``, and the commands that lead there.

    A removed TCP endpoint drains until it is known to be idle, because deleting it would reset its connections.
    """
    after = Programmed(scheduler, server.affinity_seconds, {endpoint.address for endpoint in server.endpoints})
    if before and place.protocol == "tcp":
        after.draining = (before.active | before.draining) - after.active - before.idle
    return after, list(_commands(place.option, before, after))


def _commands(service: str, before: Programmed | None, after: Programmed) -> Iterator[str]:
    options = f"--scheduler {after.scheduler}"
    if after.scheduler == "mh":
        options += " --sched-flags mh-port"  # as upstream: hash the client's port too
    if after.affinity_seconds:
        options += f" --persistent={after.affinity_seconds}"
    if before is None:
        before = Programmed(after.scheduler, after.affinity_seconds)
        yield f"--add-service {service} {options}"
    elif (before.scheduler, before.affinity_seconds) != (after.scheduler, after.affinity_seconds):
        yield f"--edit-service {service} {options}"
    for address in sorted(after.active - before.active):
        verb = "edit" if address in before.draining else "add"
        yield f"--{verb}-server {service} --real-server {address} --masquerading --weight 1"
    for address in sorted(after.draining - before.draining):
        yield f"--edit-server {service} --real-server {address} --masquerading --weight 0"
    for address in sorted((before.active | before.draining) - after.active - after.draining):
        yield f"--delete-server {service} --real-server {address}"


def removal(place: Place) -> str:
    return f"--delete-service {place.option}"
