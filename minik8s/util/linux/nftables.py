"""Programs nftables NAT and filter rules over netlink, so that neither ``iptables`` nor ``nft`` need be installed.

To build a rule, concatenate the bytes of this module's matches (such as ``saddr``) and of one action (such as
``ACCEPT``), in the order in which ``nft`` would print them. An address must be of its table's family. Layouts:
linux/netfilter/nf_tables.h. :mod:`.nftcommands` takes rules in the notation of ``nft`` instead.
"""

import errno
import socket
import struct
from collections.abc import Collection, Sequence
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from minik8s.util.linux import nft
from minik8s.util.linux.netlink import ACK, APPEND, CREATE, DUMP, Netlink, attribute, attribute_list, attributes

#: Table families.
INET = 1
IP = 2
IP6 = 10
#: The family of each IP version.
FAMILIES = {4: IP, 6: IP6}
#: Hooks.
PREROUTING, INPUT, FORWARD, OUTPUT, POSTROUTING = range(5)
#: The priorities of iptables' tables.
RAW = -300
MANGLE = -150
DSTNAT = -100
FILTER = 0
SRCNAT = 100

# Messages.
_NETLINK_NETFILTER = 12
_NFPROTO_UNSPEC = 0
_NFNL_SUBSYS_NFTABLES = 10
_NFNL_MSG_BATCH_BEGIN = 16
_NFNL_MSG_BATCH_END = 17
#: ``struct nfgenmsg``: family, version and resource ID. It starts every message.
_NFGENMSG = struct.Struct("!BBH")
_SO_SNDBUFFORCE = 32
_LARGEST_BUFFER = 1 << 29
#: The two markers of a batch, and 32 bytes of the send buffer that the kernel keeps.
_BATCH_OVERHEAD = 72

_ENCODED_DROP = struct.pack("!i", nft.NF_DROP)

# Packet headers.
PROTOCOLS = {"tcp": 6, "udp": 17, "sctp": 132}
_SOURCE_ADDRESS_OFFSETS = {4: 12, 6: 8}
_DESTINATION_ADDRESS_OFFSETS = {4: 16, 6: 24}
_DESTINATION_PORT_OFFSET = 2
_PORT_SIZE = 2


def _decode(value: bytes) -> str:
    return value.rstrip(b"\0").decode(errors="surrogateescape")


# -- matches: each loads register 1 and compares it --


def _address(offsets: dict[int, int], cidr: str, *, negate: bool) -> bytes:
    network = ip_network(cidr)
    netmask = network.netmask.packed
    loaded = nft.payload(nft.NFT_PAYLOAD_NETWORK_HEADER, offsets[network.version], len(netmask)) + nft.mask(netmask)
    return loaded + nft.compare(network.network_address.packed, negate=negate)


def _link(key: int, name: str, *, negate: bool) -> bytes:
    """Match a link's name, or with a final ``*`` its beginning."""
    text = name.removesuffix("*") if name.endswith("*") else f"{name}\0"
    return nft.meta(key) + nft.compare(text.encode(), negate=negate)


def iifname(name: str, *, negate: bool = False) -> bytes:
    return _link(nft.NFT_META_IIFNAME, name, negate=negate)


def oifname(name: str, *, negate: bool = False) -> bytes:
    return _link(nft.NFT_META_OIFNAME, name, negate=negate)


def saddr(cidr: str, *, negate: bool = False) -> bytes:
    return _address(_SOURCE_ADDRESS_OFFSETS, cidr, negate=negate)


def daddr(cidr: str, *, negate: bool = False) -> bytes:
    return _address(_DESTINATION_ADDRESS_OFFSETS, cidr, negate=negate)


def nfproto(family: int) -> bytes:
    """Match the packets of one family. In an ``INET`` table, this must precede an address."""
    return nft.meta(nft.NFT_META_NFPROTO) + nft.compare(bytes([family]))


def protocol(name: str, port: int = 0) -> bytes:
    """Match the protocol ``name`` (tcp, udp or sctp), and the destination ``port`` if one is given."""
    match = nft.meta(nft.NFT_META_L4PROTO) + nft.compare(bytes([PROTOCOLS[name]]))
    if port:
        match += nft.payload(nft.NFT_PAYLOAD_TRANSPORT_HEADER, _DESTINATION_PORT_OFFSET, _PORT_SIZE)
        match += nft.compare(port.to_bytes(_PORT_SIZE))
    return match


#: ``ct state established,related``
ESTABLISHED = (
    nft.conntrack(nft.NFT_CT_STATE, None)
    + nft.mask(struct.pack("=I", nft.CT_STATE_ESTABLISHED | nft.CT_STATE_RELATED))
    + nft.compare(struct.pack("=I", 0), negate=True)
)

