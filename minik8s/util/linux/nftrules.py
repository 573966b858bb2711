"""Compiles one rule from the notation of ``nft`` to netlink messages, without I/O.

It knows the part of the notation that our rules use, and refuses the rest. Operators and the dots of a concatenation
stand between spaces. ``nft --debug=netlink`` shows the expressions that a rule should become.
"""

import itertools
import re
import struct
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from functools import partial, reduce
from operator import or_
from typing import NamedTuple

from minik8s.util.linux import nft, nftables, nftsets, nftvalues
from minik8s.util.linux.netlink import APPEND, attribute
from minik8s.util.linux.nftables import Chain
from minik8s.util.linux.nftsets import Change, Field, KeyType
from minik8s.util.linux.nftvalues import Type
from minik8s.util.world import current_world

#: A quoted text, the elements of an anonymous set, or a word.
_TOKEN = re.compile(r'\s*("[^"]*"?|\{[^{}]*\}?|\S+)')
_VERSIONS = {family: version for version, family in nftables.FAMILIES.items()}


class _Selector(NamedTuple):
    """A value of the packet. ``condition`` must match before it is loaded; ``store`` sets it from a register."""

    kind: Type
    load: Callable[[int], bytes]
    condition: bytes = b""
    store: bytes = b""


def _mark(name: str, load: Callable[[int], bytes], key: bytes, source: int) -> _Selector:
    return _Selector(nftvalues.MARK, load, store=nft.expression(name, key, nft.number(source, nft.NFT_REG_1)))


def _address_type(flags: int) -> _Selector:
    return _Selector(nftvalues.ADDRESS_TYPE, partial(nft.fib, nft.NFT_FIB_RESULT_ADDRTYPE, flags))


def _random(modulus: int, register: int) -> bytes:
    return nft.expression(
        "numgen",
        nft.number(nft.NFTA_NG_DREG, register),
        nft.number(nft.NFTA_NG_MODULUS, modulus),
        nft.number(nft.NFTA_NG_TYPE, nft.NFT_NG_RANDOM),
    )


_SELECTORS = {
    "iifname": _Selector(nftvalues.LINK, partial(nft.meta, nft.NFT_META_IIFNAME)),
    "oifname": _Selector(nftvalues.LINK, partial(nft.meta, nft.NFT_META_OIFNAME)),
    "meta l4proto": _Selector(nftvalues.PROTOCOL, nftsets.L4PROTO.load),
    "meta mark": _mark(
        "meta",
        partial(nft.meta, nft.NFT_META_MARK),
        nft.number(nft.NFTA_META_KEY, nft.NFT_META_MARK),
        nft.NFTA_META_SREG,
    ),
    "th dport": _Selector(nftvalues.PORT, nftsets.DPORT.load),
    **{
        f"{name} dport": _Selector(nftvalues.PORT, nftsets.DPORT.load, nftables.protocol(name))
        for name in nftables.PROTOCOLS
    },
    "ct state": _Selector(nftvalues.CT_STATE, partial(nft.conntrack, nft.NFT_CT_STATE, None)),
    "ct status": _Selector(nftvalues.CT_STATUS, partial(nft.conntrack, nft.NFT_CT_STATUS, None)),
    "ct direction": _Selector(nftvalues.CT_DIRECTION, partial(nft.conntrack, nft.NFT_CT_DIRECTION, None)),
    "ct mark": _mark(
        "ct",
        partial(nft.conntrack, nft.NFT_CT_MARK, None),
        nft.number(nft.NFTA_CT_KEY, nft.NFT_CT_MARK),
        nft.NFTA_CT_SREG,
    ),
    "fib saddr type": _address_type(nft.NFTA_FIB_F_SADDR),
    "fib daddr type": _address_type(nft.NFTA_FIB_F_DADDR),
}
_SELECTORS_BY_VERSION = {
    4: {
        **_SELECTORS,
        "ip saddr": _Selector(nftvalues.ADDRESS[4], nftsets.FAMILIES[4].saddr.load),
        "ip daddr": _Selector(nftvalues.ADDRESS[4], nftsets.FAMILIES[4].daddr.load),
        "ct original ip daddr": _Selector(nftvalues.ADDRESS[4], nftsets.FAMILIES[4].original_daddr.load),
        "ct reply ip saddr": _Selector(nftvalues.ADDRESS[4], partial(nft.conntrack, nft.NFT_CT_SRC_IP, 1)),
    },
    6: {
        **_SELECTORS,
        "ip6 saddr": _Selector(nftvalues.ADDRESS[6], nftsets.FAMILIES[6].saddr.load),
        "ip6 daddr": _Selector(nftvalues.ADDRESS[6], nftsets.FAMILIES[6].daddr.load),
    },
}


def compile_rule(chain: Chain, text: str) -> list[Change]:
    """Return the changes that append a rule to a chain: its anonymous sets, and the rule. Raises ValueError."""
    try:
        return _Compiler(chain, text).changes()
    except ValueError as error:
        raise ValueError(f"invalid rule {text!r}: {error}") from None


