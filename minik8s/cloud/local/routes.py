"""Kernel routes from load balancer addresses to nodes, with a next hop per node, in this process's network namespace."""

from collections.abc import Sequence
from ipaddress import ip_network

from minik8s.apimachinery.addresspool import Address
from minik8s.cloud.provider import CloudError
from minik8s.componentbase.rtnetlink import BOOT, UNICAST, UNREACHABLE, Route, Rtnetlink


class Routes:
    def __init__(self) -> None:
        self._known: dict[Address, tuple[Address, ...]] = {}

    async def lead(self, address: Address, nodes: Sequence[Address]) -> None:
        """Route ``address`` to ``nodes``, or make it unreachable if there are none. Raises :class:`CloudError`."""
        wanted = tuple(nodes)
        if self._known.get(address) == wanted:
            return
        _replace(address, wanted)
        self._known[address] = wanted

    async def remove(self, address: Address) -> None:
        self._known.pop(address, None)
        _replace(address, None)


def _replace(address: Address, nodes: tuple[Address, ...] | None) -> None:
    """Route ``address`` to ``nodes``: unreachable if there are none, and no route at all for None."""
    network = ip_network(address)
    try:
        with Rtnetlink() as netlink:
            netlink.flush_routes(network)  # replacing does not change a route's type
            if nodes is not None:
                netlink.put_route(Route(network, None, 0, BOOT, UNICAST if nodes else UNREACHABLE, nodes))
    except OSError as error:
        raise CloudError(error.strerror) from None
