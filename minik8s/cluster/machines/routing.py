"""Routes and packet filter rules that connect the pods of several hosts.

    first host 192.168.1.1 ───────────────────── second host 192.168.1.2
    10.64.0.0/16, except the other's pods        its pods: 10.64.130.0/24
    └─ mk8s0: nodes, their pods                  └─ cbr0: the pods

The first host's nodes send foreign traffic to that host, which forwards it. Packets travel plain between hosts on
one link, in VXLAN across routers (:mod:`.tunnels`), and encrypted for hosts with a key (:mod:`.wireguard`).
Addresses and CIDRs come from Node objects and are untrusted: each is parsed, and CIDRs are checked by
:mod:`apimachinery.podnetworks`.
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
from minik8s.cluster.networking import edge, network
from minik8s.cluster.spec import SERVICE_CIDR, Spec

#: The routing protocol number that marks our routes; unregistered in /etc/iproute2/rt_protos.
_PROTOCOL = "97"
_PODS = "cbr0"
#: The rule that leads to a cluster's own chain (:mod:`cluster.networking.network`).
_CLUSTERS = re.compile(r"-A FORWARD -j MK8S-\d+")
#: The chains that a kubelet leaves in a joined host's tables. The proxy removes its own.
_LEFTOVER_CHAINS = (("nat", "MK8S-MASQ"), ("nat", "MK8S-HOSTPORTS"))


@dataclass(frozen=True)
class RoutingState:
    """The desired routing of one host.

    - ``routes`` maps each remote CIDR to the address of the host that has it.
    - ``rules`` are the iptables rules for forwarded packets, without the leading ``-A CHAIN``.
    - ``end`` is this host's VXLAN endpoint.
    - ``encrypted`` is its WireGuard configuration, or None if it uses none.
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
    """Return the addresses of the nodes on joined hosts other than this one, by node name."""
    ours = ipv4_network(spec.subnet)
    found = {node["metadata"]["name"]: internal_ip(node) for node in nodes}
    return {
        name: ip
        for name, ip in found.items()
        if ip is not None and name not in spec.node_names and ours is not None and ip not in ours
    }


def for_first_host(spec: Spec, nodes: list[dict[str, Any]]) -> RoutingState:
    """Return the routes and filter rules for the host that created the cluster.

    They route to each joined host's pods, and let joined hosts reach the local nodes and pods.
    """
    granted = podnetworks.granted(nodes, ipv4_network(spec.cluster_cidr))
    keys = wireguard.keys(spec, nodes) if (asked := spec.settings.get("wireguard")) else {}
    others = {name: ip for name, ip in remote_nodes(spec, nodes).items() if name not in keys}
    routes = {str(granted[name]): str(ip) for name, ip in others.items() if name in granted}
    sources = sorted({*routes, *(f"{ip}/32" for ip in others.values())})
    rules = [f"-o {spec.bridge} -s {source} -j ACCEPT" for source in sources]
    for there in sorted(routes):  # also between joined hosts, but not from this host's other clusters
        rules += [f"-s {spec.subnet} -d {there} -j ACCEPT", f"-d {there} -j REJECT --reject-with icmp-admin-prohibited"]
    encrypted = wireguard.hub_interface(spec, keys, granted) if asked else None
    if encrypted:
        rules += wireguard.rules(spec, encrypted, sources)
    ends = {str(ip): tunnels.link_address(ip) for ip in others.values()}
    return RoutingState(routes, tuple(rules), tunnels.VxlanEndpoint(tunnels.FIRST, spec.host_address, ends), encrypted)


def for_joined_host(spec: Spec, nodes: list[dict[str, Any]]) -> RoutingState | None:
    """Compute a joined host's routing; None until its node has a pod CIDR. The kubelet adds the routes to hosts on the
    same link.

    Only cluster traffic, replies and DNATed connections may reach its pods.
    """
    [node] = spec.node_names
    here = spec.settings["joined"]
    granted = podnetworks.granted(nodes, ipv4_network(here["pods"]), first=node)
    own = granted.get(node)
    if own is None:
        return None
    first = here["first"]
    encrypted = wireguard.spoke_interface(spec, nodes, granted) if "wireguard" in here else None
    others = sorted({f"{ip}/32" for ip in remote_nodes(spec, nodes).values()} | {f"{first}/32", spec.subnet})
    sources = [f"-s {source}" for source in others]
    if encrypted:  # all cluster traffic arrives through WireGuard
        sources = [f"-i {wireguard.device(spec)} -s {spec.subnet}"]
    link = tunnels.link_address(IPv4Address(here["address"]))
    return RoutingState(
        {} if encrypted else {spec.subnet: first},
        (
            f"-i {_PODS} -d {SERVICE_CIDR} -j REJECT",  # the proxy has translated the assigned addresses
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
    """Return the names of the iptables chains for forwarded packets and for incoming VXLAN packets."""
    return f"MK8S-{spec.slot}-JOINED", f"MK8S-{spec.slot}-TUNNEL"


def _output_chain(spec: Spec) -> str:
    """Return the name of the chain that rejects a joined host's own packets to unassigned Service addresses."""
    return f"MK8S-{spec.slot}-UNASSIGNED"


def apply(spec: Spec, ways: RoutingState) -> list[str]:
    """Set this host's routes, tunnels and iptables chains to the desired state ``ways``. Idempotent.

    Return an error message for each remote host that could not be set up. Such a host does not affect the others.
    """
    forwarded, arriving = chains_of(spec)
    _ensure_chain("FORWARD", "", forwarded, ways.rules)
    if "joined" in spec.settings:
        with network.configuring() as netlink:
            rejections = [f"-o {link} -j REJECT" for link in edge.uplinks(netlink, SERVICE_CIDR)]
        _ensure_chain("OUTPUT", f"-d {SERVICE_CIDR} ", _output_chain(spec), rejections)
    behind = dict[str, bool]()
    problems = []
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
    """Replace the rules of the iptables ``chain``, and make the built-in chain ``hook`` jump to it.

    ``which`` holds the jump rule's match options. The jump goes before those to the clusters' own ``MK8S-N`` chains,
    which would otherwise decide the packet's fate first.
    """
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
    """Delete every iptables rule that jumps to ``chain``."""
    hooks = [rule for rule in _rules(table) if rule.startswith("-A ") and rule.endswith(f" -j {chain}")]
    if hooks:
        lines = [f"*{table}", *(f"-D{rule[2:]}" for rule in hooks), "COMMIT", ""]
        network.run(["iptables-restore", "--wait", "5", "--noflush"], "\n".join(lines))


def is_node() -> bool:
    """Return whether a kubelet's pod bridge exists in this host's own network namespace."""
    return _PODS in network.all_links()


def remove(spec: Spec, *, joined: bool) -> None:
    """Remove the cluster's routes, tunnels and chains. With ``joined``, also remove what the kubelet left in the host's
    network.
    """
    _route(spec, {})
    tunnels.ensure(spec, tunnels.VxlanEndpoint("", ""), [])
    wireguard.remove(spec)
    ours = [("filter", chain) for chain in (*chains_of(spec), _output_chain(spec))]
    for table, chain in (*ours, *(_LEFTOVER_CHAINS if joined else ())):
        if f"-N {chain}" in _rules(table):
            _unhook(table, chain)
            network.run(["iptables", "-w", "5", "-t", table, "-F", chain])
            network.run(["iptables", "-w", "5", "-t", table, "-X", chain])
    if joined:
        if is_node():
            network.run(["ip", "link", "del", _PODS])
        network.run(["ip", "route", "flush", "proto", "98"])  # routes that the kubelet added
