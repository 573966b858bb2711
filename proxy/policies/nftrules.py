"""Renders what a node's pods allow as nftables rules, without I/O.

The base chains lead to ``policies``, which calls ``egress`` for the source pod and ``ingress`` for the destination pod.
Those go to the pod's chain, which returns if one of its policies allows the packet, and otherwise drops it.

Only the base chains ever change. Every other chain has a hash of its rules in its name, so pods share identical
ones. A change fills new chains, which no packet reaches, and then points the base chains at them. That last step is
small, so a change is atomic even in a user namespace, where it may take many transactions.
"""

import itertools
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from ipaddress import IPv4Address, IPv6Address

from minik8s.proxy.nftables.family import FAMILIES
from minik8s.proxy.policies.addresses import Range, everywhere
from minik8s.proxy.policies.dns import PORT, QueryFilter
from minik8s.proxy.policies.interface import Decisions
from minik8s.proxy.policies.marks import FROM_POD, RECEIVED, connection_mark, digest
from minik8s.proxy.policies.selection import Allowed, Ports, union
from minik8s.util.linux.nftcommands import Hook, Step, Table

#: The base chains, which are named after their hooks.
HOOKS = ("input", "forward", "postrouting")
#: That of iptables' table ``mangle``: after DNAT, and before IPVS, SNAT and the Service rules that accept traffic.
_PRIORITY = -150
_ICMP = {4: 1, 6: 58}
#: The most elements in one of a rule's sets, so that every rule fits a transaction.
_MAX_ELEMENTS = 128

#: Chains by name, each a list of rules. A chain comes after those that it calls.
type Chains = dict[str, list[str]]


def chains(decisions: Decisions, family: int, generation: str) -> Chains:
    """Build all chains of one IP ``family``. ``generation`` is part of each name but those of the base chains."""
    builder = _Builder(family, generation)
    ip = FAMILIES[family].name
    pods = '"' + decisions.interface.replace("+", "*") + '"'
    isolation = dict(sorted(decisions.isolation.items()))
    egress = builder.dispatch("egress", {address: pod.egress for address, pod in isolation.items()}, "saddr", "daddr")
    ingress = builder.dispatch(
        "ingress", {address: pod.ingress for address, pod in isolation.items()}, "daddr", "saddr"
    )
    # A pod may always call itself through a Service.
    hairpins = [f"{address} . {address}" for address, pod in isolation.items() if pod != (None, None)]
    mark = connection_mark([egress, ingress])
    policies = builder.add(
        "policies",
        [
            "ct direction reply return",
            f"meta l4proto {_ICMP[family]} ct state related return",
            f"ct mark {mark} return",
            *(f"{ip} saddr . {ip} daddr {pairs} return" for pairs in _sets(hairpins)),
            f"iifname {pods} jump {egress}",
            f"meta mark & {FROM_POD:#x} != 0 jump {egress}",
            f"oifname {pods} jump {ingress}",
            f"ct mark set {mark}",
        ],
    )
    dns = [f"jump {builder.add('dns', list(_dns_rules(decisions.dns, pods)))}"] if decisions.dns else []
    is_relayed = f"meta mark & {RECEIVED:#x} != 0"
    return builder.chains | {
        "input": [
            f"meta mark set meta mark | {RECEIVED:#x}",
            f"iifname {pods} meta mark set meta mark | {FROM_POD:#x}",
            *dns,
        ],
        "forward": [f"jump {policies}"],
        "postrouting": [
            f"{is_relayed} jump {policies}",
            # A tunnel's outer packet would inherit the marks.
            f"{is_relayed} meta mark set meta mark & {0xFFFFFFFF ^ (RECEIVED | FROM_POD):#x}",
        ],
    }


class _Builder:
    """Collects the chains that are named by their hash."""

    def __init__(self, family: int, generation: str) -> None:
        self._family = family
        self._ip = FAMILIES[family].name
        self._generation = generation
        self.chains: Chains = {}

    def add(self, kind: str, rules: list[str]) -> str:
        """Add a chain, and return its name."""
        name = f"{kind}-{self._generation}-{digest(rules)[:10].hex()}"
        self.chains[name] = rules
        return name

    def dispatch(self, direction: str, pods: Mapping[str, tuple[Allowed, ...] | None], own: str, peer: str) -> str:
        """Add the chains of one direction, and return the name of the first.

        ``pods`` has the policies of each pod by its IP. ``own`` is the packet's field with the pod's address, and
        ``peer`` that with the other party's.
        """
        verdicts: dict[tuple[int, ...], str] = {(): "return"}  # by id(): the pods of a policy share one Allowed
        addresses: dict[str, list[str]] = defaultdict(list)
        for address, policies in pods.items():
            key = tuple(map(id, policies or ()))
            if key not in verdicts:
                allowed = union(permission for policy in policies or () for permission in policy.items())
                verdicts[key] = "goto " + self.add("pod", [*self._allow(allowed, peer), "drop"])
            addresses[verdicts[key]].append(address)
        rules = [f"{self._ip} {own} {some} {verdict}" for verdict in addresses for some in _sets(addresses[verdict])]
        return self.add(direction, [*rules, "drop"])

    def _allow(self, allowed: Allowed, peer: str) -> Iterator[str]:
        for ports, ranges in allowed.items():
            for address_match in self._address_matches(ranges, peer):
                for port_match in _port_matches(ports):
                    yield f"{address_match}{port_match}return"

    def _address_matches(self, ranges: tuple[Range, ...], field: str) -> list[str]:
        if ranges == everywhere(self._family):
            return [""]
        address = IPv4Address if self._family == 4 else IPv6Address
        elements = [_range(str(address(first)), str(address(last))) for first, last in ranges]
        return [f"{self._ip} {field} {some} " for some in _sets(elements)]


def _port_matches(ports: Ports) -> list[str]:
    protocol, ranges = ports
    if not ranges:
        return [f"meta l4proto {protocol} " if protocol else ""]
    return [f"{protocol} dport {some} " for some in _sets([_range(str(first), str(last)) for first, last in ranges])]


def _dns_rules(filters: Iterable[QueryFilter], pods: str) -> Iterator[str]:
    for each in filters:
        query = f"ip daddr {each.server} {each.protocol} dport {PORT}"
        verdict = "return" if each.is_allowlist else "drop"
        yield from (f"ip saddr {some} {query} {verdict}" for some in _sets(each.clients))
        if each.is_allowlist:
            yield f"iifname {pods} {query} drop"


def _range(first: str, last: str) -> str:
    return first if first == last else f"{first}-{last}"


def _sets(elements: Sequence[str]) -> list[str]:
    """Return the anonymous sets that have the elements between them."""
    return ["{ " + ", ".join(batch) + " }" for batch in itertools.batched(elements, _MAX_ELEMENTS, strict=False)]


def steps(table: Table, wanted: Chains, present: Collection[str]) -> Iterator[Step]:
    """Yield the steps that replace the chains ``present`` in the kernel by those ``wanted``."""
    yield [table.add()]
    for name, rules in wanted.items():
        if name not in HOOKS and name not in present:
            yield [table.add_chain(name)]
            yield from ([command] for command in table.add_rules(name, rules))
    switch = []
    for hook in HOOKS:
        switch += [table.add_chain(hook, Hook("filter", hook, _PRIORITY)), table.flush_chain(hook)]
        switch += table.add_rules(hook, wanted[hook])
    yield switch
    # Stale chains call each other, so all are flushed before the first is deleted.
    stale = sorted(name for name in present if name not in wanted)
    yield from ([table.flush_chain(name)] for name in stale)
    yield from ([table.delete_chain(name)] for name in stale)
