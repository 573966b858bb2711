"""The network of a cluster on one machine: a bridge, and a network namespace with a veth pair to it for each node.

    host ── mk8s0 (10.64.0.1) ──┬── mk8s0-demo-node-1: eth0 10.64.0.11 ── cbr0, pods
                                └── mk8s0-demo-node-2: eth0 10.64.0.12 ── cbr0, pods

The kubelet and the proxy manage the inside of a node (cbr0, pods, Services). This module manages the veth pairs, the
addresses, the host's routes to the pods and the host's packet filter. It uses netlink, so it needs no ``ip``, and it
writes the filter rules through nf_tables where ``iptables`` does not work.
"""

import contextlib
import os
import shutil
from collections.abc import Iterator
from ipaddress import ip_address, ip_interface, ip_network
from pathlib import Path
from typing import Any

from minik8s.cluster import ClusterError
from minik8s.cluster.host import filesystem
from minik8s.cluster.host.firewall import openings, packetfilter
from minik8s.cluster.host.firewall.tables import are_owned
from minik8s.cluster.host.networking import edge, halfclosed, ipv6, podroutes
from minik8s.cluster.state import origin
from minik8s.cluster.state.spec import SLOTS, Spec
from minik8s.cluster.state.variants import HostBridge, Kubeadm, Origin
from minik8s.util.host import programs, roots, system
from minik8s.util.linux import netns, nftables, nfttrial, xtables
from minik8s.util.linux.nftables import Nftables
from minik8s.util.linux.privileges import has_root
from minik8s.util.linux.routepolicy import LOCAL_TABLE, MAIN_TABLE, RoutePolicy
from minik8s.util.linux.rtnetlink import BOOT, UNREACHABLE, Link, Route, Rtnetlink

NETNS = Path("/run/netns")
_RESERVATIONS = Path(origin.SUBNET_RESERVATIONS)
MTU = 1500
#: The metric of a route that gives way to any other.
_LAST_RESORT = 1 << 20


def netns_error() -> str:
    """Return why this host or user cannot create node network namespaces, or an empty string if it can."""
    if not system.LINUX:
        return "this is not Linux"
    if not has_root():
        return "not root" if os.geteuid() else "root has no privileges in this container"
    return packet_filter_error()


def has_iptables() -> bool:
    """Return whether iptables is installed, and can add our rules."""
    return not xtables.error()


def has_filter_program() -> bool:
    """Return whether iptables or nftables works. Either can hold the rules of Services and NetworkPolicies."""
    return has_iptables() or not nfttrial.error()


def filter_program_error() -> str:
    """Return why neither iptables nor nftables can be used, or an empty string if one can."""
    return "" if has_filter_program() else f"{nfttrial.error()}, and {xtables.error()}"


def choose_filter_program(spec: Spec) -> None:
    """Record in the spec how this machine's rules are written: by iptables if it works, or else as nftables."""
    spec.iptables = has_iptables()
    spec.nftables = not spec.iptables and has_filter_program()


def packet_filter_error() -> str:
    """Return why NAT rules cannot be written in this network namespace, or an empty string if they can."""
    try:
        with Nftables() as netlink:
            netlink.chains()
    except OSError as error:
        return "" if has_iptables() else f"{xtables.error()}, and nf_tables cannot be used ({error.strerror})"
    return ""


def missing_program() -> str:
    """Name a missing program that a cluster on several machines needs; empty when all are installed."""
    if shutil.which("ip") is None:
        return "the command ip is missing (Debian package iproute2)"
    return filter_program_error()


def run(command: list[str], stdin: str = "") -> str:
    try:
        result = programs.run(command, stdin=stdin.encode())
    except FileNotFoundError:
        raise ClusterError(f"the command {command[0]} is missing") from None
    if result.code:
        raise ClusterError(f"{' '.join(command)}: {result.errors}")
    return result.output


@contextlib.contextmanager
def configuring(namespace: str = "") -> Iterator[Rtnetlink]:
    """Enter the named network namespace (empty: stay in this one), and yield an rtnetlink connection to it.

    An OSError becomes a ClusterError.
    """
    try:
        with (
            netns.entered(str(NETNS / namespace)) if namespace else contextlib.nullcontext(),
            Rtnetlink() as link,
        ):
            yield link
    except OSError as error:
        raise ClusterError(f"network {namespace or 'of the host'}: {error}") from None


