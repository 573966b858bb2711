"""Programs nftables NAT and filter rules over netlink, so that neither ``iptables`` nor ``nft`` need be installed.

To build a rule, concatenate the bytes of this module's matches (such as ``saddr``) and of one action (such as
``ACCEPT``), in the order in which ``nft`` would print them. Address matches are IPv4. Layouts:
linux/netfilter/nf_tables.h.
"""

import socket
import struct
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network
from typing import NamedTuple

from minik8s.componentbase.linux.netlink import (
    ACK,
    APPEND,
    CREATE,
    DUMP,
    NESTED,
    Netlink,
    attribute,
    attribute_list,
    attributes,
)

#: Table families.
INET = 1
IP = 2
IP6 = 10
#: Hooks.
PREROUTING, INPUT, FORWARD, OUTPUT, POSTROUTING = range(5)
#: The priorities of iptables' tables.
MANGLE = -150
DSTNAT = -100
FILTER = 0
SRCNAT = 100

_NETLINK_NETFILTER = 12
_SUBSYSTEM = 10
_BATCH_BEGIN = 16
_BATCH_END = 17
_NEWTABLE = 0
_DELTABLE = 2
_NEWCHAIN = 3
_GETCHAIN = 4
_NEWRULE = 6
_GETRULE = 7
_DELRULE = 8
_TABLE = 1  # the same attribute in tables, chains and rules
_CHAIN_NAME = 3
_CHAIN_HOOK = 4
_CHAIN_POLICY = 5
_CHAIN_TYPE = 7
_RULE_CHAIN = 2
_RULE_HANDLE = 3
_RULE_EXPRESSIONS = 4
_RULE_USERDATA = 7
_META_IIFNAME = 6
_META_OIFNAME = 7
_META_L4PROTO = 16
_NETWORK_HEADER = 1
_TRANSPORT_HEADER = 2
_PROTOCOLS = {"tcp": 6, "udp": 17, "sctp": 132}
_DROP = 0
_ACCEPT = 1

#: A message of a transaction: type, flags, family, attributes.
_Change = tuple[int, int, int, bytes]


def _number(kind: int, value: int) -> bytes:
    return attribute(kind, struct.pack("!i", value))


def _text(kind: int, value: str) -> bytes:
    return attribute(kind, value.encode(errors="surrogateescape") + b"\0")


def _decode(value: bytes) -> str:
    return value.rstrip(b"\0").decode(errors="surrogateescape")


def _data(kind: int, value: bytes) -> bytes:
    return attribute(kind | NESTED, attribute(1, value))


def _expression(name: str, *values: bytes) -> bytes:
    return attribute(1 | NESTED, _text(1, name) + attribute(2 | NESTED, b"".join(values)))


# -- matches: each loads register 1 and compares it ---------------------------------------------------------------------


def _compare(value: bytes, *, negate: bool = False) -> bytes:
    return _expression("cmp", _number(1, 1), _number(2, int(negate)), _data(3, value))


def _mask(mask: bytes) -> bytes:
    sizes = _number(1, 1) + _number(2, 1) + _number(3, len(mask))
    return _expression("bitwise", sizes, _data(4, mask), _data(5, bytes(len(mask))))


def _meta(key: int) -> bytes:
    return _expression("meta", _number(1, 1), _number(2, key))


def _payload(header: int, offset: int, length: int) -> bytes:
    return _expression("payload", _number(1, 1), _number(2, header), _number(3, offset), _number(4, length))


def _address(offset: int, cidr: str, *, negate: bool) -> bytes:
    network = IPv4Network(cidr)
    loaded = _payload(_NETWORK_HEADER, offset, 4) + _mask(network.netmask.packed)
    return loaded + _compare(network.network_address.packed, negate=negate)


def iifname(name: str, *, negate: bool = False) -> bytes:
    return _meta(_META_IIFNAME) + _compare(name.encode() + b"\0", negate=negate)


def oifname(name: str, *, negate: bool = False) -> bytes:
    return _meta(_META_OIFNAME) + _compare(name.encode() + b"\0", negate=negate)


