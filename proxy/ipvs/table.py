"""The nftables table that masquerades and filters for IPVS. It is written over netlink, so it needs no program.

Its rules look connections up in sets, and so do not grow with the number of Services, but for source ranges. A
*place* is an address, a protocol and a port. The filter chains run before IPVS takes a packet; masquerading comes
after it, and therefore looks at the connection's original destination.
"""

import socket
import struct
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_network

from minik8s.proxy.ipvs import TABLE
from minik8s.proxy.ipvs.servers import Access, Place, Server
from minik8s.proxy.rules import Settings
from minik8s.util.linux import nft, nftables, nftsets
from minik8s.util.linux.nftables import ACCEPT, DROP, ESTABLISHED, Chain

#: IPVS takes the node's own packets at -99.
_BEFORE_IPVS_OUTPUT = -110
_PROTOCOLS = {"tcp": socket.IPPROTO_TCP, "udp": socket.IPPROTO_UDP, "sctp": 132}
#: ``ct state != established,related``
_NEW = (
    nft.conntrack(nft.NFT_CT_STATE, None)
    + nft.mask(struct.pack("=I", nft.CT_STATE_ESTABLISHED | nft.CT_STATE_RELATED))
    + nft.compare(bytes(4))
)
#: With random source ports, so that simultaneous connections do not race for one.
_MASQUERADE = nft.expression("masq", nft.number(nft.NFTA_MASQ_FLAGS, nft.NF_NAT_RANGE_PROTO_RANDOM_FULLY))


@dataclass(frozen=True, slots=True)
class Content:
    """What the table depends on. Of the endpoints, that is only the addresses of those that may be on this node."""

    settings: Settings
    access: Mapping[Place, Access]
    source_ranges: Mapping[Place, tuple[str, ...]]
    #: The addresses that the node has only for the sake of IPVS.
    bound: Collection[str]
    local_endpoints: Collection[str]
    health_check_ports: Collection[int] = ()

    @classmethod
    def of(cls, servers: Mapping[Place, Server], bound: Collection[str], settings: Settings) -> Content:
        return cls(
            settings,
            {place: server.access for place, server in servers.items()},
            {place: server.source_ranges for place, server in servers.items() if server.source_ranges},
            bound,
            {e.ip for server in servers.values() for e in server.endpoints if e.local or not e.has_node_name},
            {server.health_check_node_port for server in servers.values() if server.health_check_node_port},
        )


def write(content: Content) -> None:
    """Replace the table in one transaction. Raises OSError."""
    ip = nftsets.FAMILIES[content.settings.family]
    chains = {
        Chain(TABLE, "input", nftables.INPUT, family=ip.table): _input_rules(content, ip),
        Chain(TABLE, "output", nftables.OUTPUT, _BEFORE_IPVS_OUTPUT, family=ip.table): _output_rules(content, ip),
        Chain(TABLE, "postrouting", nftables.POSTROUTING, nftables.SRCNAT, "nat", family=ip.table): _nat_rules(
            content.settings, ip
        ),
    }
    with nftables.Nftables() as kernel:
        kernel.replace_table(chains, _sets(content, ip))


def _sets(content: Content, ip: nftsets.Family) -> list[nftsets.Change]:
    def places(*wanted: Access) -> list[tuple[bytes, ...]]:
        return [_key(place, ip) for place, access in content.access.items() if access in wanted]

    place = (ip.address, nftsets.PROTOCOL, nftsets.PORT)
    sets: dict[str, tuple[Sequence[nftsets.KeyType], Sequence[Sequence[bytes]]]] = {
        "virtual-servers": (place, places(*Access)),
        "cluster-ips": (place, places(Access.CLUSTER_IP)),
        "masqueraded": (place, places(Access.EXTERNAL)),
        "insiders-only": (place, places(Access.INSIDERS_ONLY)),
        "bound-ips": ((ip.address,), [(ip.packed(address),) for address in content.bound]),
        "health-check-ports": ((nftsets.PORT,), [(port.to_bytes(2),) for port in content.health_check_ports]),
        "hairpins": ((ip.address, ip.address), [(ip.packed(address),) * 2 for address in content.local_endpoints]),
    }
    return [change for name, values in sets.items() for change in nftsets.declare(ip.table, TABLE, name, *values)]


