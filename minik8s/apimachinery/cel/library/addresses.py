"""The CEL IP and CIDR libraries: ``cidr("10.0.0.0/8").containsIP("10.1.2.3")``. IPv4-mapped addresses and zones are
rejected.
"""

from collections.abc import Callable
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv6Address,
    IPv6Interface,
    ip_address,
    ip_interface,
)

from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.formatting import quote
from minik8s.apimachinery.cel.functions import Library

addresses = Library()

type Address = IPv4Address | IPv6Address
#: A CIDR that keeps its host bits, as in Go.
type Network = IPv4Interface | IPv6Interface

#: Upstream repeats this prefix.
_CIDR_ERROR = "network address parse error during conversion from string: "


def _parse_error(text: str) -> str:
    """Return Go's error message for an invalid IP address, for the most common mistakes."""
    reason = "unable to parse IP"
    if ":::" in text:
        rest = text[text.index(":::") + 2 :]
        reason = f"each colon-separated field must have at least one digit (at {quote(rest)})"
    elif ":" not in text:
        dots = text.count(".")
        if dots > 3:
            reason = "IPv4 address too long"
        elif 0 < dots < 3:
            reason = "IPv4 address too short"
    return f"ParseAddr({quote(text)}): {reason}"


def _parse(text: str) -> Address:
    if "%" in text:
        raise Failure(f"IP address {quote(text)} with zone value is not allowed")
    try:
        address = ip_address(text)
    except ValueError:
        reason = _parse_error(text)
        raise Failure(f"IP Address {quote(text)} parse error during conversion from string: {reason}") from None
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        raise Failure(f"IPv4-mapped IPv6 address {quote(text)} is not allowed")
    return address


def _parse_network(text: str) -> Network:
    prefix = f"{_CIDR_ERROR * 2}netip.ParsePrefix({quote(text)}): "
    address, slash, length = text.partition("/")
    if not slash:
        raise Failure(prefix + "no '/'")
    if not length.isdecimal() or not length.isascii() or str(int(length)) != length:
        raise Failure(f"{prefix}bad bits after slash: {quote(length)}")
    try:
        network = ip_interface(text) if "%" not in address else None
    except ValueError:
        reason = "prefix length out of range" if _succeeds(_parse)(Budget(), address) else _parse_error(address)
        raise Failure(prefix + reason) from None
    if network is None:
        raise Failure(prefix + "IPv6 zones cannot be present in a prefix")
    if isinstance(network, IPv6Interface) and network.ip.ipv4_mapped:
        raise Failure(f"{_CIDR_ERROR}IPv4-mapped IPv6 address {quote(text)} is not allowed")
    return network


def _succeeds(parse: Callable[[str], object]) -> Callable[[Budget, str], bool]:
    """Turn a parser into a CEL function that reports whether a string is valid."""

    def run(budget: Budget, text: str) -> bool:
        budget.spend_scan(len(text))
        try:
            parse(text)
        except Failure:
            return False
        return True

    return run


def _with_cost(parse: Callable[[str], object]) -> Callable[[Budget, str], object]:
    """Turn a parser into a CEL function that charges for the string's length."""

    def run(budget: Budget, text: str) -> object:
        budget.spend_scan(len(text))
        return parse(text)

    return run


addresses.add("ip(string) -> net.IP", _with_cost(_parse), metered=True, base_cost=12)
addresses.add("isIP(string) -> bool", _succeeds(_parse), metered=True, base_cost=12)
addresses.add("cidr(string) -> net.CIDR", _with_cost(_parse_network), metered=True, base_cost=40)
addresses.add("isCIDR(string) -> bool", _succeeds(_parse_network), metered=True, base_cost=40)


@addresses("ip.isCanonical(string) -> bool", metered=True)
def is_canonical(budget: Budget, text: str) -> bool:
    budget.spend_scan(len(text), 2)
    return str(_parse(text)) == text


def _is_global_unicast(address: Address) -> bool:
    """Report whether an address is global unicast by Go's definition, which includes private addresses but not
    broadcast.
    """
    special = address.is_unspecified or address.is_loopback or address.is_multicast or address.is_link_local
    return not special and address != IPv4Address("255.255.255.255")


def _is_link_local_multicast(address: Address) -> bool:
    if isinstance(address, IPv4Address):
        return address.packed[:3] == b"\xe0\0\0"  # 224.0.0.0/24
    return address.packed[0] == 0xFF and address.packed[1] & 0x0F == 2  # multicast with link-local scope


addresses.add("(net.IP).family() -> int", lambda address: address.version)
addresses.add("(net.IP).isUnspecified() -> bool", lambda address: address.is_unspecified)
addresses.add("(net.IP).isLoopback() -> bool", lambda address: address.is_loopback)
addresses.add("(net.IP).isLinkLocalMulticast() -> bool", _is_link_local_multicast)
addresses.add("(net.IP).isLinkLocalUnicast() -> bool", lambda address: address.is_link_local)
addresses.add("(net.IP).isGlobalUnicast() -> bool", _is_global_unicast)
addresses.add("string(net.IP) -> string", str)
addresses.add("string(net.CIDR) -> string", str)


@addresses("(net.CIDR).containsIP(net.IP) -> bool", "(net.CIDR).containsIP(string) -> bool", metered=True)
def contains_ip(budget: Budget, network: Network, other: Address | str) -> bool:
    budget.spend_scan(len(other) if isinstance(other, str) else 1)
    budget.count_steps(10)
    return (_parse(other) if isinstance(other, str) else other) in network.network


@addresses("(net.CIDR).containsCIDR(net.CIDR) -> bool", "(net.CIDR).containsCIDR(string) -> bool", metered=True)
def contains_cidr(budget: Budget, network: Network, other: Network | str) -> bool:
    budget.spend_scan(len(other) if isinstance(other, str) else 1)
    budget.count_steps(10)
    inner = _parse_network(other) if isinstance(other, str) else other
    return inner.version == network.version and inner.network.subnet_of(network.network)  # type: ignore[arg-type]


addresses.add("(net.CIDR).ip() -> net.IP", lambda network: network.ip)
addresses.add("(net.CIDR).prefixLength() -> int", lambda network: network.network.prefixlen)
addresses.add("(net.CIDR).masked() -> net.CIDR", lambda network: ip_interface(str(network.network)))