def saddr(cidr: str, *, negate: bool = False) -> bytes:
    return _address(12, cidr, negate=negate)


def daddr(cidr: str, *, negate: bool = False) -> bytes:
    return _address(16, cidr, negate=negate)


def protocol(name: str, port: int = 0) -> bytes:
    """Return a rule expression that matches the protocol ``name`` (tcp, udp or sctp), and the destination ``port`` if
    one is given.
    """
    found = _meta(_META_L4PROTO) + _compare(bytes([_PROTOCOLS[name]]))
    return found + (_payload(_TRANSPORT_HEADER, 2, 2) + _compare(port.to_bytes(2)) if port else b"")


#: ``ct state established,related``
ESTABLISHED = (
    _expression("ct", _number(1, 1), _number(2, 0)) + _mask(struct.pack("=I", 6)) + _compare(bytes(4), negate=True)
)
#: ``fib daddr type local``
LOCAL_DESTINATION = _expression("fib", _number(1, 1), _number(2, 3), _number(3, 2)) + _compare(struct.pack("=I", 2))


# -- actions ------------------------------------------------------------------------------------------------------------


def _verdict(code: int) -> bytes:
    return _expression("immediate", _number(1, 0), attribute(2 | NESTED, attribute(2 | NESTED, _number(1, code))))


def _load(register: int, value: bytes) -> bytes:
    return _expression("immediate", _number(1, register), _data(2, value))


ACCEPT = _verdict(_ACCEPT)
DROP = _verdict(_DROP)
#: ``reject with icmp admin-prohibited``
REJECT = _expression("reject", _number(1, 0), attribute(2, bytes([13])))
MASQUERADE = _expression("masq")


def redirect(port: int) -> bytes:
    return _load(1, port.to_bytes(2)) + _expression("redir", _number(1, 1))


def dnat(ip: str, port: int) -> bytes:
    target = _load(1, IPv4Address(ip).packed) + _load(2, port.to_bytes(2))
    return target + _expression("nat", _number(1, 1), _number(2, IP), _number(3, 1), _number(5, 2))


# -- tables, chains and rules -------------------------------------------------------------------------------------------


class Chain(NamedTuple):
    """An nftables chain. ``hook`` is None for a regular chain; ``drops`` is true if its policy is drop."""

    table: str
    name: str
    hook: int | None
    priority: int = FILTER
    kind: str = "filter"
    drops: bool = False
    family: int = IP


class Rule(NamedTuple):
    """The parts of an installed rule that we read. ``denies`` is true if it drops or rejects packets."""

    chain: str
    handle: bytes
    comment: str
    denies: bool


def _denies(expressions: bytes) -> bool:
    for _, expression in attribute_list(expressions):
        values = attributes(expression)
        name = _decode(values[1])
        data = attributes(values.get(2, b""))
        if name == "reject" or (name == "target" and _decode(data[1]) == "REJECT"):
            return True
        if name == "immediate" and attributes(attributes(data[2]).get(2, b"")).get(1) == bytes(4):
            return True
    return False


def _new_chain(chain: Chain) -> _Change:
    assert chain.hook is not None
    values = _text(_TABLE, chain.table) + _text(_CHAIN_NAME, chain.name) + _text(_CHAIN_TYPE, chain.kind)
    values += attribute(_CHAIN_HOOK | NESTED, _number(1, chain.hook) + _number(2, chain.priority))
    return _NEWCHAIN, CREATE, chain.family, values + _number(_CHAIN_POLICY, _DROP if chain.drops else _ACCEPT)


def _new_rule(chain: Chain, rule: bytes, flags: int, comment: str = "") -> _Change:
    values = _text(_TABLE, chain.table) + _text(_RULE_CHAIN, chain.name) + attribute(_RULE_EXPRESSIONS | NESTED, rule)
    if comment:
        values += attribute(_RULE_USERDATA, bytes([0, len(comment) + 1]) + comment.encode() + b"\0")
    return _NEWRULE, CREATE | flags, chain.family, values


