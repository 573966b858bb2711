"""Addresses that are handed out: each to one object, which keeps it."""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

from minik8s.apimachinery import addresses

Address = IPv4Address | IPv6Address


class Unavailable(Exception):
    """No address, or not this one; in words for whoever asked."""


class AddressPool:
    """All but the first and the last address of ``network``."""

    def __init__(self, network: IPv4Network | IPv6Network) -> None:
        self._network = network
        self._held: dict[str, Address] = {}
        self._holders: dict[Address, str] = {}

    def claim(self, holder: str, wish: str, has: Address | None) -> Address:
        """``wish`` is the address that ``holder`` asks for, ``has`` the one that its status says, which it keeps.

        Raises :class:`Unavailable`.
        """
        if wish:
            address = addresses.address(wish, self._network.version)
            if address is None or not self._is_ours(address):
                raise Unavailable(f"{wish} is not in the pool {self._network}")
            if self._holders.get(address, holder) != holder:
                raise Unavailable(f"{wish} is in use by another")
            return self._hold(holder, address)
        known = self._held.get(holder) or has
        if known is not None and self._is_ours(known) and self._holders.get(known, holder) == holder:
            return self._hold(holder, known)
        free = next((one for one in self._network.hosts() if one not in self._holders and self._is_ours(one)), None)
        if free is None:
            raise Unavailable(f"every address of the pool {self._network} is in use")
        return self._hold(holder, free)

    def release(self, holder: str) -> Address | None:
        """The address that it had."""
        address = self._held.pop(holder, None)
        if address is not None:
            del self._holders[address]
        return address

    def _is_ours(self, address: Address) -> bool:
        return address in self._network and address not in (
            self._network.network_address,
            self._network.broadcast_address,
        )

    def _hold(self, holder: str, address: Address) -> Address:
        if self._held.get(holder) != address:
            self.release(holder)
            self._held[holder], self._holders[address] = address, holder
        return address
