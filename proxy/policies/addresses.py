"""Sets of ports or IP addresses as sorted ranges. Cost depends on the number of ranges, not on their size."""

import socket
from bisect import bisect_right
from collections.abc import Iterable
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_network, summarize_address_range

type Range = tuple[int, int]  # first and last, inclusive

EVERYWHERE: tuple[Range, ...] = ((0, 2**32 - 1),)
_EVERYWHERE6: tuple[Range, ...] = ((0, 2**128 - 1),)


def everywhere(family: int) -> tuple[Range, ...]:
    """Return the ranges that cover all addresses of an IP family."""
    return EVERYWHERE if family == 4 else _EVERYWHERE6


def merged(ranges: Iterable[Range]) -> tuple[Range, ...]:
    """Merge overlapping and adjacent ranges, and sort them."""
    disjoint: list[Range] = []
    for first, last in sorted(ranges):
        if disjoint and first <= disjoint[-1][1] + 1:
            previous_first, previous_last = disjoint[-1]
            disjoint[-1] = (previous_first, max(last, previous_last))
        else:
            disjoint.append((first, last))
    return tuple(disjoint)


def without(whole: Range, holes: Iterable[Range]) -> tuple[Range, ...]:
    """Return the range ``whole`` minus the ranges in ``holes``, which may overlap."""
    remaining = []
    start, end = whole
    for first, last in merged(holes):
        if first > start:
            remaining.append((start, min(first - 1, end)))
        start = max(start, last + 1)
    if start <= end:
        remaining.append((start, end))
    return tuple(remaining)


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
    address_family = socket.AF_INET if family == 4 else socket.AF_INET6
    size = 4 if family == 4 else 16
    cidrs = []
    for first, last in ranges:
        if first == last:  # most pods: not worth three objects each
            cidrs.append(f"{socket.inet_ntop(address_family, first.to_bytes(size))}/{size * 8}")
        elif family == 6:
            cidrs += map(str, summarize_address_range(IPv6Address(first), IPv6Address(last)))
        else:
            cidrs += map(str, summarize_address_range(IPv4Address(first), IPv4Address(last)))
    return cidrs


def contains(ranges: tuple[Range, ...], number: int) -> bool:
    """Return whether a number is in one of the :func:`merged` ranges."""
    index = bisect_right(ranges, number, key=lambda each: each[0])
    return index > 0 and number <= ranges[index - 1][1]
