"""How pods of several machines reach each other: routes from machine to machine, and whom the packet filter lets through.

    first machine 192.168.1.1 ────────────────── second machine 192.168.1.2
      10.64.0.0/16 but for what is over there      its pods: 10.64.130.0/24
      └─ mk8s0: nodes, their pods                  └─ cbr0: the pods

A node of the first machine sends what is not its own to that machine, and it on to the right one. Between neighbours packets travel
as they are, where a router is between them in a tunnel (:mod:`.tunnels`); of machines that have a key they are encrypted
(:mod:`.wireguard`). Addresses and networks are claims of the Nodes: each was parsed, and the networks were granted
(:mod:`apimachinery.podnetworks`).
"""

import json
import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from ipaddress import IPv4Address
from typing import Any

from minik8s.apimachinery import podnetworks
from minik8s.apimachinery.addresses import ipv4, ipv4_network
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import tunnels, wireguard
from minik8s.cluster.networking import network
from minik8s.cluster.spec import Spec

#: "Who made this route", in the terms of /etc/iproute2/rt_protos: a number that nobody has registered.
_PROTOCOL = "97"
_PODS = "cbr0"
#: The rule that leads to a cluster's own chain (:mod:`cluster.networking.network`).
_CLUSTERS = re.compile(r"-A FORWARD -j MK8S-\d+")
#: What a kubelet and a proxy leave in the tables of a machine whose own network they use. The proxy's are its own to remove.
_LEFTOVER_CHAINS = (("nat", "MK8S-MASQ"), ("nat", "MK8S-HOSTPORTS"))


@dataclass(frozen=True)
class RoutingState:
    """``routes``: network -> machine. ``rules`` judge what is forwarded to pods, without the chain's name.

    ``end``: of our tunnels. ``encrypted``: of WireGuard, where somebody uses it.
    """

    routes: dict[str, str]
    rules: tuple[str, ...]
    end: tunnels.VxlanEndpoint
    encrypted: wireguard.WireGuardInterface | None = None


def internal_ip(node: dict[str, Any]) -> IPv4Address | None:
    addresses = (node.get("status") or {}).get("addresses") or ()
    found = (ipv4(a.get("address")) for a in addresses if a.get("type") == "InternalIP")
    return next((ip for ip in found if ip is not None), None)


def remote_nodes(spec: Spec, nodes: Iterable[dict[str, Any]]) -> dict[str, IPv4Address]:
    """Nodes on other machines, seen from the first one or from one that joined: their addresses."""
    ours = ipv4_network(spec.subnet)
    found = {node["metadata"]["name"]: internal_ip(node) for node in nodes}
    return {
        name: ip
        for name, ip in found.items()
        if ip is not None and name not in spec.node_names and ours is not None and ip not in ours
    }


def for_first_host(spec: Spec, nodes: list[dict[str, Any]]) -> RoutingState:
    """On the machine where the cluster began: to the pods of each machine that joined, and from there to all nodes and pods here."""
    granted = podnetworks.granted(nodes, ipv4_network(spec.cluster_cidr))
    keys = wireguard.keys(spec, nodes) if (asked := spec.settings.get("wireguard")) else {}
    others = {name: ip for name, ip in remote_nodes(spec, nodes).items() if name not in keys}
    routes = {str(granted[name]): str(ip) for name, ip in others.items() if name in granted}
    sources = sorted({*routes, *(f"{ip}/32" for ip in others.values())})
    rules = [f"-o {spec.bridge} -s {source} -j ACCEPT" for source in sources]
    for there in sorted(routes):  # also from one joined machine to another, but not from other clusters of this machine
        rules += [f"-s {spec.subnet} -d {there} -j ACCEPT", f"-d {there} -j REJECT --reject-with icmp-admin-prohibited"]
    encrypted = wireguard.hub_interface(spec, keys, granted) if asked else None
    if encrypted:
        rules += wireguard.rules(spec, encrypted, sources)
    ends = {str(ip): tunnels.link_address(ip) for ip in others.values()}
    return RoutingState(routes, tuple(rules), tunnels.VxlanEndpoint(tunnels.FIRST, spec.host_address, ends), encrypted)


def for_joined_host(spec: Spec, nodes: list[dict[str, Any]]) -> RoutingState | None:
    """On a machine that joined; None while it has no network for its pods. The routes to its neighbours are its kubelet's.

    To pods goes what the cluster sends, and what came to a port that leads there; strangers who set a route do not get in.
    """
    [node], here = spec.node_names, spec.settings["joined"]
    granted = podnetworks.granted(nodes, ipv4_network(here["pods"]), first=node)
    own = granted.get(node)
    if own is None:
        return None
    first, encrypted = here["first"], wireguard.spoke_interface(spec, nodes, granted) if "wireguard" in here else None
    others = sorted({f"{ip}/32" for ip in remote_nodes(spec, nodes).values()} | {f"{first}/32", spec.subnet})
    sources = [f"-s {source}" for source in others]
    if encrypted:  # the others come this way, too
        sources = [f"-i {wireguard.device(spec)} -s {spec.subnet}"]
    link = tunnels.link_address(IPv4Address(here["address"]))
    return RoutingState(
        {} if encrypted else {spec.subnet: first},
        (
            f"-i {_PODS} -j ACCEPT",
            f"-o {_PODS} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
            f"-o {_PODS} -m conntrack --ctstate DNAT -j ACCEPT",
            *(f"-o {_PODS} {source} -j ACCEPT" for source in sources),
            f"-o {_PODS} -j REJECT --reject-with icmp-admin-prohibited",
        ),
        # No pod has the first address of its network.
        tunnels.VxlanEndpoint(link, str(own.network_address), {first: tunnels.FIRST}),
        encrypted,
    )