def index_of(netlink: Rtnetlink, name: str) -> int:
    link = netlink.link(name)
    if link is None:
        raise ClusterError(f"the network link {name} is gone: mk8s up creates it again")
    return link.index


def all_links() -> dict[str, dict[str, Any]]:
    """Return the links by name, with the main keys of ``ip -json link``."""
    with configuring() as netlink:
        return {
            link.name: {"ifname": link.name, "ifindex": link.index, "mtu": link.mtu, "flags": ["UP"] if link.up else []}
            | ({"ifalias": link.alias} if link.alias else {})
            for link in netlink.links()
        }


def unused_slots(reserved: set[int], owner: str) -> list[int]:
    """Return the slots that are not in ``reserved`` and whose bridge no other cluster has, whatever its subnet."""
    with configuring() as netlink:
        bridges = {link.name for link in netlink.links() if _is_foreign(link, owner)}
    return [slot for slot in range(SLOTS) if slot not in reserved and f"mk8s{slot}" not in bridges]


def foreign_routes(owner: str, version: int = 4) -> list[tuple[Route, str]]:
    """List the routes of all tables in use, with their links' names, except default routes and those of the cluster in
    ``owner``.
    """
    with configuring() as netlink, RoutePolicy() as policy:
        links = netlink.links()
        routes = [route for route in policy.routes(version) if route.protocol != edge.PROTOCOL]
    names = {link.index: link.name for link in links}
    claimable = {link.index for link in links if link.name == "lo" or is_cluster_link(link.name)}
    routes = [route for route in routes if route.table != LOCAL_TABLE or route.index not in claimable]
    routes.sort(key=lambda route: route.table == LOCAL_TABLE)  # a network says more than an address in it
    own = {link.index for link in links if link.name.startswith("mk8s") and not _is_foreign(link, owner)}
    foreign = [route for route in routes if route.index not in own and not edge.is_default(route)]
    return [(route, names.get(route.index, "")) for route in foreign]


def clash(subnet: str, routes: list[tuple[Route, str]]) -> str:
    """Describe the first of :func:`foreign_routes` that overlaps a subnet; empty if none does."""
    wanted = ip_network(subnet)
    for route, link in routes:
        if wanted.overlaps(route.network):
            return f"the route to {route.network}{_place_of(route, link)}"
    return ""


def _place_of(route: Route, link: str) -> str:
    table = "" if route.table in (MAIN_TABLE, LOCAL_TABLE) else f" in table {route.table}"
    return f" on {link}{table}" if link else table


def is_cluster_link(name: str) -> bool:
    """Return whether a link is some cluster's bridge, veth pair or tunnel."""
    return "mk8s" in name


def diversion(spec: Spec, address: str) -> str:
    """Ask the kernel for the route to a cluster's address. Describe it, unless it leads into the cluster."""
    with configuring() as netlink, RoutePolicy() as policy:
        try:
            route = policy.lookup(address)
        except OSError as error:
            return f"this machine refuses the route to {address} ({os.strerror(error.errno or 0)})"
        link = next((link.name for link in netlink.links() if link.index == route.index), "")
    if link in (spec.bridge, spec.link("gateway-0")):
        return ""
    return f"this machine has its route to {address}{_place_of(route, link)}"


def can_renumber(spec: Spec) -> bool:
    """Return whether the cluster can move to another subnet while it is stopped."""
    return bool(spec.members) and isinstance(spec.network, HostBridge) and not isinstance(spec.role, Origin)


def restart_command(spec: Spec) -> str:
    return f"mk8s down --name {spec.name} --keep-boot && mk8s up --name {spec.name}"


def recover_subnets(spec: Spec) -> None:
    """Set the networks and the IP families of a cluster whose spec is lost from the routes of its bridge."""
    with configuring() as netlink:
        bridge = index_of(netlink, spec.bridge)
        for route in netlink.routes():
            if route.index == bridge and route.gateway is None:
                spec.config.subnet = str(ip_network((route.network.network_address, 16), strict=False))
        routes = netlink.routes(all_kinds=True)
        to_nodes = [route.network for route in routes if route.index == bridge]
        for route in routes:
            is_other_range = route.protocol == edge.PROTOCOL and str(route.network) != spec.subnet
            if is_other_range and any(map(route.network.overlaps, to_nodes)):
                spec.config.pod_subnet = str(route.network)
        spec.config.dual = any(str(route.network) == spec.node_network6 for route in netlink.routes(6))


