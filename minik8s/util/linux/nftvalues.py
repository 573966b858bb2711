"""The values in rules and sets, from the notation of ``nft`` to their encoding. Each parser raises ValueError."""

import socket
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from ipaddress import ip_address, ip_network
from typing import Literal, NamedTuple

from minik8s.util.linux import nft, nftables, nftsets
from minik8s.util.linux.netlink import attribute
from minik8s.util.linux.nftsets import KeyType

_PROTOCOL_NAMES = {number: name for name, number in nftables.PROTOCOLS.items()}
_VERDICTS = {"accept": nft.NF_ACCEPT, "drop": nft.NF_DROP, "return": nft.NFT_RETURN}
_CALLS = {"jump": nft.NFT_JUMP, "goto": nft.NFT_GOTO}
_LINK_NAME_SIZE = 16

#: The first and the last value of a range.
type Interval = tuple[bytes, bytes]


class Type(NamedTuple):
    """A data type of ``nft``. ``is_host_order`` is true for numbers that are not in network byte order."""

    name: str
    key: KeyType
    parse: Callable[[str], bytes]
    is_host_order: bool = False
    is_bitmask: bool = False


def _address(family: socket.AddressFamily, text: str) -> bytes:
    try:
        return socket.inet_pton(family, text)
    except OSError:
        raise ValueError(f"{text!r} is not an address of this table's family") from None


def _number(size: int, order: Literal["little", "big"], symbols: Mapping[str, int], text: str) -> bytes:
    number = symbols[text] if text in symbols else int(text, 0)
    if not 0 <= number < 1 << 8 * size:
        raise ValueError(f"{text} is out of range")
    return number.to_bytes(size, order)


def _link_name(text: str) -> bytes:
    """Encode a quoted name. One with a final ``*`` stays short, so that only its beginning is compared."""
    name = text.strip('"').encode()
    return name[:-1] if name.endswith(b"*") else name.ljust(_LINK_NAME_SIZE, b"\0")


def _integer(name: str, number: int, symbols: Mapping[str, int], size: int = 4, *, is_bitmask: bool = False) -> Type:
    return Type(name, KeyType(number, size), partial(_number, size, sys.byteorder, symbols), True, is_bitmask)


#: By IP version.
ADDRESS = {
    4: Type("ipv4_addr", nftsets.FAMILIES[4].address, partial(_address, socket.AF_INET)),
    6: Type("ipv6_addr", nftsets.FAMILIES[6].address, partial(_address, socket.AF_INET6)),
}
PROTOCOL = Type("inet_proto", nftsets.PROTOCOL, partial(_number, 1, "big", nftables.PROTOCOLS))
PORT = Type("inet_service", nftsets.PORT, partial(_number, 2, "big", {}))
LINK = Type("ifname", KeyType(41, _LINK_NAME_SIZE), _link_name, is_host_order=True)
INTEGER = _integer("integer", 4, {})
MARK = _integer("mark", 19, {})
CT_STATE = _integer("ct_state", 26, {"invalid": 1, "established": 2, "related": 4, "new": 8}, is_bitmask=True)
CT_DIRECTION = _integer("ct_dir", 27, {"original": 0, "reply": 1}, size=1)
CT_STATUS = _integer("ct_status", 28, {"dnat": 0x20}, is_bitmask=True)
ADDRESS_TYPE = _integer("fib_addrtype", 38, {"local": nft.RTN_LOCAL})
#: The data of a verdict map.
VERDICT = KeyType(nft.NFT_DATA_VERDICT, 0)


def encode(types: Sequence[Type], text: str) -> bytes:
    """Encode a value of one or more fields, such as ``10.96.0.1 . tcp . 443``."""
    return nftsets.joined([kind.parse(part) for kind, part in zip(types, text.split(" . "), strict=True)])


def decode(types: Sequence[Type], value: bytes) -> str:
    """Invert :func:`encode`, for addresses, protocols and ports."""
    if len(value) != nftsets.concatenated([kind.key for kind in types]).size:
        raise ValueError(f"its keys are not of the type {' . '.join(kind.name for kind in types)}")
    parts = []
    for kind in types:
        part = value[: kind.key.size]
        value = value[nft.padded(kind.key.size) :]
        if kind is PROTOCOL:
            parts.append(_PROTOCOL_NAMES.get(part[0], str(part[0])))
        else:
            parts.append(str(int.from_bytes(part) if kind is PORT else ip_address(part)))
    return " . ".join(parts)


def interval(types: Sequence[Type], text: str) -> Interval:
    """Parse a network, a range such as ``80-90``, or a single value."""
    if len(types) > 1 or types[0].is_host_order:
        return (encode(types, text),) * 2
    parse = types[0].parse
    if "/" in text:
        network = ip_network(text, strict=False)
        return parse(str(network.network_address)), parse(str(network.broadcast_address))
    first, _, last = text.partition("-")
    if last and parse(last) < parse(first):
        raise ValueError(f"the range {text} ends before it begins")
    return parse(first), parse(last or first)


def interval_elements(intervals: Iterable[Interval]) -> Iterator[bytes]:
    """Encode the elements of a set with the flag ``interval``: where each begins, and the value after its end.

    The kernel refuses intervals that overlap, so they are merged.
    """
    size = 0
    merged: list[tuple[int, int]] = []
    for first, last in sorted(intervals):
        size = len(first)
        start = int.from_bytes(first)
        end = int.from_bytes(last) + 1
        if merged and start <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(end, merged[-1][1]))
        else:
            merged.append((start, end))
    is_end = nft.number(nft.NFTA_SET_ELEM_FLAGS, nft.NFT_SET_ELEM_INTERVAL_END)
    if merged and merged[0][0]:
        yield nftsets.element(bytes(size), is_end)
    for start, end in merged:
        yield nftsets.element(start.to_bytes(size))
        if end < 1 << 8 * size:
            yield nftsets.element(end.to_bytes(size), is_end)


def verdict(text: str) -> bytes:
    """Encode a verdict such as ``drop`` or ``goto CHAIN``."""
    match text.split():
        case [name] if name in _VERDICTS:
            return nft.verdict(_VERDICTS[name])
        case [name, chain] if name in _CALLS:
            return nft.verdict(_CALLS[name], chain)
    raise ValueError(f"{text!r} is not a verdict")


def set_options(types: Sequence[Type], flags: int, data: KeyType | None = None, comment: str = "") -> bytes:
    """Encode the rest of a set's definition. With the type of its ``data``, it is a map."""
    order = 1 if len(types) == 1 and types[0].is_host_order else 2  # nft prints the keys by it
    notes = nft.user_data(nft.NFTNL_UDATA_SET_KEYBYTEORDER, order.to_bytes(4, sys.byteorder))
    options = attribute(nft.NFTA_SET_USERDATA, notes + nft.comment(comment, nft.NFTNL_UDATA_SET_COMMENT))
    if data is not None:
        flags |= nft.NFT_SET_MAP
        options += nft.number(nft.NFTA_SET_DATA_TYPE, data.number) + nft.number(nft.NFTA_SET_DATA_LEN, data.size)
    return options + nft.number(nft.NFTA_SET_FLAGS, flags)
