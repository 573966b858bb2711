"""The endpoints of a Service port, and their selection by traffic policy and topology.

Upstream: ``pkg/proxy/topology.go``.
"""

import socket
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from minik8s.apimachinery import v1
from minik8s.apimachinery.addresses import address
from minik8s.net.hollowaddress import is_hollow_endpoint
from minik8s.proxy.service import ServicePort


@dataclass(frozen=True, slots=True)
class Endpoint:
    ip: str
    port: int
    local: bool
    ready: bool
    serving: bool
    terminating: bool
    zones: frozenset[str] = frozenset()
    """Zones whose clients should use it; empty when it carries no hints."""
    node_hinted: bool = False
    """Whether the endpoint has ``hints.forNodes``."""
    for_this_node: bool = False
    has_node_name: bool = True
    """A hand-written EndpointSlice may not say where the endpoint is."""

    @property
    def address(self) -> str:
        return f"[{self.ip}]:{self.port}" if ":" in self.ip else f"{self.ip}:{self.port}"


type PortKey = tuple[str, str]  # (port name, protocol)


def slice_endpoints(endpoint_slice: v1.EndpointSlice, node_name: str, family: int = 4) -> dict[PortKey, list[Endpoint]]:
    """Return an EndpointSlice's endpoints grouped by port; empty if the slice is of the other IP family.

    Pods of hollow nodes run no program and are left out, so a Service that has no others refuses connections.
    """
    by_port: dict[PortKey, list[Endpoint]] = {}
    if endpoint_slice.get("addressType") != f"IPv{family}":
        return by_port
    for port in endpoint_slice.get("ports") or ():
        if not port.get("port") or not isinstance(port["port"], int):
            continue
        key = (port.get("name") or "", (port.get("protocol") or "TCP").lower())
        by_port.setdefault(key, []).extend(
            _endpoint(entry, str(ip), port["port"], node_name)
            for entry in endpoint_slice.get("endpoints") or ()
            if (ip := address(next(iter(entry.get("addresses") or ()), None), family))
            and not is_hollow_endpoint(entry, str(ip))
        )
    return by_port


def _endpoint(entry: v1.Endpoint, ip: str, port: int, node_name: str) -> Endpoint:
    conditions = entry.get("conditions") or {}
    zone_hints = (entry.get("hints") or {}).get("forZones") or ()
    hinted_nodes = [hint["name"] for hint in (entry.get("hints") or {}).get("forNodes") or ()]
    return Endpoint(
        ip=ip,
        port=port,
        local=bool(entry.get("nodeName")) and entry["nodeName"] == node_name,
        ready=conditions.get("ready") is not False,
        serving=conditions.get("serving") is not False,
        terminating=bool(conditions.get("terminating")),
        zones=frozenset(hint["name"] for hint in zone_hints),
        node_hinted=bool(hinted_nodes),
        for_this_node=node_name in hinted_nodes,
        has_node_name=bool(entry.get("nodeName")),
    )


def merged(parts: Iterable[Sequence[Endpoint]]) -> list[Endpoint]:
    """Merge endpoint lists into one, sorted and unique by address.

    A new pod may have the address of a terminating one, so an entry that is not terminating wins, and then a ready one.
    """
    best: dict[str, Endpoint] = {}
    for part in parts:
        for endpoint in part:
            previous = best.get(endpoint.address)
            if previous is None or _precedence(endpoint) > _precedence(previous):
                best[endpoint.address] = endpoint
    return sorted(best.values(), key=lambda e: (_packed_ip(e.ip), e.port))


def _precedence(endpoint: Endpoint) -> tuple[bool, bool, bool]:
    return not endpoint.terminating, endpoint.ready, endpoint.serving


def _packed_ip(ip: str) -> bytes:
    return socket.inet_pton(socket.AF_INET6 if ":" in ip else socket.AF_INET, ip)


@dataclass(frozen=True, slots=True)
class Categories:
    """The usable endpoints of a Service port, by traffic policy.

    - ``cluster`` has those for the Cluster policy.
    - ``local`` has those on this node, for the Local policy.
    - ``reachable`` is the union of the two.
    - ``any`` says whether some node has a usable endpoint; if none has, traffic is rejected instead of dropped.
    """

    cluster: list[Endpoint]
    local: list[Endpoint]
    reachable: list[Endpoint]
    any: bool


def categorize(endpoints: Sequence[Endpoint], port: ServicePort, zone: str = "") -> Categories:
    """Group endpoints by traffic policy. Ready endpoints are preferred; serving, terminating ones are the fallback."""
    ready = [e for e in endpoints if e.ready]
    terminating = [e for e in endpoints if e.serving and e.terminating and not e.ready]
    cluster: list[Endpoint] = []
    local: list[Endpoint] = []
    has_endpoints = False
    if port.uses_cluster_endpoints:
        cluster = _for_node(ready) or _in_zone(ready, zone) or terminating
        has_endpoints = bool(cluster)
    if port.uses_local_endpoints:
        has_endpoints = has_endpoints or bool(ready or terminating)
        local = [e for e in ready if e.local] or [e for e in terminating if e.local]
    addresses = {e.address for e in cluster}
    return Categories(cluster, local, cluster + [e for e in local if e.address not in addresses], has_endpoints)


def _for_node(ready: list[Endpoint]) -> list[Endpoint]:
    """Return the endpoints hinted for this node, provided that every ready endpoint has a node hint."""
    return [e for e in ready if e.for_this_node] if all(e.node_hinted for e in ready) else []


def _in_zone(ready: list[Endpoint], zone: str) -> list[Endpoint]:
    """Return the endpoints hinted for ``zone``, or all of them if any lacks hints or none matches."""
    if not zone or not all(e.zones for e in ready):
        return ready
    return [e for e in ready if zone in e.zones] or ready