def _key(place: Place, ip: nftsets.Family) -> tuple[bytes, bytes, bytes]:
    return ip.packed(place.ip), bytes([_PROTOCOLS[place.protocol]]), place.port.to_bytes(2)


def _destination(ip: nftsets.Family) -> tuple[nftsets.Field, ...]:
    return ip.daddr, nftsets.L4PROTO, nftsets.DPORT


def _to(place: Place, ip: nftsets.Family) -> bytes:
    return b"".join(map(nftsets.equals, _destination(ip), _key(place, ip), strict=False))


def _input_rules(content: Content, ip: nftsets.Family) -> list[bytes]:
    rules = []
    if content.settings.cluster_cidr:
        is_outsider = nftsets.lookup("insiders-only", *_destination(ip)) + _from_outside(content.settings, ip)
        rules.append(is_outsider + _NEW + DROP)
    # As upstream, source ranges hold for open connections too.
    return [*rules, *_source_range_rules(content, ip), ESTABLISHED + ACCEPT, *_bound_ip_rules(ip)]


def _output_rules(content: Content, ip: nftsets.Family) -> list[bytes]:
    # The node calls from the load balancer's address. A range that happens to cover that does not admit the node.
    closed = [place for place, ranges in content.source_ranges.items() if place.ip not in ranges]
    return [
        *(_to(place, ip) + nftsets.equals(ip.saddr, ip.packed(place.ip)) + DROP for place in closed),
        ESTABLISHED + ACCEPT,
        *_source_range_rules(content, ip),
        *_bound_ip_rules(ip),
    ]


def _source_range_rules(content: Content, ip: nftsets.Family) -> list[bytes]:
    rules = []
    for place, ranges in content.source_ranges.items():
        match = _to(place, ip)
        rules += [match + nftsets.within(ip.saddr, ip_network(network)) + ACCEPT for network in ranges]
        rules.append(match + DROP)
    return rules


def _bound_ip_rules(ip: nftsets.Family) -> list[bytes]:
    """Keep the Services' addresses from leading to the node's own listeners, but for load balancers' health checks."""
    is_tcp = nftsets.equals(nftsets.L4PROTO, bytes([socket.IPPROTO_TCP]))
    return [
        nftsets.lookup("virtual-servers", *_destination(ip)) + ACCEPT,
        is_tcp + nftsets.lookup("health-check-ports", nftsets.DPORT) + ACCEPT,
        nftsets.lookup("bound-ips", ip.daddr) + ip.reject,
    ]


def _nat_rules(settings: Settings, ip: nftsets.Family) -> list[bytes]:
    place = (ip.original_daddr, nftsets.ORIGINAL_PROTOCOL, nftsets.ORIGINAL_DPORT)
    is_virtual = nftsets.lookup("virtual-servers", *place)
    matches = [
        nftsets.lookup("masqueraded", *place),
        is_virtual + nftsets.lookup("bound-ips", ip.saddr),  # the node's own packets come from the Service's address
        is_virtual + nftsets.lookup("hairpins", ip.saddr, ip.daddr),
    ]
    if settings.masquerade_all:
        matches.append(nftsets.lookup("cluster-ips", *place))
    elif settings.cluster_cidr:
        matches.append(nftsets.lookup("cluster-ips", *place) + _from_outside(settings, ip))
    else:
        matches.append(nftsets.lookup("cluster-ips", *place) + nftsets.LOCAL_SOURCE)
    return [match + _MASQUERADE for match in matches]


def _from_outside(settings: Settings, ip: nftsets.Family) -> bytes:
    """Match the packets that do not come from a pod. The pods' range must be known."""
    return nftsets.within(ip.saddr, ip_network(settings.cluster_cidr), negate=True)
