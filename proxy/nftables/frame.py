"""The base chains, sets and maps of the nftables table, which exist regardless of Services."""

from collections.abc import Iterable
from functools import cache
from ipaddress import collapse_addresses, ip_network

from minik8s.proxy.nftables import names
from minik8s.proxy.nftables.family import FAMILIES
from minik8s.proxy.rules import MASQUERADE_MARK, Settings, names_loopback, node_port_networks
from minik8s.util.linux.nftcommands import Command, Hook, Set, Table
from minik8s.util.linux.nftvalues import ADDRESS, PORT, PROTOCOL

#: The statement that marks a packet for masquerading.
MASQUERADE = f"meta mark set meta mark | {MASQUERADE_MARK}"

#: In the order in which a packet meets them.
_HOOKS = {
    "filter-prerouting-pre-dnat": Hook("filter", "prerouting", -110),
    "filter-output-pre-dnat": Hook("filter", "output", -110),
    "nat-prerouting": Hook("nat", "prerouting", -100),
    "nat-output": Hook("nat", "output", -100),
    "filter-input": Hook("filter", "input", 0),
    "filter-forward": Hook("filter", "forward", 0),
    "filter-output": Hook("filter", "output", 0),
    "nat-postrouting": Hook("nat", "postrouting", 100),
}


def networks(texts: Iterable[str]) -> list[str]:
    """Collapse CIDRs into as few as possible, because the intervals of an nftables set may not overlap."""
    return [str(network) for network in collapse_addresses(map(ip_network, texts))]  # type: ignore[type-var]


@cache
def shared_sets(family: int) -> dict[str, Set]:
    """Return the sets and maps whose elements come from Services, by name."""
    address = ADDRESS[family]
    port = (PROTOCOL, PORT)
    place = (address, *port)
    unserved = "vmap to drop or reject packets to {} with no endpoints"
    sets = (
        Set(names.CLUSTER_IPS, [address], comment="Active ClusterIPs"),
        Set(names.HAIRPINS, [address, *place], comment="service hairpin connections"),
        Set(names.SERVICE_IPS, place, True, comment="ClusterIP, ExternalIP and LoadBalancer IP traffic"),
        Set(names.NODE_PORTS, port, True, comment="NodePort traffic"),
        Set(names.FIREWALL_IPS, place, True, comment="destinations that are subject to LoadBalancerSourceRanges"),
        Set(names.UNSERVED_IPS, place, True, comment=unserved.format("services")),
        Set(names.UNSERVED_NODE_PORTS, port, True, comment=unserved.format("service nodeports")),
    )
    return {each.name: each for each in sets}


def frame(settings: Settings, service_cidrs: Iterable[str], present: Iterable[str] = ()) -> list[Command]:
    """Return the commands that replace the table's fixed part. ``present`` has the chains that the kernel has."""
    table = Table(settings.family, names.TABLE)
    node_ports = Set(
        names.NODE_PORT_IPS, [ADDRESS[settings.family]], flags=["interval"], comment="IPs that accept NodePort traffic"
    )
    chains = _chains(settings, service_cidrs)
    return [
        table.add("rules for kube-proxy"),
        *map(table.add_set, (node_ports, *shared_sets(settings.family).values())),
        *table.replace_intervals(node_ports, _node_port_ips(settings)),
        *(table.add_chain(name, _HOOKS.get(name)) for name in chains),
        *(table.flush_chain(name) for name in sorted({*present, *chains}) if not names.is_ports(name)),
        *(command for name, rules in chains.items() for command in table.add_rules(name, rules)),
    ]


def _node_port_ips(settings: Settings) -> list[str]:
    """Return the networks that accept NodePort traffic: the configured ones, or else all addresses."""
    if not settings.node_port_addresses:
        return [FAMILIES[settings.family].everywhere]
    return networks(node_port_networks(settings))


def _chains(settings: Settings, service_cidrs: Iterable[str]) -> dict[str, list[str]]:
    family = FAMILIES[settings.family]
    ip = family.name
    outsiders = []
    if settings.masquerade_all:
        outsiders = [f'{ip} daddr @cluster-ips {MASQUERADE} comment "masquerade all clusterIP traffic"']
    elif settings.cluster_cidr:
        outsiders = [
            f"{ip} daddr @cluster-ips {ip} saddr != {settings.cluster_cidr} {MASQUERADE} "
            'comment "masquerade clusterIP traffic from outside cluster"'
        ]
    unallocated = []
    if cidrs := ", ".join(networks(service_cidrs)):
        # An address that the node has itself is not unallocated: the cluster's DNS answers there.
        unallocated = [
            f'{ip} daddr {{ {cidrs} }} fib daddr type != local drop comment "Drop traffic to unallocated ClusterIPs"'
        ]
    to_node_port = f"{ip} daddr @nodeport-ips"
    localnet = []
    if settings.localhost_node_ports and names_loopback(settings.node_port_addresses):
        # With route_localnet, 127.0.0.0/8 would be reachable from outside.
        localnet = [
            f'{ip} daddr {family.loopback} iifname != "lo" ct state != {{ established, related }} '
            'ct status & dnat == 0 drop comment "block incoming localnet connections"'
        ]
    else:
        to_node_port += f" {ip} daddr != {family.loopback}"
    port = "meta l4proto . th dport"
    place = f"{ip} daddr . {port}"
    return {
        "filter-prerouting-pre-dnat": ["ct state new jump firewall-check"],
        "filter-output-pre-dnat": ["ct state new jump firewall-check"],
        "nat-prerouting": ["jump services"],
        "nat-output": ["jump services"],
        "filter-input": [
            *localnet,
            "ct state new jump nodeport-endpoints-check",
            "ct state new jump service-endpoints-check",
        ],
        "filter-forward": ["ct state new jump service-endpoints-check", "ct state new jump cluster-ips-check"],
        "filter-output": ["ct state new jump service-endpoints-check", "ct state new jump cluster-ips-check"],
        "nat-postrouting": ["jump masquerading"],
        "firewall-check": [f"{place} vmap @firewall-ips"],
        "services": [
            *outsiders,
            f"{place} vmap @service-ips",
            f"{to_node_port} fib daddr type local {port} vmap @service-nodeports",
        ],
        "service-endpoints-check": [f"{place} vmap @no-endpoint-services"],
        "nodeport-endpoints-check": [f"{to_node_port} {port} vmap @no-endpoint-nodeports"],
        "reject-chain": ["reject"],
        "cluster-ips-check": [
            f'{ip} daddr @cluster-ips reject comment "Reject traffic to invalid ports of ClusterIPs"',
            *unallocated,
        ],
        "masquerading": [
            f"meta mark & {MASQUERADE_MARK} != 0 meta mark set meta mark ^ {MASQUERADE_MARK} masquerade fully-random",
            f"ct status dnat {ip} saddr . {place} @hairpin-connections masquerade fully-random",
        ],
    }
