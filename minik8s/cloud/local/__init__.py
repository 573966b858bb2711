"""The cloud provider for clusters whose nodes are network namespaces or rootless processes on one machine.

Its load balancer is a multipath kernel route from a pool address to the serving nodes, where kube-proxy's rules take
over. There is no NAT, so a Service with ``externalTrafficPolicy: Local`` sees the client's address. Nodes without
their own network listen on loopback addresses, and need no routes.
"""

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from minik8s.apimachinery.addresses import address as parsed
from minik8s.apimachinery.addresses import by_family
from minik8s.apimachinery.addresspool import Address, AddressPool, Unavailable
from minik8s.apimachinery.meta import Object
from minik8s.cloud.local.routes import Routes
from minik8s.cloud.provider import CloudError, Instance
from minik8s.componentbase.host import system
from minik8s.componentbase.linux.privileges import has_root

_UNPRIVILEGED = Path("/proc/sys/net/ipv4/ip_unprivileged_port_start")
_PLACE = {"topology.kubernetes.io/region": "local", "topology.kubernetes.io/zone": "local"}


@dataclass
class _Family:
    """The load balancer address pool of one IP family, and its node network (None if no routes are needed)."""

    version: int
    pool: AddressPool
    nodes: ipaddress.IPv4Network | ipaddress.IPv6Network | None
    #: Addresses that are not nodes: ours, to which a route is refused, and the host's (the first), to which a route
    #: would loop.
    others: set[Address | None]

    def node(self, node: Object) -> Address | None:
        """Return the Node's InternalIP if it lies in the node network; a Node could report any address."""
        assert self.nodes is not None
        claimed = (node.get("status") or {}).get("addresses") or ()
        found = (parsed(a.get("address"), self.version) for a in claimed if a.get("type") == "InternalIP")
        return next((ip for ip in found if ip is not None and ip in self.nodes and ip not in self.others), None)


class LocalCloud:
    """The cloud provider for a cluster on one machine: it allocates load balancer addresses and routes them to nodes.

    - ``pools``: the CIDRs of load balancer addresses, one per IP family.
    - ``node_networks``: the CIDRs of the nodes' addresses, one per IP family.
    - ``routers``: this process's own addresses in the node networks.
    - ``instances``: the path prefix of the nodes' network namespaces. If it is empty, every node counts as existing.
    """

    name = "local"

    def __init__(self, pools: str, node_networks: str = "", routers: str = "", instances: str = "") -> None:
        nodes = by_family(node_networks)
        ours = by_family(routers)
        self._families: dict[str, _Family] = {}
        for version, pool in by_family(pools).items():
            network = ipaddress.ip_network(nodes[version]) if version in nodes else None
            others = {parsed(ours.get(version), version), network[1]} if network else set()
            family = _Family(version, AddressPool(ipaddress.ip_network(pool)), network, others)
            self._families[f"IPv{version}"] = family
        self._instances = Path(instances) if instances else None
        self._routes = Routes()

    async def ensure_balancer(self, service: Object, nodes: Sequence[Object]) -> list[Object]:
        """Allocate and route an address for each of the Service's IP families that has a pool. Return the ingress
        entries.
        """
        wanted = service["spec"].get("ipFamilies") or ["IPv4"]
        served = [self._families[name] for name in wanted if name in self._families]
        if not served:
            raise CloudError(f"the Service is {wanted[0]} only, and there is no load balancer pool for that family")
        for family in self._families.values():
            if family not in served:
                await self._release(family, _key(service))
        return [{"ip": str(await self._ensure_address(family, service, nodes))} for family in served]

    async def _ensure_address(self, family: _Family, service: Object, nodes: Sequence[Object]) -> Address:
        spec = service["spec"]
        wish = service["spec"].get("loadBalancerIP") or ""
        if family.nodes is None:
            _may_listen(spec.get("ports") or ())
        points = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
        has = next((ip for p in points if (ip := parsed(p.get("ip"), family.version))), None)
        if len(spec.get("ipFamilies") or ()) > 1 and family.version not in by_family(wish):
            wish = ""  # loadBalancerIP is of the other family
        try:
            address = family.pool.claim(_key(service), wish, has)
        except Unavailable as error:
            raise CloudError(str(error)) from None
        if family.nodes is not None:
            hops = sorted({ip for node in nodes if (ip := family.node(node))})
            if spec.get("sessionAffinity") == "ClientIP":
                hops = self._single_hop(address, hops)
            await self._routes.lead(address, hops)
        return address

    def _single_hop(self, address: Address, hops: list[Address]) -> list[Address]:
        """Choose one node, the current one if it still serves: each node remembers only its own clients' pods."""
        current = [hop for hop in self._routes.next_hops(address) if hop in hops]
        return (current or hops)[:1]

    async def delete_balancer(self, key: str) -> None:
        for family in self._families.values():
            await self._release(family, key)

    async def _release(self, family: _Family, key: str) -> None:
        address = family.pool.release(key)
        if address is not None and family.nodes is not None:
            await self._routes.remove(address)

    def instance(self, node: str) -> Instance | None:
        folder, prefix = (self._instances.parent, self._instances.name) if self._instances else (None, "")
        if folder is not None and prefix + node not in {path.name for path in folder.iterdir()}:
            return None
        return Instance(f"local:///{node}", _PLACE)


def _key(service: Object) -> str:
    return f"{service['metadata']['namespace']}/{service['metadata']['name']}"


def _may_listen(ports: Sequence[Object]) -> None:
    """Raise CloudError if a port is privileged and the nodes run without root."""
    first = int(_UNPRIVILEGED.read_text()) if system.LINUX and not has_root() else 0
    low = sorted({port["port"] for port in ports if port["port"] < first})
    if low:
        raise CloudError(f"listening on port {low[0]} requires root: use {first} or more, or the nodePort")
