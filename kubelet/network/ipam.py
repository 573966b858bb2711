"""Allocates pod IPs from the node's podCIDR and persists them, like CNI's ``host-local``.

Each allocation is a symlink ``10.244.1.7 -> <owner>``. Creating one is atomic and exclusive, so neither a full disk
nor concurrent writers can corrupt the state.
"""

import contextlib
import os
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from pathlib import Path

_LAST = "last"


class AddressesExhausted(Exception):
    """Every address of the podCIDR is taken."""


class Ipam:
    """A round-robin IP allocator, so that a released address is not reused at once.

    The network, gateway and broadcast addresses are reserved.
    """

    def __init__(self, directory: Path, pod_cidr: str) -> None:
        self._directory = directory
        self.network = IPv4Network(pod_cidr)
        if self.network.num_addresses < 4:
            raise ValueError(f"podCIDR {pod_cidr} has no room for pods")
        self.gateway = IPv4Interface((self.network.network_address + 1, self.network.prefixlen))
        directory.mkdir(parents=True, exist_ok=True)

    def allocate(self, owner: str) -> IPv4Address:
        """Allocate an IP for ``owner``, or return the one that it already has."""
        for address, holder in self._allocations():
            if holder == owner and IPv4Address(address) in self.network:
                return IPv4Address(address)
        first = int(self.network.network_address) + 2
        count = self.network.num_addresses - 3
        last = self._last()
        start = int(last) - first + 1 if last in self.network else 0
        for step in range(count):
            free = IPv4Address(first + (start + step) % count)
            try:
                os.symlink(owner, self._directory / str(free))
            except FileExistsError:
                continue
            self._remember(free)
            return free
        raise AddressesExhausted(f"no address is free in the node's podCIDR {self.network}")

    def _last(self) -> IPv4Address:
        try:
            return IPv4Address(os.readlink(self._directory / _LAST))
        except FileNotFoundError, ValueError:
            return IPv4Address(0)

    def _remember(self, address: IPv4Address) -> None:
        new = self._directory / f"{_LAST}.new"
        with contextlib.suppress(OSError):  # it only spreads the addresses
            new.unlink(missing_ok=True)
            os.symlink(str(address), new)
            os.replace(new, self._directory / _LAST)

    def release(self, owner: str) -> None:
        for address, holder in self._allocations():
            if holder == owner:
                (self._directory / address).unlink(missing_ok=True)

    def owners(self) -> dict[str, str]:
        """Return the allocated addresses, keyed by owner."""
        return {owner: address for address, owner in self._allocations()}

    def _allocations(self) -> list[tuple[str, str]]:
        names = [name for name in os.listdir(self._directory) if name[0].isdigit()]
        return [(name, os.readlink(f"{self._directory}/{name}")) for name in names]
