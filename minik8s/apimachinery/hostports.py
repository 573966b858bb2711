"""Detect conflicts between the host ports of pods."""

from collections.abc import Iterable

#: Address, protocol and number. The address ``0.0.0.0`` is every address.
HostPort = tuple[str, str, int]
_ANY = "0.0.0.0"


def conflict(wanted: Iterable[HostPort], taken: Iterable[HostPort]) -> bool:
    """Report whether a wanted host port is already taken. Runs in linear time, since a pod may have thousands of ports.
    """
    have = set(taken)
    everywhere = set()
    for port in wanted:
        if port in have or (_ANY, *port[1:]) in have:
            return True
        if port[0] == _ANY:
            everywhere.add(port[1:])
    return bool(everywhere) and any(port[1:] in everywhere for port in have)
