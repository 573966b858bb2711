"""Writes the rules of :mod:`.routing` on a host that has no iptables.

The rules exist once, in iptables' notation, and :func:`translate` knows the few options that they use. They go into
the table ``mk8sN-machines``. An accept ends only its own table, so the host that created the cluster has those for
forwarded packets in the cluster's table, which would reject them.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from minik8s.cluster import ClusterError
from minik8s.cluster.host.firewall import packetfilter, tables
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined
from minik8s.util.linux import nftables, nftcommands
from minik8s.util.linux.nftables import ACCEPT, IP, Nftables

#: What a kubelet leaves in a joined host's ruleset. The proxy removes its own tables.
_KUBELET_TABLES = ("mk8s-masquerade", "mk8s-hostports")
#: Option -> what precedes its value.
_KEYWORDS = {
    "-s": "ip saddr",
    "-d": "ip daddr",
    "-p": "meta l4proto",
    "--dport": "th dport",
    "--ctorigdst": "ct original ip daddr",
    "--ctreplsrc": "ct reply ip saddr",
    "--to-destination": "dnat to",
}
_LINKS = {"-i": "iifname", "-o": "oifname"}
_PHRASES = {
    "-m conntrack": "",
    "-m udp": "",
    "--ctstate RELATED,ESTABLISHED": "ct state related,established",
    "--ctstate DNAT": "ct status dnat",
    "-j ACCEPT": "accept",
    "-j DROP": "drop",
    "-j RETURN": "return",
    "-j REJECT": "reject",
    "-j MASQUERADE": "masquerade",
    "-j DNAT": "",
    "-j CT": "notrack",
    "--reject-with icmp-admin-prohibited": "with icmp type admin-prohibited",
}
#: By iptables' table and hook. A proxy's rules precede our DNAT, and our masquerading precedes the cluster's.
_PRIORITIES = {
    ("raw", "PREROUTING"): -300,
    ("nat", "PREROUTING"): -99,
    ("nat", "OUTPUT"): -99,
    ("nat", "POSTROUTING"): 99,
}
_PROHIBIT = "-j REJECT --reject-with icmp-admin-prohibited"


class Hook(NamedTuple):
    """A built-in chain of iptables."""

    table: str
    name: str


_FORWARD = Hook("filter", "FORWARD")


def table_of(spec: Spec) -> str:
    return f"{spec.bridge}-machines"


def translate(rule: str) -> str:
    """Return an iptables rule, without its ``-A CHAIN``, in nft's notation. Raises KeyError for an unknown option."""
    words = iter(rule.removesuffix(" --notrack").split())
    parts = []
    for option in words:
        operator = "!= " if option == "!" else ""
        name = next(words) if operator else option
        value = next(words)
        if name in _LINKS:
            parts.append(f'{_LINKS[name]} {operator}"{value}"')
        elif name in _KEYWORDS:
            parts.append(f"{_KEYWORDS[name]} {operator}{value}")
        else:
            parts.append(_PHRASES[f"{operator}{name} {value}"])
    return " ".join(filter(None, parts))


def commands(
    spec: Spec, forward_rules: Sequence[str], hooks: Mapping[Hook, Sequence[str]]
) -> list[nftcommands.Command]:
    """Return the commands that replace this host's rules."""
    table = nftcommands.Table(4, table_of(spec))
    result = [*table.delete(), table.add()]
    forward_rules = [*forward_rules, *_closing_rules(spec)]
    if isinstance(spec.role, Joined):
        hooks = {**hooks, _FORWARD: forward_rules}
    else:
        cluster = nftcommands.Table(4, spec.bridge)
        result += [cluster.add(), cluster.add_chain(packetfilter.JOINED), cluster.flush_chain(packetfilter.JOINED)]
        result += cluster.add_rules(packetfilter.JOINED, map(translate, forward_rules))
    for hook, rules in hooks.items():
        name = hook.name.lower()
        chain = f"{hook.table}-{name}"
        kind = "nat" if hook.table == "nat" else "filter"
        result.append(table.add_chain(chain, nftcommands.Hook(kind, name, _PRIORITIES.get(hook, 0))))
        result += table.add_rules(chain, map(translate, rules))
    return result


