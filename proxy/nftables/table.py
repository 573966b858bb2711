"""Renders all Service ports as the input of one ``nft -f`` transaction, which a plain user may have to split."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from minik8s.proxy.nftables import names
from minik8s.proxy.nftables._node_port_ips import node_port_ips
from minik8s.proxy.nftables.family import FAMILIES
from minik8s.proxy.nftables.frame import frame
from minik8s.proxy.nftables.names import TABLE
from minik8s.proxy.nftables.part import Part
from minik8s.proxy.rules import Settings


@dataclass(frozen=True, slots=True)
class Table:
    """The Service-specific contents of the table. If two Services claim one address and port, the first wins."""

    elements: Mapping[tuple[str, str], str]
    chains: Mapping[str, list[str]]
    affinity: frozenset[str]

    @classmethod
    def from_parts(cls, parts: Iterable[Part]) -> "Table":
        elements: dict[tuple[str, str], str] = {}
        chains: dict[str, list[str]] = {}
        affinity: set[str] = set()
        for part in parts:
            chains.update(part.chains)
            affinity.update(part.affinity)
            for key, value in part.elements.items():
                elements.setdefault(key, value)
        return cls(elements, chains, frozenset(affinity))


def whole(
    wanted: Table,
    settings: Settings,
    *,
    service_cidrs: Iterable[str] = (),
    stale_affinity: Iterable[str] = (),
    anew: bool = False,
) -> str:
    """Render the ``nft`` input of a full sync. Session affinity survives unless ``anew`` recreates the table.

    Stale chains are left empty; see :func:`removal`.
    """
    table = _table(settings.family)
    lines = [f"add table {table}", f"delete table {table}" if anew else f"flush table {table}"]
    lines += [f"table {table} {{", *frame(settings, service_cidrs), *_content(wanted, settings.family), "}"]
    lines += [f"flush set {table} {name}" for name in names.SETS]
    lines += [f"flush map {table} {name}" for name in names.MAPS]
    node_ports = {(names.NODE_PORT_IPS, network): "" for network in node_port_ips(settings)}
    lines += _elements("add", {**node_ports, **wanted.elements}, table)
    if not anew:
        lines += [f"delete set {table} {name}" for name in stale_affinity]
    return "\n".join([*lines, ""])


def changes(before: Table, wanted: Table, family: int) -> str:
    """Render the ``nft`` input that turns ``before`` into ``wanted``; empty if they are equal."""
    table = _table(family)
    chains = {name: rules for name, rules in wanted.chains.items() if before.chains.get(name) != rules}
    emptied = [name for name in before.chains if name in chains or name not in wanted.chains]
    lines = [f"flush chain {table} {name}" for name in emptied]
    content = list(_content(Table({}, chains, wanted.affinity - before.affinity), family))
    lines += [f"table {table} {{", *content, "}"] if content else []
    # An element's verdict cannot be changed in place: delete it and add it again.
    deleted = {key: "" for key, value in before.elements.items() if wanted.elements.get(key) != value}
    added = {key: value for key, value in wanted.elements.items() if before.elements.get(key) != value}
    lines += [*_elements("delete", deleted, table), *_elements("add", added, table)]
    lines += [f"delete set {table} {name}" for name in sorted(before.affinity - wanted.affinity)]
    return "\n".join([*lines, ""]) if lines else ""


def removal(chains: Iterable[str], family: int) -> str:
    """Render the ``nft`` input that deletes empty chains.

    Run it some time after deleting the elements that referred to them: before Linux 6.2, references are released
    late.
    """
    return "".join(f"delete chain {_table(family)} {name}\n" for name in chains)


def _table(family: int) -> str:
    return f"{FAMILIES[family].name} {TABLE}"


def _content(wanted: Table, family: int) -> Iterable[str]:
    """Yield the declarations of the affinity sets and of the per-port chains."""
    for name in sorted(wanted.affinity):
        yield f"\tset {name} {{ type {FAMILIES[family].address}; flags dynamic,timeout; }}"
    for name, rules in wanted.chains.items():
        yield from (f"\tchain {name} {{", *(f"\t\t{rule}" for rule in rules), "\t}")


def _elements(verb: str, elements: Mapping[tuple[str, str], str], table: str) -> Iterable[str]:
    """Yield one add or delete command per set or map, because a command costs ``nft`` more than an element."""
    by_name: dict[str, list[str]] = {}
    for (name, key), value in elements.items():
        by_name.setdefault(name, []).append(f"\t{key}{value},")
    for name, lines in by_name.items():
        yield from (f"{verb} element {table} {name} {{", *lines, "}")