#: ``tcp flags & ack != 0``
TCP_ACK = (
    protocol("tcp") + nft.payload(nft.NFT_PAYLOAD_TRANSPORT_HEADER, 13, 1) + nft.mask(b"\x10") + nft.compare(b"\x10")
)
#: ``icmpv6 type nd-neighbor-solicit``, and ``nd-neighbor-advert``
NEIGHBOUR_DISCOVERY = tuple(
    nft.meta(nft.NFT_META_L4PROTO)
    + nft.compare(bytes([58]))
    + nft.payload(nft.NFT_PAYLOAD_TRANSPORT_HEADER, 0, 1)
    + nft.compare(bytes([kind]))
    for kind in (135, 136)
)


#: ``fib daddr type local``
LOCAL_DESTINATION = nft.fib(nft.NFT_FIB_RESULT_ADDRTYPE, nft.NFTA_FIB_F_DADDR) + nft.compare(
    struct.pack("=I", nft.RTN_LOCAL)
)
#: ``fib saddr . iif oif 0``: the route to the packet's source is not on the link on which it came.
SPOOFED_SOURCE = nft.fib(nft.NFT_FIB_RESULT_OIF, nft.NFTA_FIB_F_SADDR | nft.NFTA_FIB_F_IIF) + nft.compare(bytes(4))


# -- actions --


def _reject(icmp_code: int) -> bytes:
    return nft.expression(
        "reject",
        nft.number(nft.NFTA_REJECT_TYPE, nft.NFT_REJECT_ICMP_UNREACH),
        attribute(nft.NFTA_REJECT_ICMP_CODE, bytes([icmp_code])),
    )


ACCEPT = nft.decide(nft.verdict(nft.NF_ACCEPT))
DROP = nft.decide(nft.verdict(nft.NF_DROP))
#: ``reject with icmp admin-prohibited``
REJECT = _reject(nft.ICMP_PKT_FILTERED)
#: The same by IP version.
PROHIBIT = {4: REJECT, 6: _reject(nft.ICMPV6_ADM_PROHIBITED)}
#: A plain ``reject`` by IP version, for which a client reports a refused connection.
REFUSE = {4: _reject(nft.ICMP_PORT_UNREACH), 6: _reject(nft.ICMPV6_PORT_UNREACH)}
MASQUERADE = nft.expression("masq")


def jump(chain: str) -> bytes:
    return nft.decide(nft.verdict(nft.NFT_JUMP, chain))


def redirect(port: int) -> bytes:
    """Send the packet to ``port`` on this machine."""
    target = nft.load(nft.NFT_REG_1, port.to_bytes(_PORT_SIZE))
    return target + nft.expression("redir", nft.number(nft.NFTA_REDIR_REG_PROTO_MIN, nft.NFT_REG_1))


def dnat(ip: str, port: int = 0) -> bytes:
    """Rewrite the packet's destination address, and its ``port`` if one is given."""
    address = ip_address(ip)
    target = nft.load(nft.NFT_REG_1, address.packed)
    if port:
        target += nft.load(nft.NFT_REG_2, port.to_bytes(_PORT_SIZE))
    return target + nft.dnat(FAMILIES[address.version], nft.NFT_REG_2 if port else None)


def set_timeouts(policy: str) -> bytes:
    """Give a new connection the conntrack timeouts of a :func:`close_wait_policy`."""
    kind = nft.number(nft.NFTA_OBJREF_IMM_TYPE, nft.NFT_OBJECT_CT_TIMEOUT)
    return nft.expression("objref", kind, nft.text(nft.NFTA_OBJREF_IMM_NAME, policy))


# -- tables, chains and rules --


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
    """The parts of an installed rule that we read. ``denies`` is true if it drops or rejects packets.

    ``target`` is the chain that it jumps or goes to, if any.
    """

    chain: str
    handle: bytes
    comment: str
    denies: bool
    target: str = ""


def _denies(expressions: bytes) -> bool:
    """Return whether a rule's expressions drop or reject, natively or by iptables' REJECT target."""
    for _, expression in attribute_list(expressions):
        values = attributes(expression)
        name = _decode(values[nft.NFTA_EXPR_NAME])
        data = attributes(values.get(nft.NFTA_EXPR_DATA, b""))
        if name == "reject" or (name == "target" and _decode(data[nft.NFTA_TARGET_NAME]) == "REJECT"):
            return True
        if name == "immediate":
            verdict = attributes(data[nft.NFTA_IMMEDIATE_DATA]).get(nft.NFTA_DATA_VERDICT, b"")
            if attributes(verdict).get(nft.NFTA_VERDICT_CODE) == _ENCODED_DROP:
                return True
    return False