def is_taken(spec: Spec, owner: str) -> bool:
    """Return whether another cluster than the one in directory ``owner`` is running in this one's subnet."""
    with configuring() as netlink:
        bridge = netlink.link(spec.bridge)
    return bridge is not None and _is_foreign(bridge, owner)


def reserved_slots() -> set[int]:
    """Return the subnet numbers reserved by existing clusters, running or not, in any ``MK8S_HOME``."""
    links = _RESERVATIONS.iterdir() if _RESERVATIONS.is_dir() else ()
    return {int(link.name) for link in links if roots.has_spec(link)}


def reserve(slot: int, owner: str) -> None:
    """Reserve a subnet for as long as the cluster in directory ``owner`` exists. Call under the machine lock."""
    _RESERVATIONS.mkdir(mode=0o700, exist_ok=True)
    release(owner)
    (_RESERVATIONS / str(slot)).unlink(missing_ok=True)
    (_RESERVATIONS / str(slot)).symlink_to(owner)


def release(owner: str) -> None:
    """Release the subnet reserved for the cluster in directory ``owner``, and those of clusters that are gone."""
    for link in list(_RESERVATIONS.iterdir()) if _RESERVATIONS.is_dir() else ():
        if str(link.readlink()) == owner or not roots.has_spec(link):
            link.unlink(missing_ok=True)


def ensure(spec: Spec, owner: str) -> None:
    """Create the missing bridge, node namespaces and filter rules. Idempotent, also after an interrupted ``up``."""
    _ensure_bridge(spec, owner)
    ensure_nodes(spec, spec.node_names)
    with configuring() as netlink:
        for subnet in _subnets(spec):
            edge.reject_unassigned(netlink, subnet)  # or packets to unused addresses would take the default route
        _ensure_filter(spec, netlink)
        tables = openings.allow(spec)  # opens the host's own firewall for the bridge
    is_suspect = tables or (spec.node_names and diversion(spec, spec.node_address(spec.node_names[0])))
    if is_suspect and (problem := firewall_error(spec, tables)):
        raise ClusterError(problem)


def restore_filter(spec: Spec, owner: str) -> bool:
    """Write the filter rules of :func:`ensure` again. Return False, and do nothing, if the cluster has no bridge."""
    with configuring() as netlink:
        bridge = netlink.link(spec.bridge)
        if bridge is None or _is_foreign(bridge, owner):
            return False
        _ensure_filter(spec, netlink)
        openings.allow(spec)
    return True


def reload_problem(spec: Spec) -> openings.Problem | None:
    """Return the harm, if any, that a firewall has done by removing the rules of a running cluster."""
    if not isinstance(spec.network, HostBridge) or not spec.node_names or not has_root():
        return None
    fix = f"mk8s up --name {spec.name}"
    with configuring():
        if not (lost := openings.losses(spec)):
            return None
        if problem := _probe(spec, None):
            return problem if are_owned(lost) else problem._replace(fix=fix)
        tables = openings.losses(spec, [nftables.FORWARD])  # the probe has shown that the other hooks let it pass
        if not tables or are_owned(tables):  # `up` could not open those either
            return None
    cause = f"the cluster's firewall rules have been removed from table {', '.join(tables)}"
    return openings.Problem(f"{cause}, so pods reach nothing outside", fix)


def _subnets(spec: Spec) -> list[str]:
    return [*spec.networks, ipv6.subnet(spec)] if spec.dual else spec.networks


def firewall_error(spec: Spec, tables: list[str] | None = None) -> str:
    """Test a TCP connection from the first node to the host. Return an error; empty if it connects.

    The error blames the routes or the firewall only on evidence. ``tables`` names the nftables tables suspected of
    blocking the connection; None looks them up.
    """
    if not isinstance(spec.network, HostBridge) or not spec.node_names:
        return ""
    return str(_probe(spec, tables) or "")


