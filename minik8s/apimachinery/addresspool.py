"""An IP address allocator with stable assignments, one address per object."""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

from minik8s.apimachinery import addresses

type Address = IPv4Address | IPv6Address


class Unavailable(Exception):
    """The pool is exhausted or the requested address cannot be allocated. The message is meant for the user."""


class AddressPool:
    """Allocates the addresses of ``network``, except the first and the last."""

    def __init__(self, network: IPv4Network | IPv6Network) -> None:
        self._network = network
        self._held: dict[str, Address] = {}
        self._holders: dict[Address, str] = {}

    def claim(self, holder: str, requested: str, has: Address | None) -> Address:
        """Allocate an address to the object identified by ``holder``, and return it.

        If ``requested`` is not empty, that address is allocated. Otherwise the holder keeps the address it already
        holds, or else ``has``, the one recorded in its status, provided that it is in the pool and not taken.
        Failing that, it gets the first free address.

        Raises :class:`Unavailable` if the pool is exhausted, or the requested address is taken or outside it.
        """
        if requested:
            address = addresses.address(requested, self._network.version)
            if address is None or not self._is_allocatable(address):
                raise Unavailable(f"{requested} is not in the pool {self._network}")
            if self._holders.get(address, holder) != holder:
                raise Unavailable(f"{requested} is in use by another")
            return self._hold(holder, address)
        current = self._held.get(holder) or has
        if current is not None and self._is_allocatable(current) and self._holders.get(current, holder) == holder:
            return self._hold(holder, current)
        free = next(
            (host for host in self._network.hosts() if host not in self._holders and self._is_allocatable(host)), None
        )
        if free is None:
            raise Unavailable(f"every address of the pool {self._network} is in use")
        return self._hold(holder, free)

    def release(self, holder: str) -> Address | None:
        """Free the holder's address and return it, or None if it had none."""
        address = self._held.pop(holder, None)
        if address is not None:
            del self._holders[address]
        return address

    def _is_allocatable(self, address: Address) -> bool:
        reserved = (self._network.network_address, self._network.broadcast_address)
        return address in self._network and address not in reserved

    def _hold(self, holder: str, address: Address) -> Address:
        if self._held.get(holder) != address:
            self.release(holder)
            self._held[holder] = address
            self._holders[address] = holder
        return address
