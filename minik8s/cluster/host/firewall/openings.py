"""Opens the host's firewall for what a cluster needs, and reverts that when the cluster stops.

The bridge's traffic is forwarded, and the host may call the nodes. From the bridge, the host accepts replies, and calls
to the cluster's own ports. The owner's rules decide on the rest.

A packet must pass every nftables table, so an ACCEPT in ours does not override a DROP in another. Hence:

- iptables and ufw: our own chains come first in INPUT, OUTPUT and FORWARD (:mod:`.packetfilter`).
- firewalld: see :mod:`.firewalld`.
- any other nftables table that denies something: our rules go to the head of its base chains.

Our own rules still keep other machines away from the pods. The supervisor restores all this after a reload.
"""

import contextlib
import errno
import shlex
import socket
from collections.abc import Collection, Iterator
from typing import NamedTuple, override

from minik8s.cluster.host.firewall import firewalld, packetfilter, tables
from minik8s.cluster.state.spec import Spec
from minik8s.util.linux import netns, nftables, rulewatch
from minik8s.util.linux.nftables import ACCEPT, Chain, Nftables, Rule, iifname, oifname

#: The table in which iptables keeps its rules, beside the chains of clusters.
_IPTABLES = "filter"
#: A handshake inside one kernel takes microseconds; this allows for a lost ARP request.
_PROBE_SECONDS = 3.0


class Problem(NamedTuple):
    """Why the host cuts a cluster off, and what mends it, if that is known."""

    cause: str
    fix: str = ""

    @override
    def __str__(self) -> str:
        return f"{self.cause}; fix: {self.fix}" if self.fix else self.cause


def _comment(spec: Spec) -> str:
    return f"minik8s {spec.bridge}"


def _denying_cluster(netlink: Nftables, spec: Spec) -> Iterator[tuple[Chain, list[Rule]]]:
    """Yield the chains that may deny packets, except in tables that the cluster does not use or iptables has opened."""
    opened = {(chain.family, chain.table) for chain in netlink.chains() if chain.name == f"MK8S-{spec.slot}"}
    for chain, rules in tables.denying(netlink):
        is_used = spec.dual or chain.family != nftables.IP6
        if is_used and (chain.family, chain.table) not in opened:
            yield chain, rules


def active() -> list[str]:
    """Name the nftables tables that deny incoming or outgoing traffic. Needs root."""
    if (netlink := tables.connect()) is None:
        return []
    with netlink:
        names = (chain.table for chain, _ in tables.denying(netlink) if chain.hook != nftables.FORWARD)
        return list(dict.fromkeys(names))


def allow(spec: Spec) -> list[str]:
    """Let the bridge through firewalld and native nftables rulesets. Returns the tables that might still block it."""
    if (netlink := tables.connect()) is None:
        return []
    with netlink:
        chains = [chain for chain, _ in _denying_cluster(netlink, spec)]
        names = list(dict.fromkeys(chain.table for chain in chains))
        if firewalld.TABLE in names and firewalld.admit(spec):
            chains = [chain for chain in chains if chain.table != firewalld.TABLE]
        tables.replace(netlink, {chain: _openings(spec, chain) for chain in chains}, _comment(spec))
    return names


def _openings(spec: Spec, chain: Chain) -> list[bytes]:
    if chain.hook == nftables.INPUT:
        return packetfilter.nftables_input_rules(spec, spec.bridge, chain)
    outgoing = oifname(spec.bridge) + ACCEPT
    return [outgoing] if chain.hook == nftables.OUTPUT else [iifname(spec.bridge) + ACCEPT, outgoing]


def losses(spec: Spec, hooks: Collection[int] = tables.FILTER_HOOKS) -> list[str]:
    """Name the tables that lack the cluster's own rules, or at these hooks those of :func:`allow`. Raises OSError."""
    names = [table for version in spec.families for table in _without_own_rules(spec, version)]
    if (netlink := tables.connect()) is not None:
        with netlink:
            for chain, rules in _denying_cluster(netlink, spec):
                is_in_zone = chain.table == firewalld.TABLE and firewalld.admits(netlink, chain, spec)
                is_open = is_in_zone or tables.has_rules(chain, rules, _comment(spec))
                if chain.hook in hooks and not is_open:
                    names.append(chain.table)
    return list(dict.fromkeys(names))


def _without_own_rules(spec: Spec, version: int) -> list[str]:
    if not spec.iptables:
        return [] if rulewatch.has_table(spec.bridge, version, "forward") else [spec.bridge]
    return [
        table
        for table, jumps in packetfilter.jumps(spec).items()
        if not all(rulewatch.has_jump(table, hook, chain, version) for hook, chain in jumps.items())
    ]


def revoke(spec: Spec) -> None:
    """Undo :func:`allow`, and delete the cluster's own nftables tables if it has any. Raises OSError."""
    if (netlink := tables.connect()) is None:
        return
    with netlink:
        netlink.delete_tables([spec.bridge])
        if firewalld.TABLE in tables.delete_rules(netlink, _comment(spec)):
            firewalld.revoke(spec)