def _closing_rules(spec: Spec) -> list[str]:
    """Reject the cluster's addresses where no rule has accepted them, since we open the other tables for all."""
    if isinstance(spec.role, Joined):  # a NodePort may lead to a pod on another host
        exceptions = ["-m conntrack --ctstate DNAT -j ACCEPT"]
    else:
        exceptions = [f"-i {spec.bridge} -j RETURN", f"-o {spec.bridge} -j RETURN"]
    replies = "-m conntrack --ctstate RELATED,ESTABLISHED -j RETURN"
    return [*exceptions, replies, f"-s {spec.subnet} {_PROHIBIT}", f"-d {spec.subnet} {_PROHIBIT}"]


def write(spec: Spec, forward_rules: Sequence[str], hooks: Mapping[Hook, Sequence[str]], gateway_link: str) -> None:
    """Replace this host's rules. ``gateway_link`` is empty unless a joined host holds the gateway."""
    try:
        with nftcommands.Ruleset() as ruleset:
            ruleset.apply([commands(spec, forward_rules, hooks)])
    except OSError as error:
        raise ClusterError(f"cannot write the rules for the other machines: {error}") from None
    try:
        _open_firewall(spec, gateway_link)
    except OSError as error:
        raise ClusterError(f"cannot open the firewall for the other machines: {error}") from None


def has_rules(spec: Spec) -> bool:
    """Return whether what :func:`write` wrote is still there. Raises OSError."""
    with Nftables() as netlink:
        if isinstance(spec.role, Joined):
            has_forward_rules = netlink.has_rule(IP, table_of(spec))
        else:
            has_forward_rules = netlink.has_rule(IP, spec.bridge, packetfilter.JOINED)
    return has_forward_rules and _is_firewall_open(spec)


def remove(spec: Spec, *, joined: bool) -> None:
    """Undo :func:`write`. The cluster's own table goes with its bridge."""
    try:
        with Nftables() as netlink:
            tables.delete_rules(netlink, _comment(spec))
            netlink.delete_tables([table_of(spec), *(_KUBELET_TABLES if joined else ())])
    except OSError as error:
        raise ClusterError(f"cannot remove the rules for the other machines: {error}") from None


# -- the host's firewall --


def _comment(spec: Spec) -> str:
    return f"minik8s {spec.bridge} machines"


def _open_firewall(spec: Spec, gateway_link: str) -> None:
    """Let other tables pass what this host forwards for a cluster on several machines, and the gateway's API calls.

    Our own table must then reject what is not the cluster's. Raises OSError.
    """
    with Nftables() as netlink:
        wanted = {}
        for chain, _ in tables.denying(netlink):
            if chain.family == nftables.IP6:
                continue
            ipv4 = nftables.nfproto(IP) if chain.family == nftables.INET else b""
            if chain.hook == nftables.FORWARD:
                wanted[chain] = [ipv4 + match(spec.subnet) + ACCEPT for match in (nftables.saddr, nftables.daddr)]
            elif chain.hook == nftables.INPUT and gateway_link:
                wanted[chain] = packetfilter.nftables_input_rules(spec, gateway_link, chain)
        tables.replace(netlink, wanted, _comment(spec))


def _is_firewall_open(spec: Spec) -> bool:
    """Return whether the forward chains that :func:`_open_firewall` can change have its rules. Raises OSError."""
    with Nftables() as netlink:
        owned = netlink.owned_tables()
        return all(
            tables.has_rules(chain, rules, _comment(spec))
            for chain, rules in tables.denying(netlink)
            if chain.hook == nftables.FORWARD and chain.family != nftables.IP6 and chain.table not in owned
        )
