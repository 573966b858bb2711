"""The cloud of a cluster whose nodes are network namespaces of one machine, or programs of one user.

Its load balancer is the kernel's routing: an address of the pool has a route to each node that serves it, and connections are
spread over these. On a node the proxy's rules take it from there. Nothing is translated on the way, so a Service whose
``externalTrafficPolicy`` is Local sees who calls. Without networks of their own, nodes listen on loopback addresses, and there is
nothing to route.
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
from minik8s.componentbase.privileges import has_root

_UNPRIVILEGED = Path("/proc/sys/net/ipv4/ip_unprivileged_port_start")
_PLACE = {"topology.kubernetes.io/region": "local", "topology.kubernetes.io/zone": "local"}


@dataclass
class _Family:
    """The balancers' addresses of one IP family, and the network of the nodes that they lead to; None: there is nothing to route."""

    version: int
    pool: AddressPool
    nodes: ipaddress.IPv4Network | ipaddress.IPv6Network | None
    #: Neither we nor the machine, which has the first address, are a node. A route to us is refused, one to the machine comes back.
    others: set[Address | None]

    def node(self, node: Object) -> Address | None:
        """What a Node says of itself is a claim: it counts in the nodes' own network only."""
        assert self.nodes is not None
        claimed = (node.get("status") or {}).get("addresses") or ()
        found = (parsed(a.get("address"), self.version) for a in claimed if a.get("type") == "InternalIP")
        return next((ip for ip in found if ip is not None and ip in self.nodes and ip not in self.others), None)


class LocalCloud:
    """``pools`` and ``node_networks``: one for each IP family. ``routers`` are our own addresses among the nodes. ``instances``: what
    stands before a node's name in the path of its network namespace; empty: nodes have none, and all are there.
    """

    name = "local"

    def __init__(self, pools: str, node_networks: str = "", routers: str = "", instances: str = "") -> None:
        nodes, ours = by_family(node_networks), by_family(routers)
        self._families: dict[str, _Family] = {}
        for version, pool in by_family(pools).items():
            network = ipaddress.ip_network(nodes[version]) if version in nodes else None
            others = {parsed(ours.get(version), version), network[1]} if network else set()
            family = _Family(version, AddressPool(ipaddress.ip_network(pool)), network, others)
            self._families[f"IPv{version}"] = family
        self._instances = Path(instances) if instances else None
        self._routes = Routes()

    async def ensure_balancer(self, service: Object, nodes: Sequence[Object]) -> list[Object]:
        """An address for each of the Service's families that we have."""
        wanted = service["spec"].get("ipFamilies") or ["IPv4"]
        served = [self._families[name] for name in wanted if name in self._families]
        if not served:
            raise CloudError(f"it has {wanted[0]} addresses alone, and load balancers here have none")
        for family in self._families.values():
            if family not in served:
                await self._release(family, _key(service))
        return [{"ip": str(await self._lead(family, service, nodes))} for family in served]

    async def _lead(self, family: _Family, service: Object, nodes: Sequence[Object]) -> Address:
        spec, wish = service["spec"], service["spec"].get("loadBalancerIP") or ""
        if family.nodes is None:
            _may_listen(spec.get("ports") or ())
        points = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
        has = next((ip for p in points if (ip := parsed(p.get("ip"), family.version))), None)
        if len(spec.get("ipFamilies") or ()) > 1 and family.version not in by_family(wish):
            wish = ""  # it is about the other family
        try:
            address = family.pool.claim(_key(service), wish, has)
        except Unavailable as error:
            raise CloudError(str(error)) from None
        if family.nodes is not None:
            await self._routes.lead(address, sorted({ip for node in nodes if (ip := family.node(node))}))
        return address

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
    """Nodes that are programs of a plain user cannot have the ports of root."""
    first = int(_UNPRIVILEGED.read_text()) if not has_root() else 0
    low = sorted({port["port"] for port in ports if port["port"] < first})
    if low:
        raise CloudError(f"without root nobody can listen on port {low[0]}: use {first} or more, or the nodePort")
