"""The commands of ``nft``, sent over netlink. Upstream has the library knftables for this, which runs the program.

A :class:`Table` makes commands without I/O, and a :class:`Ruleset` applies them. Each command has the text that would
make ``nft`` do the same, for traces, errors and tests.
"""

import errno
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from minik8s.util.linux import nft, nftables, nftsets, nftvalues
from minik8s.util.linux.netlink import attribute, attribute_list, attributes
from minik8s.util.linux.nftables import Chain, Nftables
from minik8s.util.linux.nftrules import compile_rule
from minik8s.util.linux.nftsets import Change
from minik8s.util.linux.nftvalues import Type

_FAMILY_NAMES = {4: "ip", 6: "ip6"}
_HOOKS = ("prerouting", "input", "forward", "output", "postrouting")
_SET_FLAGS = {"interval": nft.NFT_SET_INTERVAL, "dynamic": nft.NFT_SET_EVAL, "timeout": nft.NFT_SET_TIMEOUT}
#: The headers of netlink and of netfilter.
_MESSAGE_OVERHEAD = 20
#: A rule with thousands of endpoints would fill an event.
_MAX_TEXT_IN_ERROR = 300


class PartlyAppliedError(OSError):
    """A transaction has failed after earlier ones of the same change took effect."""


class Command(NamedTuple):
    text: str
    changes: Sequence[Change]


#: Commands that take effect together.
type Step = Sequence[Command]


class Hook(NamedTuple):
    """Where a base chain gets its packets. ``kind`` is ``filter`` or ``nat``."""

    kind: str
    name: str
    priority: int


class Set(NamedTuple):
    """A named set, or with ``has_verdicts`` a verdict map. ``types`` are those of the fields of its keys."""

    name: str
    types: Sequence[Type]
    has_verdicts: bool = False
    flags: Sequence[str] = ()
    comment: str = ""

    @property
    def kind(self) -> str:
        return "map" if self.has_verdicts else "set"


class Table:
    """Makes the commands for one table of IP ``version`` 4 or 6. An invalid rule or element raises ValueError."""

    def __init__(self, version: int, name: str) -> None:
        self.version = version
        self.family = nftables.FAMILIES[version]
        self.name = name
        self._text = f"{_FAMILY_NAMES[version]} {name}"

    def _change(self, kind: int, *values: bytes) -> list[Change]:
        return [(kind, 0, self.family, nft.text(nft.NFTA_TABLE_NAME, self.name) + b"".join(values))]

    def add(self, comment: str = "") -> Command:
        """Create the table unless it exists. The other commands named ``add`` are as lenient, but for rules."""
        if not comment:
            return Command(f"add table {self._text}", [nftables.new_table(self.family, self.name)])
        change = nftables.new_table(self.family, self.name, attribute(nft.NFTA_TABLE_USERDATA, nft.comment(comment)))
        return Command(f'add table {self._text} {{ comment "{comment}"; }}', [change])

    def add_owned(self) -> Command:
        """Create the table for the :class:`Ruleset` that applies this. Only that may change it, until it closes."""
        change = nftables.new_table(self.family, self.name, nft.number(nft.NFTA_TABLE_FLAGS, nft.NFT_TABLE_F_OWNER))
        return Command(f"add table {self._text} {{ flags owner; }}", [change])

    def delete(self) -> list[Command]:
        """Delete the table if it exists."""
        return [self.add(), Command(f"delete table {self._text}", self._change(nft.NFT_MSG_DELTABLE))]

    def add_chain(self, name: str, hook: Hook | None = None) -> Command:
        text = f"add chain {self._text} {name}"
        if hook is None:
            return Command(text, [nftables.new_chain(Chain(self.name, name, None, family=self.family))])
        chain = Chain(self.name, name, _HOOKS.index(hook.name), hook.priority, hook.kind, family=self.family)
        definition = f"type {hook.kind} hook {hook.name} priority {hook.priority}; policy accept;"
        return Command(f"{text} {{ {definition} }}", [nftables.new_chain(chain)])

    def flush_chain(self, name: str) -> Command:
        changes = self._change(nft.NFT_MSG_DELRULE, nft.text(nft.NFTA_RULE_CHAIN, name))
        return Command(f"flush chain {self._text} {name}", changes)

    def delete_chain(self, name: str) -> Command:
        changes = self._change(nft.NFT_MSG_DELCHAIN, nft.text(nft.NFTA_CHAIN_NAME, name))
        return Command(f"delete chain {self._text} {name}", changes)

    def add_rules(self, chain: str, rules: Iterable[str]) -> list[Command]:
        """Append rules in the notation of :mod:`.nftrules`."""
        place = Chain(self.name, chain, None, family=self.family)
        return [Command(f"add rule {self._text} {chain} {rule}", compile_rule(place, rule)) for rule in rules]

    def add_set(self, which: Set) -> Command:
        definition = "type " + " . ".join(kind.name for kind in which.types)
        definition += " : verdict;" if which.has_verdicts else ";"
        definition += f" flags {','.join(which.flags)};" if which.flags else ""
        definition += f' comment "{which.comment}";' if which.comment else ""
        flags = sum(_SET_FLAGS[name] for name in which.flags)
        data = nftvalues.VERDICT if which.has_verdicts else None
        change = nftsets.new_set(
            self.family,
            nftsets.place(self.name, which.name),
            [kind.key for kind in which.types],
            nftvalues.set_options(which.types, flags, data, which.comment),
        )
        return Command(f"add {which.kind} {self._text} {which.name} {{ {definition} }}", [change])

    def delete_set(self, name: str) -> Command:
        changes = self._change(nft.NFT_MSG_DELSET, nft.text(nft.NFTA_SET_NAME, name))
        return Command(f"delete set {self._text} {name}", changes)

    def replace_intervals(self, which: Set, intervals: Sequence[str]) -> list[Command]:
        """Replace the elements of a set that has the flag ``interval``."""
        flush = self._change(nft.NFT_MSG_DELSETELEM, nft.text(nft.NFTA_SET_NAME, which.name))
        commands = [Command(f"flush set {self._text} {which.name}", flush)]
        if intervals:
            elements = nftvalues.interval_elements(nftvalues.interval(which.types, text) for text in intervals)
            changes = nftsets.new_elements(self.family, nftsets.place(self.name, which.name), elements)
            commands.append(Command(f"add element {self._text} {which.name} {{ {', '.join(intervals)} }}", changes))
        return commands

    def add_element(self, which: Set, key: str, verdict: str = "", comment: str = "") -> Command:
        text = key
        options = []
        if comment:
            text += f' comment "{comment}"'
            options.append(attribute(nft.NFTA_SET_ELEM_USERDATA, nft.comment(comment)))
        if verdict:
            text += f" : {verdict}"
            options.append(nft.nested(nft.NFTA_SET_ELEM_DATA, nftvalues.verdict(verdict)))
        element = nftsets.element(nftvalues.encode(which.types, key), *options)
        changes = nftsets.new_elements(self.family, nftsets.place(self.name, which.name), [element])
        return Command(f"add element {self._text} {which.name} {{ {text} }}", changes)

    def delete_element(self, which: Set, key: str) -> Command:
        listed = nft.nested(nft.NFTA_SET_ELEM_LIST_ELEMENTS, nftsets.element(nftvalues.encode(which.types, key)))
        changes = self._change(nft.NFT_MSG_DELSETELEM, nft.text(nft.NFTA_SET_NAME, which.name), listed)
        return Command(f"delete element {self._text} {which.name} {{ {key} }}", changes)


