"""The cloud provider for clusters whose nodes are network namespaces or rootless processes on one machine.

Its load balancer is a multipath kernel route from a pool address to the serving nodes, where kube-proxy's rules take
over. There is no NAT, so a Service with ``externalTrafficPolicy: Local`` sees the client's address. Nodes without
their own network listen on loopback addresses, and need no routes.
"""

import errno
import ipaddress
import socket
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from minik8s.api import sourceranges, standinports
from minik8s.apimachinery.addresses import address as parse_address
from minik8s.apimachinery.addresses import by_family
from minik8s.apimachinery.addresspool import Address, AddressPool, Unavailable
from minik8s.apimachinery.meta import Object
from minik8s.cloud.local.routes import Routes
from minik8s.cloud.provider import (
    CloudError,
    Instance,
    Unservable,
    require_loopback_client,
    require_node_ports,
    source_ranges_field,
)
from minik8s.util.host import system
from minik8s.util.linux import netns
from minik8s.util.linux.privileges import has_root

_UNPRIVILEGED_PORT_START = Path("/proc/sys/net/ipv4/ip_unprivileged_port_start")
_TOPOLOGY_LABELS = {"topology.kubernetes.io/region": "local", "topology.kubernetes.io/zone": "local"}


@dataclass
class _Family:
    """The load balancer address pool of one IP family, and its node network (None if no routes are needed)."""

    version: int
    pool: AddressPool
    nodes: ipaddress.IPv4Network | ipaddress.IPv6Network | None
    #: Addresses that cannot be a node's: this process's own, to which the kernel refuses a route, and the host's (the
    #: network's first), to which a route would loop.
    reserved: set[Address | None]

    def node(self, node: Object) -> Address | None:
        """Return the Node's InternalIP if it lies in the node network; a Node could report any address."""
        assert self.nodes is not None
        reported = (node.get("status") or {}).get("addresses") or ()
        internal_ips = (
            parse_address(entry.get("address"), self.version) for entry in reported if entry.get("type") == "InternalIP"
        )
        return next(
            (ip for ip in internal_ips if ip is not None and ip in self.nodes and ip not in self.reserved), None
        )