def _target(expressions: bytes) -> str:
    for _, expression in attribute_list(expressions):
        values = attributes(expression)
        if _decode(values[nft.NFTA_EXPR_NAME]) == "immediate":
            data = attributes(attributes(values[nft.NFTA_EXPR_DATA])[nft.NFTA_IMMEDIATE_DATA])
            if chain := attributes(data.get(nft.NFTA_DATA_VERDICT, b"")).get(nft.NFTA_VERDICT_CHAIN):
                return _decode(chain)
    return ""


def _decode_comment(user_data: bytes) -> str:
    if len(user_data) <= 2:
        return ""
    kind, length, *value = user_data
    return _decode(bytes(value[:length])) if kind == nft.NFTNL_UDATA_COMMENT else ""


def _decode_chain(family: int, values: dict[int, bytes]) -> Chain:
    hook = attributes(values.get(nft.NFTA_CHAIN_HOOK, b""))
    return Chain(
        table=_decode(values[nft.NFTA_TABLE_NAME]),
        name=_decode(values[nft.NFTA_CHAIN_NAME]),
        hook=int.from_bytes(hook[nft.NFTA_HOOK_HOOKNUM]) if hook else None,
        priority=int.from_bytes(hook.get(nft.NFTA_HOOK_PRIORITY, b""), signed=True),
        kind=_decode(values.get(nft.NFTA_CHAIN_TYPE, b"")),
        drops=values.get(nft.NFTA_CHAIN_POLICY) == _ENCODED_DROP,
        family=family,
    )


def _decode_rule(values: dict[int, bytes]) -> Rule:
    return Rule(
        chain=_decode(values[nft.NFTA_RULE_CHAIN]),
        handle=values[nft.NFTA_RULE_HANDLE],
        comment=_decode_comment(values.get(nft.NFTA_RULE_USERDATA, b"")),
        denies=_denies(values.get(nft.NFTA_RULE_EXPRESSIONS, b"")),
        target=_target(values.get(nft.NFTA_RULE_EXPRESSIONS, b"")),
    )


def new_table(family: int, table: str, more: bytes = b"") -> nft.Change:
    return nft.NFT_MSG_NEWTABLE, CREATE, family, nft.text(nft.NFTA_TABLE_NAME, table) + more


def new_chain(chain: Chain) -> nft.Change:
    values = nft.text(nft.NFTA_TABLE_NAME, chain.table) + nft.text(nft.NFTA_CHAIN_NAME, chain.name)
    if chain.hook is None:
        return nft.NFT_MSG_NEWCHAIN, CREATE, chain.family, values
    values += nft.text(nft.NFTA_CHAIN_TYPE, chain.kind)
    values += nft.nested(
        nft.NFTA_CHAIN_HOOK,
        nft.number(nft.NFTA_HOOK_HOOKNUM, chain.hook),
        nft.number(nft.NFTA_HOOK_PRIORITY, chain.priority),
    )
    values += nft.number(nft.NFTA_CHAIN_POLICY, nft.NF_DROP if chain.drops else nft.NF_ACCEPT)
    return nft.NFT_MSG_NEWCHAIN, CREATE, chain.family, values


def _rules_of(table: str, chain: str) -> bytes:
    return nft.text(nft.NFTA_TABLE_NAME, table) + nft.text(nft.NFTA_RULE_CHAIN, chain)


def new_rule(chain: Chain, rule: bytes, flags: int, comment: str = "") -> nft.Change:
    values = _rules_of(chain.table, chain.name) + nft.nested(nft.NFTA_RULE_EXPRESSIONS, rule)
    if comment:
        values += attribute(nft.NFTA_RULE_USERDATA, nft.comment(comment))
    return nft.NFT_MSG_NEWRULE, CREATE | flags, chain.family, values


def close_wait_policy(chain: Chain, name: str, seconds: int) -> nft.Change:
    """Declare a timeout for half-closed TCP connections in the table of ``chain``. Other states keep theirs."""
    values = nft.text(nft.NFTA_TABLE_NAME, chain.table) + nft.text(nft.NFTA_OBJ_NAME, name)
    values += nft.number(nft.NFTA_OBJ_TYPE, nft.NFT_OBJECT_CT_TIMEOUT)
    values += nft.nested(
        nft.NFTA_OBJ_DATA,
        attribute(nft.NFTA_CT_TIMEOUT_L4PROTO, bytes([PROTOCOLS["tcp"]])),
        nft.nested(nft.NFTA_CT_TIMEOUT_DATA, nft.number(nft.CTA_TIMEOUT_TCP_CLOSE_WAIT, seconds)),
    )
    return nft.NFT_MSG_NEWOBJ, CREATE, chain.family, values


