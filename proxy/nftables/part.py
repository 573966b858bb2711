"""Generates the nftables chains and map elements of one Service port, without I/O.

The rules match upstream's, except that a few endpoints need no map.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from minik8s.proxy.endpoint import Categories, Endpoint, categorize
from minik8s.proxy.nftables import names
from minik8s.proxy.nftables.family import FAMILIES
from minik8s.proxy.nftables.frame import MASQUERADE, networks
from minik8s.proxy.rules import Settings
from minik8s.proxy.service import ServicePort

#: The longest comment that nftables accepts.
_LONGEST_COMMENT = 128
#: So few endpoints get a rule each. The kernel searches all of a table's maps to add one, which is quadratic in all.
_MOST_WITHOUT_MAP = 8


class Element(NamedTuple):
    """What an element of a shared map has besides its key. That of a set has nothing."""

    verdict: str = ""
    comment: str = ""


@dataclass(slots=True)
class Part:
    """What one Service port adds to the nftables table.

    - ``elements`` maps (name of a shared set or map, element key) to the rest of the element.
    - ``chains`` has the port's own chains and their rules.
    - ``affinity`` lists the names of its session affinity sets.
    """

    elements: dict[tuple[str, str], Element] = field(default_factory=dict)
    chains: dict[str, list[str]] = field(default_factory=dict)
    affinity: list[str] = field(default_factory=list)


def part(port: ServicePort, endpoints: Sequence[Endpoint], settings: Settings) -> Part:
    """Return the chains, sets and map elements for one Service port."""
    # Skip loopback endpoints: they would expose services that are local to the node.
    routable = [e for e in endpoints if not (e.ip.startswith("127.") or e.ip == "::1")]
    return _PartBuilder(port, categorize(routable, port, settings.zone), settings).write()


def _canonical(ip: str) -> str:
    """Spell an address as the keys that are read from the kernel do."""
    return str(ip_address(ip)) if ":" in ip else ip


class _PartBuilder:
    """Builds the :class:`Part` of one Service port from its usable endpoints."""

    def __init__(self, port: ServicePort, endpoints: Categories, settings: Settings) -> None:
        self._port = port
        self._endpoints = endpoints
        self._settings = settings
        self._ip = FAMILIES[settings.family].name
        name = names.of_port(port)
        self._cluster = f"service-{name}"
        self._local = f"local-{name}"
        self._external = f"external-{name}"
        self._firewall = f"firewall-{name}"
        self._has_internal = endpoints.any and not (port.internal_local and not endpoints.local)
        self._has_external = endpoints.any and not (port.external_local and not endpoints.local)
        self._part = Part()

    def write(self) -> Part:
        port = self._port
        endpoints = self._endpoints
        self._capture_cluster_ip()
        for ip in (*port.external_ips, *port.load_balancer_ips):
            self._capture_external(names.SERVICE_IPS, names.UNSERVED_IPS, self._map_key(ip))
        if port.node_port:
            self._capture_external(names.NODE_PORTS, names.UNSERVED_NODE_PORTS, f"{port.protocol} . {port.node_port}")
        if port.load_balancer_ips and port.source_ranges:
            self._restrict_source_ranges()
        if endpoints.any and port.externally_accessible:
            self._part.chains[self._external] = list(self._external_rules())
        if endpoints.cluster and port.uses_cluster_endpoints:
            self._part.chains[self._cluster] = list(self._balancing_rules(endpoints.cluster))
        if endpoints.local and port.uses_local_endpoints:
            self._part.chains[self._local] = list(self._balancing_rules(endpoints.local))
        for endpoint in endpoints.reachable:
            self._add_endpoint(endpoint)
        return self._part

    # --- matching Service traffic ---

    def _map_key(self, ip: str) -> str:
        return f"{_canonical(ip)} . {self._port.protocol} . {self._port.port}"

    def _reject_or_drop(self, map_name: str, key: str) -> None:
        """Add a verdict that rejects traffic if there are no endpoints, and drops it if there are only remote ones."""
        verdict = "drop" if self._endpoints.any else "goto reject-chain"
        self._part.elements[map_name, key] = Element(verdict, self._port.name[:_LONGEST_COMMENT])

    def _capture_cluster_ip(self) -> None:
        key = self._map_key(self._port.cluster_ip)
        self._part.elements[names.CLUSTER_IPS, _canonical(self._port.cluster_ip)] = Element()
        if self._has_internal:
            chain = self._local if self._port.internal_local else self._cluster
            self._part.elements[names.SERVICE_IPS, key] = Element(f"goto {chain}")
        else:
            self._reject_or_drop(names.UNSERVED_IPS, key)

    def _capture_external(self, served: str, unserved: str, key: str) -> None:
        """Add the verdict map elements for an external IP, load-balancer IP or NodePort, whose map key is ``key``.

        If there are endpoints, the map named ``served`` sends its traffic to the port's external chain. The map
        named ``unserved`` rejects the traffic if there are none. With ``externalTrafficPolicy: Local`` and only
        remote endpoints, it drops external traffic while pod traffic is still served.
        """
        if self._endpoints.any:
            self._part.elements[served, key] = Element(f"goto {self._external}")
        if not self._has_external:
            self._reject_or_drop(unserved, key)

    def _restrict_source_ranges(self) -> None:
        port = self._port
        sources = [ip_network(source) for source in self._port.source_ranges]
        node_ip = ip_address(self._settings.node_ip) if self._settings.node_ip else None
        if node_ip is not None and any(node_ip in source for source in sources):
            # If the load-balancer IP is local, this node's own traffic to it has that IP as its source.
            sources += map(ip_network, port.load_balancer_ips)
        allowed = ", ".join(networks(map(str, sources)))
        self._part.chains[self._firewall] = [f"{self._ip} saddr != {{ {allowed} }} drop"]
        for ip in port.load_balancer_ips:
            self._part.elements[names.FIREWALL_IPS, self._map_key(ip)] = Element(f"goto {self._firewall}")

    # --- choosing an endpoint ---

    def _external_rules(self) -> Iterable[str]:
        if not self._port.external_local:
            # The endpoint may be on another node, which must answer through this one.
            yield f'{MASQUERADE} comment "masquerade"'
        else:
            # Traffic from pods and from the node is not external, so it may use any endpoint.
            if cidr := self._settings.cluster_cidr:
                yield f'{self._ip} saddr {cidr} goto {self._cluster} comment "short-circuit pod traffic"'
            yield f'fib saddr type local {MASQUERADE} comment "masquerade local traffic"'
            yield f'fib saddr type local goto {self._cluster} comment "short-circuit local traffic"'
        if self._has_external:
            yield f"goto {self._local if self._port.external_local else self._cluster}"

    def _balancing_rules(self, endpoints: Sequence[Endpoint]) -> Iterable[str]:
        """Yield the rules that pick an endpoint. With session affinity they go through the endpoint's chain, which
        records the client.
        """
        count = len(endpoints)
        endpoint_names = [names.of_endpoint(self._port, endpoint) for endpoint in endpoints]
        if self._port.affinity_seconds:
            yield from (f"{self._ip} saddr @{names.AFFINITY}{name} goto endpoint-{name}" for name in endpoint_names)
            entries = ", ".join(f"{number} : goto endpoint-{name}" for number, name in enumerate(endpoint_names))
            yield f"numgen random mod {count} vmap {{ {entries} }}"
        elif count <= _MOST_WITHOUT_MAP:
            for number, endpoint in enumerate(endpoints[:-1]):
                yield f"numgen random mod {count - number} == 0 {self._dnat_rule(endpoint)}"
            yield self._dnat_rule(endpoints[-1])
        else:
            entries = ", ".join(f"{number} : {e.ip} . {e.port}" for number, e in enumerate(endpoints))
            yield (
                f"meta l4proto {self._port.protocol} dnat {self._ip} addr . port to "
                f"numgen random mod {count} map {{ {entries} }}"
            )

    def _dnat_rule(self, endpoint: Endpoint) -> str:
        return f"meta l4proto {self._port.protocol} dnat to {endpoint.address}"

    def _add_endpoint(self, endpoint: Endpoint) -> None:
        """Add an endpoint's hairpin element and, with session affinity, its set and chain."""
        if endpoint.local:
            # A pod that reaches itself through its Service must not see its own address as the source.
            ip = _canonical(endpoint.ip)
            key = f"{ip} . {ip} . {self._port.protocol} . {endpoint.port}"
            self._part.elements[names.HAIRPINS, key] = Element()
        if seconds := self._port.affinity_seconds:
            name = names.of_endpoint(self._port, endpoint)
            self._part.affinity.append(names.AFFINITY + name)
            # The timeout is set in the rule, because a set's own timeout cannot be changed.
            remember = f"update @{names.AFFINITY}{name} {{ {self._ip} saddr timeout {seconds}s }}"
            self._part.chains[f"endpoint-{name}"] = [remember, self._dnat_rule(endpoint)]