def transactions(steps: Iterable[Step], capacity: int) -> list[list[Command]]:
    """Pack steps, in order, into as few transactions of ``capacity`` bytes as possible.

    Raises OSError if a step does not fit into one.
    """
    packed: list[list[Command]] = []
    room = 0
    for step in filter(None, steps):
        size = sum(_MESSAGE_OVERHEAD + len(values) for command in step for *_, values in command.changes)
        if size > capacity:
            raise OSError(
                errno.EMSGSIZE,
                f"{step[0].text[:_MAX_TEXT_IN_ERROR]}: the change has {size} bytes, and a transaction of this user "
                f"may have {capacity}: sudo sysctl net.core.wmem_max={size}",
            )
        if size > room:
            packed.append([])
            room = capacity
        packed[-1] += step
        room -= size
    return packed


class Ruleset(Nftables):
    """Applies commands to the nftables ruleset of the namespace in which it was opened, and reads its tables."""

    def apply(self, steps: Iterable[Step]) -> list[Command]:
        """Apply the steps in order, and return their commands. Raises OSError, which names the refused one.

        They are one transaction if they fit, as they always do for the machine's root. Otherwise, the ruleset must be
        sound after each step.
        """
        packed = transactions(steps, self._capacity())
        for number, commands in enumerate(packed):
            changes = [change for command in commands for change in command.changes]
            details = [command.text[:_MAX_TEXT_IN_ERROR] for command in commands for _ in command.changes]
            try:
                self._commit(changes, "write nftables rules", details)
            except OSError as error:
                if number:
                    raise PartlyAppliedError(*error.args) from None
                raise
        return [command for commands in packed for command in commands]

    def chain_names(self, table: Table) -> set[str]:
        return {chain.name for chain in self.chains() if (chain.family, chain.table) == (table.family, table.name)}

    def set_names(self, table: Table) -> set[str]:
        """Return the names of a table's sets and maps, the anonymous ones too."""
        if not self.has_table(table.name, table.family):
            return set()
        where = nft.text(nft.NFTA_TABLE_NAME, table.name)
        replies = self._dump(nft.NFT_MSG_GETSET, table.family, where, f"list the sets of table {table.name}")
        return {values[nft.NFTA_SET_NAME].rstrip(b"\0").decode(errors="surrogateescape") for _, values in replies}

    def keys(self, table: Table, which: Set) -> set[str]:
        """Return the keys of a set, such as ``10.96.0.1 . tcp . 443``. Raises ValueError if it has another type."""
        where = nftsets.place(table.name, which.name)
        replies = self._dump(nft.NFT_MSG_GETSETELEM, table.family, where, f"list {which.kind} {which.name}")
        keys = (
            attributes(attributes(element).get(nft.NFTA_SET_ELEM_KEY, b"")).get(nft.NFTA_DATA_VALUE, b"")
            for _, values in replies
            for _, element in attribute_list(values.get(nft.NFTA_SET_ELEM_LIST_ELEMENTS, b""))
        )
        try:
            return {nftvalues.decode(which.types, key) for key in keys}
        except ValueError as error:
            raise ValueError(f"{which.kind} {which.name}: {error}") from None