def chains_of(spec: Spec) -> tuple[str, str]:
    """For what is forwarded, and for what arrives in a tunnel."""
    return f"MK8S-{spec.slot}-JOINED", f"MK8S-{spec.slot}-TUNNEL"


def apply(spec: Spec, ways: RoutingState) -> list[str]:
    """Bring this machine in line; what is so already is left alone. Returns what is wrong with single machines: others do not suffer."""
    forwarded, arriving = chains_of(spec)
    _ensure_chain("FORWARD", "", forwarded, ways.rules)
    behind, problems = dict[str, bool](), []
    for machine in sorted({*ways.routes.values()}):
        try:
            behind[machine] = tunnels.is_routed(machine)
        except ClusterError as error:
            problems.append(str(error))
    far = [machine for machine, router in behind.items() if router]
    if far:
        _ensure_chain("INPUT", f"-p udp -m udp --dport {tunnels.PORT} ", arriving, tunnels.input_rules(far))
    tunnels.ensure(spec, ways.end, far)
    _route(spec, {there: machine for there, machine in ways.routes.items() if machine in behind}, far)
    return problems


def _ensure_chain(hook: str, which: str, chain: str, rules: Iterable[str]) -> None:
    """Fill the chain, and have it asked before those of clusters: ours refuses strangers, and another's lets its own pods out."""
    lines = ["*filter", f":{chain} - [0:0]", *(f"-A {chain} {rule}" for rule in rules), "COMMIT", ""]
    network.run(["iptables-restore", "--wait", "5", "--noflush"], "\n".join(lines))
    hooks = [rule for rule in _rules("filter") if rule.startswith(f"-A {hook} ")]
    ours = f"-A {hook} {which}-j {chain}"
    if ours not in hooks or any(map(_CLUSTERS.fullmatch, hooks[: hooks.index(ours)])):
        _unhook("filter", chain)
        network.run(["iptables", "-w", "5", "-I", hook, "1", *which.split(), "-j", chain])


def _route(spec: Spec, wanted: dict[str, str], far: Collection[str] = ()) -> None:
    shown = json.loads(
        network.run(["ip", "-json", "-4", "route", "show", "root", spec.subnet, "proto", _PROTOCOL]) or "[]"
    )
    found = {route["dst"]: (route.get("gateway"), route["dev"] == tunnels.device(spec)) for route in shown}
    for there in found.keys() - wanted.keys():
        network.run(["ip", "route", "del", there, "proto", _PROTOCOL])
    for there, machine in wanted.items():
        if found.get(there) != (machine, machine in far):
            through = ["dev", tunnels.device(spec), "onlink"] if machine in far else []
            network.run(["ip", "route", "replace", there, "via", machine, *through, "proto", _PROTOCOL])


def _rules(table: str) -> list[str]:
    return network.run(["iptables", "-w", "5", "-t", table, "-S"]).splitlines()


def _unhook(table: str, chain: str) -> None:
    """Take out every rule that leads to the chain."""
    hooks = [rule for rule in _rules(table) if rule.startswith("-A ") and rule.endswith(f" -j {chain}")]
    if hooks:
        lines = [f"*{table}", *(f"-D{rule[2:]}" for rule in hooks), "COMMIT", ""]
        network.run(["iptables-restore", "--wait", "5", "--noflush"], "\n".join(lines))


def is_node() -> bool:
    """Whether a kubelet has its pods in this machine's own network."""
    return _PODS in network.all_links()


def remove(spec: Spec, *, joined: bool) -> None:
    """Leave nothing of it; ``joined``: nor of the node, which used this machine's own network."""
    _route(spec, {})
    tunnels.ensure(spec, tunnels.VxlanEndpoint("", ""), [])
    wireguard.remove(spec)
    ours = [("filter", chain) for chain in chains_of(spec)]
    for table, chain in (*ours, *(_LEFTOVER_CHAINS if joined else ())):
        if f"-N {chain}" in _rules(table):
            _unhook(table, chain)
            network.run(["iptables", "-w", "5", "-t", table, "-F", chain])
            network.run(["iptables", "-w", "5", "-t", table, "-X", chain])
    if joined:
        if is_node():
            network.run(["ip", "link", "del", _PODS])
        network.run(["ip", "route", "flush", "proto", "98"])  # the kubelet's
