"""Detect conflicts between the host ports of pods."""

from collections.abc import Iterable

#: Address, protocol and number. The address ``0.0.0.0`` is every address.
type HostPort = tuple[str, str, int]
_ANY = "0.0.0.0"


def conflict(wanted: Iterable[HostPort], taken: Iterable[HostPort]) -> bool:
    """Report whether a wanted host port is already taken. Takes linear time, as a pod may have thousands of ports."""
    in_use = set(taken)
    wanted_everywhere = set()
    for address, protocol, number in wanted:
        if (address, protocol, number) in in_use or (_ANY, protocol, number) in in_use:
            return True
        if address == _ANY:
            wanted_everywhere.add((protocol, number))
    return bool(wanted_everywhere) and any((protocol, number) in wanted_everywhere for _, protocol, number in in_use)
