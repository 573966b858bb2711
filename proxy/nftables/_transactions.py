"""Splits a sync into ``nft`` transactions that fit a netlink socket's send buffer, without I/O.

Only the machine's root may enlarge that buffer. In a user namespace, the table of a few hundred Services overflows it.

Each chain still changes atomically, and only after the chains that it goes to. The maps are never flushed, so a
Service that does not change is served throughout.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from graphlib import TopologicalSorter
from ipaddress import ip_address

from minik8s.proxy.nftables import names
from minik8s.proxy.nftables._node_port_ips import node_port_ips
from minik8s.proxy.nftables.family import FAMILIES
from minik8s.proxy.nftables.frame import frame
from minik8s.proxy.nftables.table import Table, changes
from minik8s.proxy.rules import Settings

#: The sets and maps whose elements come from Services.
SHARED = {name: "set" for name in names.SETS if name != names.NODE_PORT_IPS} | dict.fromkeys(names.MAPS, "map")

#: This much of a rule's list of endpoints or source ranges takes as much of the buffer as a line may.
_CHARACTERS_PER_LINE = 256
_TARGET = re.compile(r"goto ([^\s,]+)")
#: Differs from each wanted rule and verdict, which are therefore written again.
_UNKNOWN = "?"
_NOTHING = Table({}, {}, frozenset())

#: A part of the table that changes at once: as it is, and as it will be.
_Step = tuple[Table, Table]


def size(text: str) -> int:
    """Return how many lines ``nft`` input counts as, in the unit of ``xtables.line_limit``."""
    return text.count("\n") + len(text) // _CHARACTERS_PER_LINE


def frame_input(settings: Settings, service_cidrs: Iterable[str], chains: Iterable[str], *, anew: bool) -> str:
    """Render the input that replaces the table's fixed part. ``chains`` are those that the kernel has."""
    table = f"{FAMILIES[settings.family].name} {names.TABLE}"
    lines = [f"add table {table}"]
    lines += [f"delete table {table}"] if anew else []
    lines += [f"flush chain {table} {name}" for name in sorted(chains) if not names.is_ports(name)]
    lines += [f"table {table} {{", *frame(settings, service_cidrs), "}"]
    lines += [f"flush set {table} {names.NODE_PORT_IPS}"]
    lines += [f"add element {table} {names.NODE_PORT_IPS} {{ {network} }}" for network in node_port_ips(settings)]
    return "\n".join([*lines, ""])


def found(keys: Mapping[str, Iterable[str]], chains: Iterable[str], affinity: Iterable[str], wanted: Table) -> Table:
    """Return the kernel's table, of which only the names and the keys of :data:`SHARED` were read."""
    spellings = {_canonical(key): key for _, key in wanted.elements}
    elements = {
        (name, spellings.get(_canonical(key), key)): _UNKNOWN if SHARED[name] == "map" else ""
        for name in keys
        for key in keys[name]
    }
    return Table(elements, {name: [_UNKNOWN] for name in sorted(chains) if names.is_ports(name)}, frozenset(affinity))


def split(before: Table, wanted: Table, family: int, limit: int) -> Iterator[str]:
    """Yield inputs that, applied in order, turn ``before`` into ``wanted``. Only one chain can exceed ``limit``."""
    steps: list[_Step] = []
    used = 0
    for step in _steps(before, wanted):
        needed = size(changes(*step, family))
        if steps and used + needed > limit:
            yield _render(steps, family)
            steps = []
            used = 0
        steps.append(step)
        used += needed
    if steps:
        yield _render(steps, family)


def _steps(before: Table, wanted: Table) -> Iterator[_Step]:
    for name in sorted(wanted.affinity - before.affinity):
        yield _NOTHING, Table({}, {}, frozenset([name]))
    changed = {name: rules for name, rules in wanted.chains.items() if before.chains.get(name) != rules}
    callees = {name: changed.keys() & _TARGET.findall("\n".join(rules)) for name, rules in changed.items()}
    for name in TopologicalSorter(callees).static_order():
        yield _chain(before, name), _chain(wanted, name)
    # An address changes in all maps at once, so that it is never served without its source ranges.
    for key in sorted({key for (_, key), _ in before.elements.items() ^ wanted.elements.items()}):
        yield _elements(before, key), _elements(wanted, key)
    for name in sorted(before.chains.keys() - wanted.chains.keys()):
        yield _chain(before, name), _NOTHING
    for name in sorted(before.affinity - wanted.affinity):
        yield Table({}, {}, frozenset([name])), _NOTHING


def _chain(table: Table, name: str) -> Table:
    return Table({}, {name: table.chains[name]}, frozenset()) if name in table.chains else _NOTHING


def _elements(table: Table, key: str) -> Table:
    elements = {(name, key): table.elements[name, key] for name in SHARED if (name, key) in table.elements}
    return Table(elements, {}, frozenset())


def _render(steps: list[_Step], family: int) -> str:
    return changes(_union([step[0] for step in steps]), _union([step[1] for step in steps]), family)


def _union(tables: list[Table]) -> Table:
    return Table(
        {key: value for table in tables for key, value in table.elements.items()},
        {name: rules for table in tables for name, rules in table.chains.items()},
        frozenset(name for table in tables for name in table.affinity),
    )


def _canonical(key: str) -> str:
    """Return an element's key in one spelling, because ``nft`` may print an IPv6 address in another than ours."""
    return " . ".join(str(ip_address(field)) if ":" in field else field for field in key.split(" . "))