class Nftables(Netlink):
    """A netlink client for the nftables ruleset of the namespace in which it was opened. Each change is one atomic
    transaction.
    """

    def __init__(self) -> None:
        super().__init__(_NETLINK_NETFILTER)

    def _dump(self, kind: int, family: int, values: bytes, what: str) -> list[tuple[int, dict[int, bytes]]]:
        replies = self._request(_SUBSYSTEM << 8 | kind, DUMP, bytes([family, 0, 0, 0]) + values, what)
        return [(body[0], attributes(body[4:])) for _, body in replies]

    def _commit(self, changes: Sequence[_Change], what: str) -> None:
        self._sequence += 1
        marker = struct.pack("!BBH", 0, 0, _SUBSYSTEM)
        batch = self._message(_BATCH_BEGIN, 0, marker)
        for number, (kind, flags, family, values) in enumerate(changes, 1):
            acknowledge = ACK if number == len(changes) else 0  # errors are reported anyway, and before it
            batch += self._message(_SUBSYSTEM << 8 | kind, flags | acknowledge, bytes([family, 0, 0, 0]) + values)
        batch += self._message(_BATCH_END, 0, marker)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, len(batch))
        self._socket.send(batch)
        self._replies(what)

    def chains(self) -> list[Chain]:
        found = []
        for family, values in self._dump(_GETCHAIN, 0, b"", "list nftables chains"):
            hook = attributes(values.get(_CHAIN_HOOK, b""))
            found.append(
                Chain(
                    table=_decode(values[_TABLE]),
                    name=_decode(values[_CHAIN_NAME]),
                    hook=int.from_bytes(hook[1]) if hook else None,
                    priority=int.from_bytes(hook.get(2, b""), signed=True),
                    kind=_decode(values.get(_CHAIN_TYPE, b"")),
                    drops=values.get(_CHAIN_POLICY) == bytes(4),
                    family=family,
                )
            )
        return found

    def rules(self, family: int, table: str) -> list[Rule]:
        found = []
        for _, values in self._dump(_GETRULE, family, _text(_TABLE, table), f"list the rules of table {table}"):
            note = values.get(_RULE_USERDATA, b"")
            comment = _decode(note[2 : 2 + note[1]]) if len(note) > 2 and note[0] == 0 else ""
            denies = _denies(values.get(_RULE_EXPRESSIONS, b""))
            found.append(Rule(_decode(values[_RULE_CHAIN]), values[_RULE_HANDLE], comment, denies))
        return found

    def replace_table(self, chains: dict[Chain, list[bytes]]) -> None:
        """Replace a table's whole content with these base chains and their rules."""
        [(family, table)] = {(chain.family, chain.table) for chain in chains}
        name = _text(_TABLE, table)
        changes = [(_NEWTABLE, CREATE, family, name), (_DELTABLE, 0, family, name), (_NEWTABLE, CREATE, family, name)]
        for chain, rules in chains.items():
            changes += [_new_chain(chain), *(_new_rule(chain, rule, APPEND) for rule in rules)]
        self._commit(changes, f"write nftables table {table}")

    def delete_table(self, table: str, family: int = IP) -> None:
        self._commit([(_DELTABLE, 0, family, _text(_TABLE, table))], f"delete nftables table {table}")

    def put_chain(self, chain: Chain) -> None:
        """Create a base chain and its table, or set the policy of the existing one."""
        table = (_NEWTABLE, CREATE, chain.family, _text(_TABLE, chain.table))
        self._commit([table, _new_chain(chain)], f"write nftables chain {chain.table} {chain.name}")

    def insert_rules(self, chain: Chain, rules: Sequence[bytes], comment: str) -> None:
        """Put rules at the head of a chain."""
        changes = [_new_rule(chain, rule, 0, comment) for rule in reversed(rules)]
        self._commit(changes, f"insert into nftables chain {chain.table} {chain.name}")

    def delete_rules(self, family: int, table: str, rules: Sequence[Rule]) -> None:
        places = (_text(_RULE_CHAIN, rule.chain) + attribute(_RULE_HANDLE, rule.handle) for rule in rules)
        changes = [(_DELRULE, 0, family, _text(_TABLE, table) + place) for place in places]
        self._commit(changes, f"delete rules from nftables table {table}")
