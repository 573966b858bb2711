"""Reads the nftables tables of the host's own firewalls, and inserts and deletes our rules, which a comment marks."""

import contextlib
from collections.abc import Iterator, Mapping

from minik8s.util.linux import nftables
from minik8s.util.linux.nftables import Chain, Nftables, Rule

_OWN_CHAINS = "MK8S-"
#: The second is the proxy's, on a machine that is a node itself.
_CLUSTER_TABLES = ("mk8s", "kube-proxy")
FILTER_HOOKS = (nftables.INPUT, nftables.FORWARD, nftables.OUTPUT)
_IP_FAMILIES = (nftables.INET, nftables.IP, nftables.IP6)


def filter_tables(netlink: Nftables) -> Iterator[tuple[list[Chain], list[Rule]]]:
    """Yield the input, forward and output chains of each IP table that is not a cluster's, with its rules."""
    tables: dict[tuple[int, str], list[Chain]] = {}
    for chain in netlink.chains():
        filters_ip = chain.kind == "filter" and chain.hook in FILTER_HOOKS and chain.family in _IP_FAMILIES
        if filters_ip and not chain.table.startswith(_CLUSTER_TABLES):
            tables.setdefault((chain.family, chain.table), []).append(chain)
    for (family, table), chains in tables.items():
        yield chains, netlink.rules(family, table)


def denying(netlink: Nftables) -> Iterator[tuple[Chain, list[Rule]]]:
    """Yield each filter chain that may deny packets, by its policy or a rule of its table, with that table's rules."""
    for chains, rules in filter_tables(netlink):
        denies = any(rule.denies and not rule.chain.startswith(_OWN_CHAINS) for rule in rules)
        yield from ((chain, rules) for chain in chains if chain.drops or denies)


def connect() -> Nftables | None:
    """Open a netlink connection to nf_tables. Return None if that fails, as on a kernel without nf_tables."""
    try:
        netlink = Nftables()
    except OSError:
        return None
    try:
        netlink.chains()
    except OSError:
        netlink.close()
        return None
    return netlink


def are_owned(tables: list[str]) -> bool:
    """Return whether only their daemons may change these tables. Raises OSError."""
    if (netlink := connect()) is None:
        return False
    with netlink:
        return netlink.owned_tables().issuperset(tables)


def has_rules(chain: Chain, rules: list[Rule], comment: str) -> bool:
    return any(rule.chain == chain.name and rule.comment == comment for rule in rules)


def replace(netlink: Nftables, wanted: Mapping[Chain, list[bytes]], comment: str) -> None:
    """Put rules at the head of chains, and then delete the older ones with this comment from all firewalls' tables."""
    for chains, rules in list(filter_tables(netlink)):
        with contextlib.suppress(PermissionError):  # a daemon owns the table: a probe finds out whether it matters
            for chain in chains:
                if chain in wanted:
                    netlink.insert_rules(chain, wanted[chain], comment)
            if older := [rule for rule in rules if rule.comment == comment]:
                netlink.delete_rules(chains[0].family, chains[0].table, older)


def delete_rules(netlink: Nftables, comment: str) -> list[str]:
    """Delete the rules with this comment from the tables of firewalls, and return the names of all those tables."""
    tables = list(filter_tables(netlink))
    for (chain, *_), rules in tables:
        if ours := [rule for rule in rules if rule.comment == comment]:
            netlink.delete_rules(chain.family, chain.table, ours)
    return [chain.table for (chain, *_), _ in tables]