def _probe(spec: Spec, tables: list[str] | None) -> openings.Problem | None:
    with configuring() as netlink:
        bridge = netlink.link(spec.bridge)
        has_address = any(str(address.ip) == spec.host_address for _, address in netlink.addresses())
        if not (bridge and bridge.up and has_address):
            cause = f"the bridge {spec.bridge} is down or has lost {spec.host_address}"
            return openings.Problem(cause, f"mk8s up --name {spec.name}")
        if openings.connects(
            spec.host_address, str(NETNS / spec.namespace(spec.node_names[0])), spec.port("apiserver-0")
        ):
            return None
        if route := diversion(spec, spec.node_address(spec.node_names[0])):
            return openings.Problem(f"the nodes cannot reach the API server, because {route}", _routing_remedy(spec))
        return openings.blockage(spec, openings.active() if tables is None else tables)


def outbound_problem(spec: Spec) -> str:
    """Say what the host has lost since ``up`` of what it needs to forward the cluster's traffic; empty if nothing."""
    if not isinstance(spec.network, HostBridge) or not spec.node_names or not has_root():
        return ""
    if Path("/proc/sys/net/ipv4/ip_forward").read_text().strip() == "0":
        cause = "net.ipv4.ip_forward has been set to 0"
    elif not _has_masquerading(spec):
        cause = "the cluster's firewall rules have been removed"
    else:
        return _forwarding_denial(spec) if spec.iptables else ""
    return f"{cause}, so pods reach nothing outside; fix: mk8s up --name {spec.name}"


def _forwarding_denial(spec: Spec) -> str:
    """Name a rule or policy of FORWARD that denies all packets before the cluster's chain sees them."""
    jump = f"FORWARD -j {packetfilter.jumps(spec)['filter']['FORWARD']}"
    rules = run(["iptables", "-w", "5", "-S", "FORWARD"]).splitlines()
    denials = ["-A FORWARD -j DROP", "-A FORWARD -j REJECT"]
    if f"-A {jump}" in rules:
        rules = rules[: rules.index(f"-A {jump}")]
        fix = f"sudo iptables -D {jump} && sudo iptables -I {jump}"
    else:
        denials.append("-P FORWARD DROP")
        fix = f"mk8s up --name {spec.name}"
    denial = next((rule for rule in rules if rule.partition(" --")[0] in denials), "")
    return denial and f"iptables applies {denial} to the cluster, so pods reach nothing outside; fix: {fix}"


def has_default_route() -> bool:
    """Return whether any table in use, such as a VPN's, has an IPv4 default route."""
    with RoutePolicy() as policy:
        return any(map(edge.is_default, policy.routes(4)))


def _has_masquerading(spec: Spec) -> bool:
    if not spec.iptables:
        with Nftables() as netlink:
            return any(chain.table == spec.bridge for chain in netlink.chains())
    chain = packetfilter.jumps(spec)["nat"]["POSTROUTING"]
    return f"-A POSTROUTING -j {chain}\n" in run(["iptables", "-w", "5", "-t", "nat", "-S"])


def _routing_remedy(spec: Spec) -> str:
    """Return the command that leaves a VPN's network, or else one that exempts the cluster from the VPN's rules."""
    routes = [(route, link) for route, link in foreign_routes("") if not is_cluster_link(link)]
    if can_renumber(spec) and not spec.config.subnet and clash(spec.subnet, routes):
        return restart_command(spec)
    return " && ".join(f"sudo ip -{ip_network(cidr).version} rule add to {cidr} lookup main" for cidr in _subnets(spec))


def ensure_nodes(spec: Spec, nodes: list[str], links: dict[str, dict[str, Any]] | None = None) -> None:
    links = all_links() if links is None else links
    for node in nodes:
        path = NETNS / spec.namespace(node)
        with configuring() as netlink:
            bridge = index_of(netlink, spec.bridge)
            if not _is_namespace(path) or spec.link(node) not in links:
                remove_node(spec, node)
                netns.create(path, own_root=os.geteuid() != 0)  # for hostNetwork pods, if the cluster has no user 0
                with path.open("rb") as namespace:
                    netlink.add_veth(spec.link(node), "eth0", namespace.fileno(), mtu=MTU, master=bridge)
            netlink.set_up(index_of(netlink, spec.link(node)), master=bridge)
        _configure_node(spec, node)