class LocalCloud:
    """The cloud provider for a cluster on one machine: it allocates load balancer addresses and routes them to nodes.

    - ``pools``: the CIDRs of load balancer addresses, one per IP family.
    - ``node_networks``: the CIDRs of the nodes' addresses, one per IP family.
    - ``routers``: this process's own addresses in the node networks.
    - ``instances``: the path prefix of the nodes' network namespaces. If it is empty, every node counts as existing.
    - ``proxies_read_annotation``: whether the nodes' proxies, which enforce source ranges, know their annotation.
    - ``needs_node_ports``: whether a relay leads from the machine to the Services' node ports.
    """

    name = "local"

    def __init__(
        self,
        pools: str,
        node_networks: str = "",
        routers: str = "",
        instances: str = "",
        *,
        proxies_read_annotation: bool = True,
        needs_node_ports: bool = False,
    ) -> None:
        self._proxies_read_annotation = proxies_read_annotation
        self._needs_node_ports = needs_node_ports
        nodes = by_family(node_networks)
        own_addresses = by_family(routers)
        self._families: dict[str, _Family] = {}
        for version, pool in by_family(pools).items():
            network = ipaddress.ip_network(nodes[version]) if version in nodes else None
            reserved = {parse_address(own_addresses.get(version), version), network[1]} if network else set()
            family = _Family(version, AddressPool(ipaddress.ip_network(pool)), network, reserved)
            self._families[f"IPv{version}"] = family
        self._instances = Path(instances) if instances else None
        self._routes = Routes()
        self.stand_ins: dict[str, dict[int, int]] = {}

    async def ensure_balancer(self, service: Object, nodes: Sequence[Object]) -> list[Object]:
        """Allocate and route an address for each of the Service's IP families that has a pool, and of which it admits
        clients. Return the ingress entries.
        """
        wanted = service["spec"].get("ipFamilies") or ["IPv4"]
        served = [self._families[name] for name in wanted if name in self._families]
        if not served:
            raise CloudError(f"the Service is {wanted[0]} only, and there is no load balancer pool for that family")
        if self._needs_node_ports:
            require_node_ports(service)
        served = self._admitting(service, served)
        for family in self._families.values():
            if family not in served:
                await self._release(family, _key(service))
        return [{"ip": str(await self._ensure_address(family, service, nodes))} for family in served]

    def _admitting(self, service: Object, families: list[_Family]) -> list[_Family]:
        """Return the families in which the Service's source ranges hold. Raises :class:`Unservable` if none is left."""
        if not sourceranges.written(service):
            return families
        if not self._proxies_read_annotation and not service["spec"].get("loadBalancerSourceRanges"):
            raise Unservable(
                f"upstream's kube-proxy ignores {source_ranges_field(service)}: use spec.loadBalancerSourceRanges"
            )
        if any(family.nodes is None for family in families):
            require_loopback_client(service)
        admitting = [family for family in families if sourceranges.serves_family(service, family.version)]
        if not admitting:
            raise Unservable(
                f"the Service is IPv{families[0].version}, and admits no such client: add a range of that family to "
                f"{source_ranges_field(service)}"
            )
        return admitting

    async def _ensure_address(self, family: _Family, service: Object, nodes: Sequence[Object]) -> Address:
        """Allocate the Service's address in one IP family, and route it to the nodes."""
        spec = service["spec"]
        requested = service["spec"].get("loadBalancerIP") or ""
        ingress = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
        current = next((ip for entry in ingress if (ip := parse_address(entry.get("ip"), family.version))), None)
        if len(spec.get("ipFamilies") or ()) > 1 and family.version not in by_family(requested):
            requested = ""  # loadBalancerIP is of the other family
        try:
            address = family.pool.claim(_key(service), requested, current)
        except Unavailable as error:
            raise CloudError(str(error)) from None
        if family.nodes is None:
            self.stand_ins[_key(service)] = _choose_stand_ins(service, address)
        else:
            hops = sorted({ip for node in nodes if (ip := family.node(node))})
            if spec.get("sessionAffinity") == "ClientIP":
                hops = self._single_hop(address, hops)
            await self._routes.ensure(address, hops)
        return address

    def _single_hop(self, address: Address, hops: list[Address]) -> list[Address]:
        """Choose one node, the current one if it still serves, because each node tracks session affinity on its own."""
        current = [hop for hop in self._routes.next_hops(address) if hop in hops]
        return (current or hops)[:1]

    async def delete_balancer(self, key: str) -> None:
        self.stand_ins.pop(key, None)
        for family in self._families.values():
            await self._release(family, key)

    async def _release(self, family: _Family, key: str) -> None:
        address = family.pool.release(key)
        if address is not None and family.nodes is not None:
            await self._routes.remove(address)

    def instance(self, node: str) -> Instance | None:
        if self._instances is not None:
            namespaces = {path.name for path in self._instances.parent.iterdir()}
            if self._instances.name + node not in namespaces:
                return None
        return Instance(f"local:///{node}", _TOPOLOGY_LABELS)


def _key(service: Object) -> str:
    return f"{service['metadata']['namespace']}/{service['metadata']['name']}"


def _first_unprivileged_port() -> int:
    """Return the lowest port that the cluster's user may open on the machine. Each network namespace has its own."""
    if not system.LINUX or has_root():
        return 0
    machine = netns.machine_network()
    read = _UNPRIVILEGED_PORT_START.read_text
    return int(machine.submit(read).result() if machine else read())


def _choose_stand_ins(service: Object, address: Address) -> dict[int, int]:
    """Give each port that the cluster's user may not open on the machine another: the one it has, or a free one."""
    lowest = _first_unprivileged_port()
    own = {port["port"] for port in service["spec"].get("ports") or ()}
    kept = standinports.of(service)
    chosen: dict[int, int] = {}
    for port in sorted((port for port in own if port < lowest), key=lambda port: (port not in kept, port)):
        taken = {*own, *chosen.values()}
        if kept.get(port, 0) >= lowest and kept[port] not in taken:
            chosen[port] = kept[port]
            continue
        free = (each for each in standinports.candidates(port, lowest) if each not in taken and _is_free(address, each))
        if not (stand_in := next(free, 0)):
            raise Unservable(f"listening on port {port} requires root, and no other port of {address} is free")
        chosen[port] = stand_in
    return chosen


def _is_free(address: Address, port: int) -> bool:
    machine = netns.machine_network()
    with machine.submit(socket.socket).result() if machine else socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((str(address), port))
        except OSError as error:
            return error.errno != errno.EADDRINUSE
    return True