def connects(address: str, namespace: str = "", port: int = 0) -> bool:
    """Whether a TCP connection to this host's ``address`` succeeds, from here or from a network namespace.

    It goes to ``port``, or else to a free one. Unless a server has that port, this function listens there.
    """
    with contextlib.ExitStack() as stack:
        try:
            port = stack.enter_context(socket.create_server((address, port))).getsockname()[1]
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
        return _answers(address, port, namespace)


def _answers(address: str, port: int, namespace: str = "") -> bool:
    with netns.entered(namespace) if namespace else contextlib.nullcontext():
        client = socket.socket()
    with client:
        client.settimeout(_PROBE_SECONDS)
        return client.connect_ex((address, port)) == 0


def denial(spec: Spec, namespace: str, port: int) -> Problem | None:
    """Name the firewall if a TCP port of this host answers the host, but not the node with this network namespace."""
    if _answers(spec.host_address, port, namespace) or not _answers(spec.host_address, port):
        return None
    chains = [chain for chain in _denying_ipv4() if chain.hook == nftables.INPUT]
    commands = {_opening_command(spec, chain, port) for chain in chains} or {_opening_command(spec, None, port)}
    names = ", ".join(dict.fromkeys(map(_name_of, chains))) or "iptables"
    return Problem(f"this machine's firewall ({names}) blocks port {port} for pods", " && ".join(sorted(commands)))


def _denying_ipv4() -> list[Chain]:
    if (netlink := tables.connect()) is None:
        return []
    with netlink:
        return [chain for chain, _ in tables.denying(netlink) if chain.family != nftables.IP6]


def _name_of(chain: Chain) -> str:
    if chain.table == firewalld.TABLE:
        return "firewalld"
    return "iptables" if packetfilter.belongs_to_iptables(chain) else f"nftables table {chain.table}"


def _opening_command(spec: Spec, chain: Chain | None, port: int) -> str:
    """Return the command that opens a TCP port to the bridge in an input chain, or without one in iptables."""
    if chain is None or packetfilter.belongs_to_iptables(chain):
        return f"sudo iptables -I INPUT -i {spec.bridge} -p tcp --dport {port} -j ACCEPT"
    if chain.table == firewalld.TABLE:
        return firewalld.opening_command(port)
    return _insert_command(chain, f"iifname {spec.bridge} tcp dport {port} accept")


def loopback_remedy() -> str:
    """Return a shell command that allows loopback traffic: ``nft`` rules for the nftables chains that deny it, else
    ``iptables`` rules.
    """
    commands = [
        _insert_command(chain, "iif lo accept" if chain.hook == nftables.INPUT else "oif lo accept")
        for chain in _denying_ipv4()
        if chain.hook != nftables.FORWARD and not packetfilter.belongs_to_iptables(chain)
    ]
    return " && ".join(
        commands or ["sudo iptables -I INPUT -i lo -j ACCEPT", "sudo iptables -I OUTPUT -o lo -j ACCEPT"]
    )


def _insert_command(chain: Chain, rule: str) -> str:
    family = "inet" if chain.family == nftables.INET else "ip"
    return f"sudo nft insert rule {shlex.join([family, chain.table, chain.name])} {rule}"


def blockage(spec: Spec, tables: list[str]) -> Problem:
    """Describe why nodes cannot reach the host, with a fix for the firewall that owns the nftables ``tables``. Without
    any, there is no evidence against a firewall.
    """
    if not tables:
        return Problem(
            f"the nodes cannot connect to {spec.host_address}, and the cause is unknown: the route to them is on "
            f"{spec.bridge}, and no nftables table denies packets. Rules of iptables-legacy and tc were not examined"
        )
    ports = ",".join(map(str, packetfilter.own_ports(spec)))
    if firewalld.TABLE in tables:
        remedy = f"sudo firewall-cmd --zone=trusted --change-interface={spec.bridge}"
    elif tables != [_IPTABLES] or not spec.iptables:
        incoming = f'iifname "{spec.bridge}"'
        remedy = (
            f"put these first in the chains of nftables table {', '.join(tables)}: for input, {incoming} tcp dport "
            f"{{{ports}}} accept and {incoming} ct state established,related accept; for forward, {incoming} accept; "
            f'for forward and output, oifname "{spec.bridge}" accept'
        )
    else:
        remedy = (
            f"sudo iptables -I INPUT -i {spec.bridge} -p tcp -m multiport --dports {ports} -j ACCEPT && "
            f"sudo iptables -I INPUT -i {spec.bridge} -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT && "
            f"sudo iptables -I OUTPUT -o {spec.bridge} -j ACCEPT"
        )
    return Problem(f"the host's firewall keeps the nodes from the API server at {spec.host_address}", remedy)