def _items(token: str) -> list[str]:
    """Return the elements between a pair of braces."""
    if not (token.startswith("{") and token.endswith("}")):
        raise ValueError(f"expected braces, not {token!r}")
    return [item.strip() for item in token[1:-1].split(",")]


def _compare(first: bytes, last: bytes, *, negate: bool) -> bytes:
    """Match if the first register has a value from ``first`` to ``last``."""
    if first == last:
        return nft.compare(first, negate=negate)
    host_bits = int.from_bytes(last) - int.from_bytes(first)
    is_address = len(first) >= nft.REGISTER_SIZE
    if is_address and not (host_bits & (host_bits + 1) or host_bits & int.from_bytes(first)):
        netmask = bytes(byte ^ 0xFF for byte in host_bits.to_bytes(len(first)))
        return nft.mask(netmask) + nft.compare(first, negate=negate)
    return nft.expression(
        "range",
        nft.number(nft.NFTA_RANGE_SREG, nft.NFT_REG_1),
        nft.number(nft.NFTA_RANGE_OP, negate),
        nft.data(nft.NFTA_RANGE_FROM_DATA, first),
        nft.data(nft.NFTA_RANGE_TO_DATA, last),
    )


class _Compiler:
    """Reads the statements of one rule from left to right. Each method consumes tokens and returns expressions."""

    def __init__(self, chain: Chain, text: str) -> None:
        self._chain = chain
        self._version = _VERSIONS[chain.family]
        self._tokens = deque[str]()
        position = 0
        while token := _TOKEN.match(text, position):
            self._tokens.append(token[1])
            position = token.end()
        self._sets: list[Change] = []

    def changes(self) -> list[Change]:
        expressions = b""
        comment = ""
        while self._tokens:
            if self._accept("comment"):
                comment = self._next().strip('"')
            else:
                expressions += self._statement()
        return [*self._sets, nftables.new_rule(self._chain, expressions, APPEND, comment)]

    def _next(self) -> str:
        if not self._tokens:
            raise ValueError("it ends too early")
        return self._tokens.popleft()

    def _accept(self, phrase: str) -> bool:
        """Consume the words of a phrase if they come next."""
        words = phrase.split()
        if list(itertools.islice(self._tokens, len(words))) != words:
            return False
        for _ in words:
            self._tokens.popleft()
        return True

    def _expect(self, phrase: str) -> None:
        if not self._accept(phrase):
            raise ValueError(f"expected {phrase!r}")

    def _statement(self) -> bytes:
        match word := self._next():
            case "accept" | "drop" | "return":
                return nft.decide(nftvalues.verdict(word))
            case "jump" | "goto":
                return nft.decide(nftvalues.verdict(f"{word} {self._next()}"))
            case "reject":
                is_prohibited = self._accept("with icmp type admin-prohibited")
                return (nftables.PROHIBIT if is_prohibited else nftables.REFUSE)[self._version]
            case "masquerade":
                flags = nft.number(nft.NFTA_MASQ_FLAGS, nft.NF_NAT_RANGE_PROTO_RANDOM_FULLY)
                return nft.expression("masq", flags if self._accept("fully-random") else b"")
            case "notrack":
                return nft.expression("notrack")
            case "dnat":
                return self._dnat()
            case "update":
                return self._update()
        self._tokens.appendleft(word)
        selectors = self._selectors()
        if selectors[0].store and self._accept("set"):
            return self._mark_value() + selectors[0].store
        return self._load(selectors) + self._match([selector.kind for selector in selectors])

    # --- values of the packet ---

    def _selector(self) -> _Selector:
        if self._accept("numgen random mod"):
            return _Selector(nftvalues.INTEGER, partial(_random, int(self._next())))
        known = _SELECTORS_BY_VERSION[self._version]
        name = self._next()
        while name not in known:
            if not self._tokens:
                raise ValueError(f"unknown statement at {name!r}")
            name += " " + self._next()
        return known[name]

    def _selectors(self) -> list[_Selector]:
        selectors = [self._selector()]
        while self._accept("."):
            selectors.append(self._selector())
        return selectors

    def _load(self, selectors: Sequence[_Selector]) -> bytes:
        """Load the selectors' concatenation, and apply the operator that follows it, if any."""
        loaded = b"".join(selector.condition for selector in selectors)
        loaded += nftsets.concatenation(Field(selector.kind.key.size, selector.load) for selector in selectors)
        if not self._tokens or self._tokens[0] not in ("&", "|", "^"):
            return loaded
        operator = self._next()
        bits = nftvalues.encode([selector.kind for selector in selectors], self._next())
        if operator == "&":
            return loaded + nft.mask(bits)
        kept = bytes(byte ^ 0xFF for byte in bits) if operator == "|" else b"\xff" * len(bits)
        return loaded + nft.mask(kept, xor=bits)

    def _mark_value(self) -> bytes:
        if self._tokens and self._tokens[0][0].isdigit():
            return nft.load(nft.NFT_REG_1, nftvalues.MARK.parse(self._next()))
        return self._load(self._selectors())

    # --- what is done with them ---

    def _match(self, types: Sequence[Type]) -> bytes:
        if self._accept("vmap"):
            return self._map(types, nftvalues.VERDICT, nftvalues.verdict)
        negate = self._accept("!=")
        has_operator = negate or self._accept("==")
        inverted = nft.number(nft.NFTA_LOOKUP_FLAGS, nft.NFT_LOOKUP_F_INV) if negate else b""
        token = self._next()
        if token.startswith("@"):
            return nftsets.search(token[1:], inverted)
        if types[0].is_bitmask and not has_operator:  # any of the bits
            bits = reduce(or_, (int.from_bytes(types[0].parse(name)) for name in token.split(",")))
            return nft.mask(bits.to_bytes(types[0].key.size)) + nft.compare(bytes(types[0].key.size), negate=True)
        intervals = [nftvalues.interval(types, item) for item in (_items(token) if token[0] == "{" else [token])]
        if len(intervals) == 1 and len(types) == 1:
            return _compare(*intervals[0], negate=negate)
        if all(first == last for first, last in intervals):
            return self._anonymous(types, 0, None, (nftsets.element(first) for first, _ in intervals), inverted)
        return self._anonymous(types, nft.NFT_SET_INTERVAL, None, nftvalues.interval_elements(intervals), inverted)

    def _map(self, types: Sequence[Type], data: KeyType, encode: Callable[[str], bytes]) -> bytes:
        """Look the registers up in a map, whose data replaces them, or is the verdict."""
        register = nft.NFT_REG_VERDICT if data is nftvalues.VERDICT else nft.NFT_REG_1
        destination = nft.number(nft.NFTA_LOOKUP_DREG, register)
        token = self._next()
        if token.startswith("@"):
            return nftsets.search(token[1:], destination)
        elements = (
            nftsets.element(nftvalues.encode(types, key), nft.nested(nft.NFTA_SET_ELEM_DATA, encode(value)))
            for key, _, value in (item.partition(" : ") for item in _items(token))
        )
        return self._anonymous(types, 0, data, elements, destination)

    def _anonymous(
        self, types: Sequence[Type], flags: int, data: KeyType | None, elements: Iterable[bytes], option: bytes
    ) -> bytes:
        """Create a set that lasts as long as the rule, and return the lookup in it."""
        # The kernel would number it, by parsing the name of each other set: most of the time for thousands of rules.
        name = "__set-" + current_world().urandom(8).hex()
        family = self._chain.family
        where = nftsets.place(self._chain.table, name)
        listed = list(elements)
        options = nftvalues.set_options(types, flags | nft.NFT_SET_ANONYMOUS | nft.NFT_SET_CONSTANT, data)
        size = nft.nested(nft.NFTA_SET_DESC, nft.number(nft.NFTA_SET_DESC_SIZE, len(listed)))
        self._sets.append(nftsets.new_set(family, where, [kind.key for kind in types], options, size))
        self._sets += nftsets.new_elements(family, where, listed)
        return nftsets.search(name, option)

    def _dnat(self) -> bytes:
        """Compile ``to ADDRESS[:PORT]``, or ``ip addr . port to SELECTOR map { KEY : ADDRESS . PORT }``."""
        address = nftvalues.ADDRESS[self._version]
        if self._accept("to"):
            target = self._next()
            has_port = "]:" in target if self._version == 6 else ":" in target
            ip, _, port = target.rpartition(":") if has_port else (target, "", "")
            loaded = nft.load(nft.NFT_REG_1, address.parse(ip.strip("[]")))
            if not has_port:
                return loaded + nft.dnat(self._chain.family, None)
            loaded += nft.load(nft.NFT_REG_2, nftvalues.PORT.parse(port))
            return loaded + nft.dnat(self._chain.family, nft.NFT_REG_2)
        self._expect(f"{'ip' if self._version == 4 else 'ip6'} addr . port to")
        selectors = self._selectors()
        loaded = self._load(selectors)
        self._expect("map")
        loaded += self._map(
            [selector.kind for selector in selectors],
            nftsets.concatenated([address.key, nftsets.PORT]),
            lambda text: attribute(nft.NFTA_DATA_VALUE, nftvalues.encode([address, nftvalues.PORT], text)),
        )
        return loaded + nft.dnat(self._chain.family, nft.NFT_REG32_00 + address.key.size // nft.REGISTER_SIZE)

    def _update(self) -> bytes:
        """Compile ``@SET { SELECTOR timeout SECONDSs }``."""
        name = self._next().removeprefix("@")
        [element] = _items(self._next())
        self._tokens.extendleft(reversed(element.split()))
        loaded = self._load(self._selectors())
        self._expect("timeout")
        milliseconds = 1000 * int(self._next().removesuffix("s"))
        return loaded + nft.expression(
            "dynset",
            nft.text(nft.NFTA_DYNSET_SET_NAME, name),
            nft.number(nft.NFTA_DYNSET_OP, nft.NFT_DYNSET_OP_UPDATE),
            nft.number(nft.NFTA_DYNSET_SREG_KEY, nft.NFT_REG_1),
            attribute(nft.NFTA_DYNSET_TIMEOUT, struct.pack("!Q", milliseconds)),
        )
