"""What the Services add to the table, and the steps that turn one such content into another.

In a user namespace, the steps for many hundreds of Services take several transactions. Each chain still changes
atomically, and only after the chains that it goes to. The maps are never flushed, so a Service that does not change is
served throughout.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from graphlib import TopologicalSorter

from minik8s.proxy.nftables import names
from minik8s.proxy.nftables.frame import shared_sets
from minik8s.proxy.nftables.part import Element, Part
from minik8s.proxy.tracker import PortId
from minik8s.util.linux.nftcommands import Command, Ruleset, Set, Step, Table
from minik8s.util.linux.nftvalues import ADDRESS

_TARGET = re.compile(r"goto ([^\s,]+)")
#: Differs from each wanted rule and verdict, which are therefore written again.
_UNKNOWN = "?"


@dataclass(frozen=True, slots=True)
class Content:
    """The Service-specific contents of the table. If two Services claim one address and port, the first wins."""

    elements: Mapping[tuple[str, str], Element] = field(default_factory=dict)
    chains: Mapping[str, list[str]] = field(default_factory=dict)
    affinity: frozenset[str] = frozenset()

    @classmethod
    def from_parts(cls, parts: Iterable[Part]) -> Content:
        elements: dict[tuple[str, str], Element] = {}
        chains: dict[str, list[str]] = {}
        affinity: set[str] = set()
        for part in parts:
            chains.update(part.chains)
            affinity.update(part.affinity)
            for key, value in part.elements.items():
                elements.setdefault(key, value)
        return cls(elements, chains, frozenset(affinity))


class Claims:
    """Which ports claim each element, so that a change to some ports is computed without the others."""

    def __init__(self, parts: Mapping[PortId, Part]) -> None:
        self._claims: dict[tuple[str, str], dict[PortId, Element]] = {}
        self._add(parts)

    def replace(self, old: Mapping[PortId, Part], new: Mapping[PortId, Part]) -> tuple[Content, Content]:
        """Replace some ports' parts. Return the content before and after, of only what those ports touch."""
        keys = {key for part in (*old.values(), *new.values()) for key in part.elements}
        before = self._content(old, keys)
        for port_id, part in old.items():
            for key in part.elements:
                del self._claims[key][port_id]
                if not self._claims[key]:
                    del self._claims[key]
        self._add(new)
        return before, self._content(new, keys)

    def _add(self, parts: Mapping[PortId, Part]) -> None:
        for port_id, part in parts.items():
            for key, element in part.elements.items():
                self._claims.setdefault(key, {})[port_id] = element

    def _content(self, parts: Mapping[PortId, Part], keys: Iterable[tuple[str, str]]) -> Content:
        winners = {key: claims[min(claims)] for key in keys if (claims := self._claims.get(key))}
        return replace(Content.from_parts(parts.values()), elements=winners)


def read(table: Table, ruleset: Ruleset) -> tuple[set[str], Content]:
    """Return the names of all the kernel's chains, and its content, of which only the names and keys are read."""
    sets = ruleset.set_names(table)
    chains = ruleset.chain_names(table)
    elements = {
        (name, key): Element(_UNKNOWN if shared.has_verdicts else "")
        for name, shared in shared_sets(table.version).items()
        if name in sets
        for key in ruleset.keys(table, shared)
    }
    affinity = frozenset(name for name in sets if name.startswith(names.AFFINITY))
    return chains, Content(elements, {name: [_UNKNOWN] for name in chains if names.is_ports(name)}, affinity)


def steps(table: Table, before: Content, wanted: Content) -> Iterator[Step]:
    """Yield the steps that turn ``before`` into ``wanted``.

    Obsolete chains are left empty. They can be deleted only some time after the elements that referred to them: before
    Linux 6.2, references are released late.
    """
    for name in sorted(wanted.affinity - before.affinity):
        yield [table.add_set(Set(name, [ADDRESS[table.version]], flags=["dynamic", "timeout"]))]
    changed = {name: rules for name, rules in wanted.chains.items() if before.chains.get(name) != rules}
    callees = {
        name: [to for to in _TARGET.findall(" ".join(rules)) if to in changed] for name, rules in changed.items()
    }
    for name in TopologicalSorter(callees).static_order():
        # Both, always: the kernel's list skips a chain if another program deletes one of its own meanwhile.
        yield [table.add_chain(name), table.flush_chain(name), *table.add_rules(name, changed[name])]
    # An address changes in all maps at once, so that it is never served without its source ranges.
    for key in sorted({key for (_, key), _ in before.elements.items() ^ wanted.elements.items()}):
        yield list(_element_changes(table, key, before, wanted))
    for name in sorted(before.chains.keys() - wanted.chains.keys()):
        yield [table.flush_chain(name)]
    for name in sorted(before.affinity - wanted.affinity):
        yield [table.delete_set(name)]


def _element_changes(table: Table, key: str, before: Content, wanted: Content) -> Iterator[Command]:
    for name, shared in shared_sets(table.version).items():
        old = before.elements.get((name, key))
        new = wanted.elements.get((name, key))
        if old is not None and old != new:  # a verdict cannot be changed in place
            yield table.delete_element(shared, key)
        if new is not None and old != new:
            yield table.add_element(shared, key, new.verdict, new.comment)