def _configure_node(spec: Spec, node: str) -> None:
    with configuring(spec.namespace(node)) as netlink:
        if spec.dual:
            ipv6.prepare_node()
        else:
            ipv6.disable("default", "eth0")  # also for the links that the kubelet will create
        # A Service without endpoints refuses connections by ICMP. Limited to one a second, the default, that leaves a
        # client that polls the Service waiting for its SYN to be sent again.
        with contextlib.suppress(OSError):
            Path("/proc/sys/net/ipv4/icmp_ratelimit").write_text("0")
        uplink = index_of(netlink, "eth0")
        netlink.set_up(index_of(netlink, "lo"))
        netlink.set_up(uplink)
        netlink.add_address(uplink, ip_interface(f"{spec.node_address(node)}/24"))
        netlink.put_route(Route(ip_network("0.0.0.0/0"), ip_address(spec.host_address), 0, BOOT))
        if spec.dual:
            netlink.add_address(uplink, ip_interface(f"{spec.node_address6(node)}/64"))
            netlink.put_route(Route(ip_network("::/0"), ip_address(ipv6.host_address(spec)), 0, BOOT))
        if spec.has_own_cni and node in spec.node_names:
            _leave_pods_to_plugin(spec, netlink)


def _leave_pods_to_plugin(spec: Spec, netlink: Rtnetlink) -> None:
    """Keep a node's packets to pods from passing the plugin by, through the host. Call in the node's namespace."""
    for cidr in spec.cluster_cidrs.split(","):
        netlink.put_route(Route(ip_network(cidr), None, 0, edge.PROTOCOL, UNREACHABLE, metric=_LAST_RESORT))
    if not spec.iptables:
        with Nftables() as rules:
            rules.replace_table(packetfilter.plugin_entry_chains(spec))
    elif f"-j {packetfilter.ENTRY}\n" not in run(["iptables", "-w", "5", "-t", "nat", "-S", "POSTROUTING"]):
        run(["iptables-restore", "--wait", "5", "--noflush"], packetfilter.plugin_entry_rules(spec))


def _is_namespace(path: Path) -> bool:
    """Return whether a network namespace is mounted on ``path``. The file itself is created before the mount."""
    return path.exists() and path.stat().st_dev != path.parent.stat().st_dev


def _is_foreign(bridge: Link, owner: str) -> bool:
    """Whether the bridge is another cluster's. One that is down and has no alias was left by an interrupted ``up``."""
    return bridge.alias != owner and bool(bridge.alias or bridge.up)


def _ensure_bridge(spec: Spec, owner: str) -> None:
    with configuring() as netlink:
        bridge = netlink.link(spec.bridge) or netlink.add_bridge(spec.bridge)
        if _is_foreign(bridge, owner):
            raise ClusterError(
                f"subnet {spec.subnet} is in use by the cluster in {bridge.alias or 'an unknown folder'}: "
                "take that one down first"
            )
        netlink.set_alias(bridge.index, owner)
        netlink.add_address(bridge.index, ip_interface(f"{spec.host_address}/24"))
        netlink.set_up(bridge.index)
        enable_forwarding()
        if not spec.dual:
            ipv6.disable(spec.bridge)  # or the host would accept router advertisements from the bridge
            return
        ipv6.prepare_bridge(spec.bridge)
        netlink.add_address(bridge.index, ip_interface(f"{ipv6.host_address(spec)}/64"))
        if not ipv6.is_router():
            _drop_forwarded_packets(6)
            ipv6.make_router()


def enable_forwarding() -> None:
    """Enable IPv4 forwarding on the host.

    If it was off, first set the FORWARD policy to DROP, as Docker does, so that the host does not start routing
    other traffic.
    """
    sysctl = Path("/proc/sys/net/ipv4/ip_forward")
    if sysctl.read_text().strip() != "0":
        return
    _drop_forwarded_packets(4)
    sysctl.write_text("1")


def _drop_forwarded_packets(version: int) -> None:
    if has_iptables():
        run([_PROGRAMS[version], "-w", "5", "-P", "FORWARD", "DROP"])
        return
    with Nftables() as netlink:  # the very chain that iptables would use, should it be installed later
        family = nftables.FAMILIES[version]
        netlink.put_chain(nftables.Chain("filter", "FORWARD", nftables.FORWARD, drops=True, family=family))


