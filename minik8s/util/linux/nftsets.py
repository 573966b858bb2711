"""Sets for the tables of :mod:`.nftables`, and matches that work in both IP families.

A set's key is a concatenation of fields, each padded to whole 32-bit registers. Layouts: linux/netfilter/nf_tables.h.
"""

import socket
import struct
from collections.abc import Callable, Iterable, Sequence
from functools import partial, reduce
from ipaddress import IPv4Network, IPv6Network
from typing import NamedTuple

from minik8s.util.linux import nft, nftables
from minik8s.util.linux.netlink import CREATE

#: The length of an attribute has 16 bits.
_MAX_LIST_SIZE = 0xFFFF - 4
#: The bits that each field has in the type of a concatenation.
_TYPE_BITS = 6


Change = nft.Change


class KeyType(NamedTuple):
    """The type of a field in a set's key. ``nft`` prints elements by its ``number``."""

    number: int
    size: int


class Field(NamedTuple):
    """A value of a packet or of its connection. ``load`` returns the expression that puts it into a register."""

    size: int
    load: Callable[[int], bytes]


class Family(NamedTuple):
    """What differs between IPv4 and IPv6."""

    table: int
    address: KeyType
    packed: Callable[[str], bytes]
    saddr: Field
    daddr: Field
    original_daddr: Field
    #: The action that answers "port unreachable".
    reject: bytes


def _header(header: int, offset: int, size: int) -> Field:
    return Field(size, partial(nft.payload, header, offset, size))


def _original(key: int, size: int) -> Field:
    return Field(size, partial(nft.conntrack, key, 0))


PROTOCOL = KeyType(12, 1)
PORT = KeyType(13, 2)
L4PROTO = Field(1, partial(nft.meta, nft.NFT_META_L4PROTO))
DPORT = _header(nft.NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2)
ORIGINAL_PROTOCOL = Field(1, partial(nft.conntrack, nft.NFT_CT_PROTOCOL, None))
ORIGINAL_DPORT = _original(nft.NFT_CT_PROTO_DST, 2)
#: ``fib saddr type local``
LOCAL_SOURCE = nft.fib(nft.NFT_FIB_RESULT_ADDRTYPE, nft.NFTA_FIB_F_SADDR) + nft.compare(
    struct.pack("=I", nft.RTN_LOCAL)
)
FAMILIES = {
    4: Family(
        table=nftables.IP,
        address=KeyType(7, 4),
        packed=partial(socket.inet_pton, socket.AF_INET),
        saddr=_header(nft.NFT_PAYLOAD_NETWORK_HEADER, 12, 4),
        daddr=_header(nft.NFT_PAYLOAD_NETWORK_HEADER, 16, 4),
        original_daddr=_original(nft.NFT_CT_DST_IP, 4),
        reject=nftables.REFUSE[4],
    ),
    6: Family(
        table=nftables.IP6,
        address=KeyType(8, 16),
        packed=partial(socket.inet_pton, socket.AF_INET6),
        saddr=_header(nft.NFT_PAYLOAD_NETWORK_HEADER, 8, 16),
        daddr=_header(nft.NFT_PAYLOAD_NETWORK_HEADER, 24, 16),
        original_daddr=_original(nft.NFT_CT_DST_IP6, 16),
        reject=nftables.REFUSE[6],
    ),
}


def equals(field: Field, value: bytes) -> bytes:
    return field.load(nft.NFT_REG_1) + nft.compare(value)


def within(field: Field, network: IPv4Network | IPv6Network, *, negate: bool = False) -> bytes:
    masked = field.load(nft.NFT_REG_1) + nft.mask(network.netmask.packed)
    return masked + nft.compare(network.network_address.packed, negate=negate)


def concatenation(fields: Iterable[Field]) -> bytes:
    """Load the fields into consecutive registers, from the first."""
    loads = b""
    register = nft.NFT_REG32_00
    for field in fields:
        loads += field.load(register)
        register += nft.padded(field.size) // nft.REGISTER_SIZE
    return loads


def search(name: str, *options: bytes) -> bytes:
    """Match if the set has what is in the registers, from the first."""
    source = nft.number(nft.NFTA_LOOKUP_SREG, nft.NFT_REG_1)
    return nft.expression("lookup", nft.text(nft.NFTA_LOOKUP_SET, name), source, *options)


def lookup(name: str, *fields: Field) -> bytes:
    """Match if the set has the concatenation of these fields."""
    return concatenation(fields) + search(name)


def declare(
    family: int, table: str, name: str, types: Sequence[KeyType], keys: Sequence[Sequence[bytes]]
) -> list[Change]:
    """Return the changes that create a set with these keys, for :meth:`.Nftables.replace_table`."""
    where = place(table, name)
    return [new_set(family, where, types), *new_elements(family, where, (element(joined(key)) for key in keys))]


def place(table: str, name: str) -> bytes:
    """Encode which set a message is about."""
    return nft.text(nft.NFTA_TABLE_NAME, table) + nft.text(nft.NFTA_SET_NAME, name)


def concatenated(types: Sequence[KeyType]) -> KeyType:
    """Return the type of the concatenation of one or more fields."""
    if len(types) == 1:
        return types[0]
    number = reduce(lambda bits, kind: bits << _TYPE_BITS | kind.number, types, 0)
    return KeyType(number, sum(nft.padded(kind.size) for kind in types))


def joined(parts: Sequence[bytes]) -> bytes:
    """Return the value of the concatenation of one or more fields."""
    if len(parts) == 1:
        return parts[0]
    return b"".join(part.ljust(nft.padded(len(part)), b"\0") for part in parts)


def new_set(family: int, where: bytes, types: Sequence[KeyType], *options: bytes) -> Change:
    key = concatenated(types)
    definition = nft.number(nft.NFTA_SET_KEY_TYPE, key.number) + nft.number(nft.NFTA_SET_KEY_LEN, key.size)
    definition += nft.number(nft.NFTA_SET_ID, 0)  # required, but rules find the set by its name
    return nft.NFT_MSG_NEWSET, CREATE, family, where + definition + b"".join(options)


def element(key: bytes, *options: bytes) -> bytes:
    return nft.nested(nft.NFTA_LIST_ELEM, nft.data(nft.NFTA_SET_ELEM_KEY, key), *options)


def new_elements(family: int, where: bytes, elements: Iterable[bytes]) -> list[Change]:
    """Add elements to a set, in as few messages as possible."""
    lists: list[bytearray] = []
    for each in elements:
        if not lists or len(lists[-1]) + len(each) > _MAX_LIST_SIZE:
            lists.append(bytearray())
        lists[-1] += each
    encoded = (nft.nested(nft.NFTA_SET_ELEM_LIST_ELEMENTS, bytes(some)) for some in lists)
    return [(nft.NFT_MSG_NEWSETELEM, CREATE, family, where + some) for some in encoded]
