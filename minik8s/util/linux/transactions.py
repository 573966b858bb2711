"""Splits ``iptables-restore --noflush`` input into transactions that fit a netlink socket's send buffer.

iptables-nft sends a table's changes as one message, and only the machine's root may enlarge the buffer for it. In a
user namespace, the rules of 60 Service ports overflow it.

Each chain still changes atomically, and only after the chains that it jumps to. A chain that is too long for one
transaction is first built under a staging name, which serves its packets while it is filled.
"""

import re
import socket
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from graphlib import TopologicalSorter

from minik8s.util.world import current_world

_SO_SNDBUFFORCE = 32
#: More than our longest rule takes. Its comment alone takes 256 bytes.
_BYTES_PER_LINE = 1024
_TARGET = re.compile(r" -[jg] (\S+)$")

#: Lines that must be applied together.
type _Step = list[str]


@dataclass(slots=True)
class _Table:
    """One table's input. ``chains`` has the declared chains' rules, and ``edits`` the changes to other chains."""

    name: str
    chains: dict[str, list[str]] = field(default_factory=dict)
    edits: list[str] = field(default_factory=list)
    deleted: list[str] = field(default_factory=list)


def line_limit() -> int | None:
    """Return how many lines fit into one of this process's transactions, or None if there is no limit."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
        size = sock.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF)
        try:
            sock.setsockopt(socket.SOL_SOCKET, _SO_SNDBUFFORCE, size)
        except PermissionError:
            return size // _BYTES_PER_LINE
    return None


def split(text: str, limit: int | None, staging_prefixes: Mapping[str, str]) -> list[str]:
    """Return inputs that, applied in order, have the effect of ``text``. Each has at most ``limit`` changes."""
    if limit is None or text.count("\n") <= limit:
        return [text]
    return [
        "\n".join([f"*{table.name}", *lines, "COMMIT", ""])
        for table in _parse(text)
        for lines in _pack(_steps(table, limit, staging_prefixes[table.name]), limit)
    ]


def _parse(text: str) -> list[_Table]:
    tables: list[_Table] = []
    for line in text.splitlines():
        verb, _, arguments = line.partition(" ")
        chain, _, rule = arguments.partition(" ")
        if verb.startswith("*"):
            tables.append(_Table(verb[1:]))
        elif verb.startswith(":"):
            tables[-1].chains[verb[1:]] = []
        elif verb == "-A" and chain in tables[-1].chains:
            tables[-1].chains[chain].append(rule)
        elif verb == "-X":
            tables[-1].deleted.append(chain)
        elif verb != "COMMIT":
            tables[-1].edits.append(line)
    return tables


def _steps(table: _Table, limit: int, staging_prefix: str) -> Iterator[_Step]:
    deleted = set(table.deleted)
    kept = {name: rules for name, rules in table.chains.items() if name not in deleted}
    callees = {name: [target for target in _targets(rules) if target in kept] for name, rules in kept.items()}
    for name in TopologicalSorter(callees).static_order():
        rules = kept[name]
        if len(rules) < limit:
            yield [_flush(name), *(f"-A {name} {rule}" for rule in rules)]
        else:
            # A new name each time: after a crash, the last one may still serve packets.
            staging = staging_prefix + current_world().urandom(8).hex()
            yield from _staged_steps(name, rules, staging)
    yield from ([line] for line in table.edits)
    # Stale chains may jump to each other, so all are flushed before the first is deleted.
    yield from ([_flush(name)] for name in table.deleted)
    yield from ([f"-X {name}"] for name in table.deleted)


def _staged_steps(name: str, rules: list[str], staging: str) -> Iterator[_Step]:
    yield [_flush(staging)]
    yield from ([f"-A {staging} {rule}"] for rule in rules)
    yield [_flush(name), f"-A {name} -g {staging}"]
    yield from ([f"-A {name} {rule}"] for rule in rules)
    yield [f"-D {name} -g {staging}"]
    yield [_flush(staging)]
    yield [f"-X {staging}"]


def _targets(rules: Iterable[str]) -> Iterator[str]:
    return (match[1] for rule in rules if (match := _TARGET.search(f" {rule}")))


def _flush(chain: str) -> str:
    """Return the line that creates a chain, or empties it."""
    return f":{chain} - [0:0]"


def _pack(steps: Iterable[_Step], limit: int) -> Iterator[list[str]]:
    lines: list[str] = []
    for step in steps:
        if len(lines) + len(step) > limit:
            yield lines
            lines = []
        lines += step
    if lines:
        yield lines
