"""Sets of ports or IP addresses as sorted ranges. Cost depends on the number of ranges, not on their size."""

import socket
from collections.abc import Iterable
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_network, summarize_address_range

Range = tuple[int, int]  # first and last, inclusive

EVERYWHERE: tuple[Range, ...] = ((0, 2**32 - 1),)
_EVERYWHERE6: tuple[Range, ...] = ((0, 2**128 - 1),)


def everywhere(family: int) -> tuple[Range, ...]:
    return EVERYWHERE if family == 4 else _EVERYWHERE6


def merged(ranges: Iterable[Range]) -> tuple[Range, ...]:
    """Merge overlapping and adjacent ranges, and sort them."""
    found: list[Range] = []
    for first, last in sorted(ranges):
        if found and first <= found[-1][1] + 1:
            found[-1] = found[-1][0], max(last, found[-1][1])
        else:
            found.append((first, last))
    return tuple(found)


def without(whole: Range, holes: Iterable[Range]) -> tuple[Range, ...]:
    """Return the range ``whole`` minus the ranges in ``holes``, which may overlap."""
    found = []
    start, end = whole
    for first, last in merged(holes):
        if first > start:
            found.append((start, min(first - 1, end)))
        start = max(start, last + 1)
    if start <= end:
        found.append((start, end))
    return tuple(found)


def block(cidr: str, holes: Iterable[str] = (), family: int = 4) -> tuple[Range, ...]:
    """Return the address ranges of an ``ipBlock``; empty if it is invalid or of the other IP family."""
    try:
        whole, *parts = [ip_network(text, strict=False) for text in (cidr, *holes)]
    except ValueError:
        return ()
    if whole.version != family:
        return ()
    return without(_range(whole), [_range(part) for part in parts if part.version == family])


def _range(network: IPv4Network | IPv6Network) -> Range:
    return int(network.network_address), int(network.broadcast_address)


def networks(ranges: Iterable[Range], family: int = 4) -> list[str]:
    """Convert address ranges to CIDRs for iptables, such as ``["10.244.1.4/31", "10.244.1.9/32"]``."""
    kind, size, bits = (socket.AF_INET, 4, "/32") if family == 4 else (socket.AF_INET6, 16, "/128")
    found = []
    for first, last in ranges:
        if first == last:  # most pods: not worth three objects each
            found.append(socket.inet_ntop(kind, first.to_bytes(size)) + bits)
        elif family == 6:
            found += map(str, summarize_address_range(IPv6Address(first), IPv6Address(last)))
        else:
            found += map(str, summarize_address_range(IPv4Address(first), IPv4Address(last)))
    return found