def sync_routes(spec: Spec, nodes: list[dict[str, Any]]) -> None:
    """Sync the host's routes to each node's pod CIDR, and delete those of removed nodes.

    Only the nodes of ``spec`` get a route, through the address that we assigned; addresses that kubelets report are
    ignored.
    """
    with configuring() as netlink:
        podroutes.sync(netlink, index_of(netlink, spec.bridge), spec, nodes)


def lacks_routes(spec: Spec, nodes: list[dict[str, Any]]) -> bool:
    """Return whether :func:`sync_routes` has a route to add. Raises ClusterError if the bridge is gone."""
    with configuring() as netlink:
        return podroutes.lacks_any(netlink, index_of(netlink, spec.bridge), spec, nodes)


_PROGRAMS = {4: "iptables", 6: "ip6tables"}


def _ensure_filter(spec: Spec, routing: Rtnetlink) -> None:
    uplinks = {version: edge.uplinks(routing, spec.service_cidr_of(version)) for version in spec.families}
    if not spec.iptables:
        with Nftables() as netlink:
            for version in spec.families:
                chains = packetfilter.nftables_chains(spec, uplinks[version], version)
                forward = next(chain for chain in chains if chain.hook == nftables.FORWARD)
                joined = nftables.Chain(spec.bridge, packetfilter.JOINED, None, family=forward.family)
                chains[forward].insert(0, nftables.jump(joined.name))
                netlink.replace_chains(chains, kept=[joined])
        return
    for version in spec.families:
        program = _PROGRAMS[version]
        run(
            [f"{program}-restore", "--wait", "5", "--noflush"],
            packetfilter.filter_rules(spec, version, uplinks[version]),
        )
        for table, jumps in packetfilter.jumps(spec).items():
            rules = run([program, "-w", "5", "-t", table, "-S"])
            for hook, chain in jumps.items():
                if f"-A {hook} -j {chain}\n" not in rules:
                    run([program, "-w", "5", "-t", table, "-I", hook, "1", "-j", chain])


def remove(spec: Spec, owner: str) -> list[str]:
    """Remove the cluster's network, ignoring parts that no longer exist. Returns what could not be removed."""
    problems = []
    with configuring() as netlink:
        bridge = netlink.link(spec.bridge)
    if bridge and _is_foreign(bridge, owner):
        return []  # another cluster has reused the name since a reboot
    nodes = {*spec.node_names, *_nodes_with_namespace(spec)}
    for node in sorted(nodes):
        try:
            remove_node(spec, node)
        except ClusterError as error:
            problems.append(str(error))
    try:
        with configuring() as netlink:
            for subnet in _subnets(spec):
                edge.release(netlink, subnet)
            netlink.delete_link(spec.bridge)
            _remove_filter(spec)
    except ClusterError as error:
        problems.append(str(error))
    return problems


def _nodes_with_namespace(spec: Spec) -> list[str]:
    """List the nodes that have a network namespace, including any that the spec no longer names."""
    prefix = spec.namespace("")
    return [path.name.removeprefix(prefix) for path in NETNS.glob(f"{prefix}*")] if NETNS.is_dir() else []


def remove_node(spec: Spec, node: str) -> None:
    """Remove a node's veth pair and namespaces."""
    with configuring() as netlink:
        # The link first: a namespace lives on while a process (a container that would not die) is still in it.
        netlink.delete_link(spec.link(node))
        netns.delete(NETNS / spec.namespace(node))
        if isinstance(spec.layout, Kubeadm):
            filesystem.remove(spec.namespace(node))


def _remove_filter(spec: Spec) -> None:
    openings.revoke(spec)
    halfclosed.release(spec.bridge)
    for program in (_PROGRAMS[version] for version in spec.families if spec.iptables):
        lines = []
        for table, jumps in packetfilter.jumps(spec).items():
            rules = run([program, "-w", "5", "-t", table, "-S"])
            steps = [f"-D {h} -j {c}" for h, c in jumps.items() for _ in range(rules.count(f"-A {h} -j {c}\n"))]
            steps += [f"-{verb} {chain}" for chain in jumps.values() if f"-N {chain}\n" in rules for verb in "FX"]
            lines += [f"*{table}", *steps, "COMMIT"] if steps else []
        if lines:
            run([f"{program}-restore", "--wait", "5", "--noflush"], "\n".join([*lines, ""]))