class Nftables(Netlink):
    """A netlink client for the nftables ruleset of the namespace in which it was opened. Each change is one atomic
    transaction.
    """

    def __init__(self) -> None:
        super().__init__(_NETLINK_NETFILTER)

    def _dump(self, kind: int, family: int, values: bytes, action: str) -> list[tuple[int, dict[int, bytes]]]:
        """Send a GET request, and return the family and attributes of each object."""
        request = _NFGENMSG.pack(family, 0, 0) + values
        replies = self._request(_NFNL_SUBSYS_NFTABLES << 8 | kind, DUMP, request, action)
        return [(body[0], attributes(body[_NFGENMSG.size :])) for _, body in replies]

    def _commit(self, changes: Sequence[nft.Change], action: str, details: Sequence[str] = ()) -> None:
        """Apply the changes in one transaction. ``action`` describes it in an error, and ``details`` each change."""
        marker = _NFGENMSG.pack(_NFPROTO_UNSPEC, 0, _NFNL_SUBSYS_NFTABLES)
        messages = [self._message(_NFNL_MSG_BATCH_BEGIN, 0, marker)]
        for number, (kind, flags, family, values) in enumerate(changes, 1):
            acknowledge = ACK if number == len(changes) else 0  # errors are reported anyway, and before it
            body = _NFGENMSG.pack(family, 0, 0) + values
            messages.append(self._message(_NFNL_SUBSYS_NFTABLES << 8 | kind, flags | acknowledge, body))
        messages.append(self._message(_NFNL_MSG_BATCH_END, 0, marker))
        self._capacity()
        self._socket.send(b"".join(messages))
        actions = [action, *(details or [action] * len(changes)), action]
        try:
            self._replies(actions)
        except OSError as error:
            if error.errno != errno.ENOBUFS:
                raise
            self._replies(actions)  # the errors have overflowed the receive buffer, which still has the first
        finally:
            self._discard_replies()

    def _capacity(self) -> int:
        """Enlarge the send buffer, and return how many bytes the changes of a transaction may have.

        A transaction is one datagram. Only the machine's root may exceed ``net.core.wmem_max``.
        """
        try:
            self._socket.setsockopt(socket.SOL_SOCKET, _SO_SNDBUFFORCE, _LARGEST_BUFFER)
        except PermissionError:
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _LARGEST_BUFFER)
        return self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF) - _BATCH_OVERHEAD

    def has_table(self, table: str, family: int = IP) -> bool:
        """Return whether a table exists. A kernel without nftables has none."""
        request = _NFGENMSG.pack(family, 0, 0) + nft.text(nft.NFTA_TABLE_NAME, table)
        try:
            self._request(_NFNL_SUBSYS_NFTABLES << 8 | nft.NFT_MSG_GETTABLE, 0, request, f"get nftables table {table}")
        except OSError:
            return False
        return True

    def chains(self) -> list[Chain]:
        replies = self._dump(nft.NFT_MSG_GETCHAIN, _NFPROTO_UNSPEC, b"", "list nftables chains")
        return [_decode_chain(family, values) for family, values in replies]

    def rules(self, family: int, table: str, chain: str = "") -> list[Rule]:
        """Return the rules of a table, or of one of its chains."""
        name = nft.text(nft.NFTA_TABLE_NAME, table) + (nft.text(nft.NFTA_RULE_CHAIN, chain) if chain else b"")
        replies = self._dump(nft.NFT_MSG_GETRULE, family, name, f"list the rules of table {table}")
        return [_decode_rule(values) for _, values in replies]

    def has_rule(self, family: int, table: str, chain: str = "", naming: str = "") -> bool:
        """Return whether a table, or one of its chains, has a rule. ``naming`` is a link or chain that it must name."""
        place = _rules_of(table, chain) if chain else nft.text(nft.NFTA_TABLE_NAME, table)
        replies = self._dump(nft.NFT_MSG_GETRULE, family, place, f"list the rules of table {table}")
        name = f"\0{naming}\0".encode() if naming else b""
        return any(name in values.get(nft.NFTA_RULE_EXPRESSIONS, b"") for _, values in replies)

    def owned_tables(self) -> set[str]:
        """Return the names of the tables that only the process that made them may change."""
        replies = self._dump(nft.NFT_MSG_GETTABLE, _NFPROTO_UNSPEC, b"", "list nftables tables")
        flags = {_decode(values[nft.NFTA_TABLE_NAME]): values[nft.NFTA_TABLE_FLAGS] for _, values in replies}
        return {name for name, bits in flags.items() if int.from_bytes(bits) & nft.NFT_TABLE_F_OWNER}

    def generation(self) -> int:
        """Return a number that changes with each transaction in this namespace."""
        request = _NFGENMSG.pack(_NFPROTO_UNSPEC, 0, 0)
        [(_, body)] = self._request(_NFNL_SUBSYS_NFTABLES << 8 | nft.NFT_MSG_GETGEN, 0, request, "read the generation")
        return int.from_bytes(attributes(body[_NFGENMSG.size :])[nft.NFTA_GEN_ID])

    def replace_chains(self, chains: dict[Chain, list[bytes]], kept: Collection[Chain] = ()) -> None:
        """Replace the rules of these chains of one table, and create what is missing. Other chains keep theirs.

        The ``kept`` chains are only created, so that the rules can jump to them.
        """
        [(family, table)] = {(chain.family, chain.table) for chain in chains}
        changes = [new_table(family, table)]
        changes += map(new_chain, (*kept, *chains))
        for chain, rules in chains.items():
            changes.append((nft.NFT_MSG_DELRULE, 0, family, _rules_of(table, chain.name)))
            changes += [new_rule(chain, rule, APPEND) for rule in rules]
        self._commit(changes, f"write nftables table {table}")

    def replace_table(
        self, chains: dict[Chain, list[bytes]], sets: Sequence[nft.Change] = (), *, is_owned: bool = False
    ) -> None:
        """Replace a table's whole content with these base chains, their rules, and the ``sets`` or objects they name.

        The kernel deletes an owned table when this client closes.
        """
        [(family, table)] = {(chain.family, chain.table) for chain in chains}
        name = nft.text(nft.NFTA_TABLE_NAME, table)
        flags = nft.number(nft.NFTA_TABLE_FLAGS, nft.NFT_TABLE_F_OWNER) if is_owned else b""
        create = new_table(family, table, flags)
        changes = [create, (nft.NFT_MSG_DELTABLE, 0, family, name), create]  # deleting a missing table would fail
        changes += sets
        for chain, rules in chains.items():
            changes += [new_chain(chain), *(new_rule(chain, rule, APPEND) for rule in rules)]
        self._commit(changes, f"write nftables table {table}")

    def delete_table(self, table: str, family: int = IP) -> None:
        self._commit(
            [(nft.NFT_MSG_DELTABLE, 0, family, nft.text(nft.NFTA_TABLE_NAME, table))],
            f"delete nftables table {table}",
        )

    def delete_tables(self, names: Collection[str]) -> None:
        """Delete the tables with these names that exist, in every family."""
        for table, family in {(chain.table, chain.family) for chain in self.chains() if chain.table in names}:
            self.delete_table(table, family)

    def put_chain(self, chain: Chain) -> None:
        """Create a base chain and its table, or set the policy of the existing one."""
        table = new_table(chain.family, chain.table)
        self._commit([table, new_chain(chain)], f"write nftables chain {chain.table} {chain.name}")

    def delete_chains(self, chains: Sequence[Chain]) -> None:
        """Delete chains with their rules. They may call each other, but no other chain may call them."""
        for kind, field in (
            (nft.NFT_MSG_DELRULE, nft.NFTA_RULE_CHAIN),
            (nft.NFT_MSG_DELCHAIN, nft.NFTA_CHAIN_NAME),
        ):
            for chain in chains:
                values = nft.text(nft.NFTA_TABLE_NAME, chain.table) + nft.text(field, chain.name)
                self._commit([(kind, 0, chain.family, values)], f"delete nftables chain {chain.table} {chain.name}")

    def insert_rules(self, chain: Chain, rules: Sequence[bytes], comment: str) -> None:
        """Put rules at the head of a chain."""
        changes = [new_rule(chain, rule, 0, comment) for rule in reversed(rules)]
        self._commit(changes, f"insert into nftables chain {chain.table} {chain.name}")

    def delete_rules(self, family: int, table: str, rules: Sequence[Rule]) -> None:
        places = (
            nft.text(nft.NFTA_RULE_CHAIN, rule.chain) + attribute(nft.NFTA_RULE_HANDLE, rule.handle) for rule in rules
        )
        changes = [(nft.NFT_MSG_DELRULE, 0, family, nft.text(nft.NFTA_TABLE_NAME, table) + place) for place in places]
        self._commit(changes, f"delete rules from nftables table {table}")
