"""Manages kernel routes from load balancer addresses to nodes, in this process's network namespace. Each route has one
next hop per node, and an open flow stays with its node when they change.
"""

import logging
from collections.abc import Sequence
from ipaddress import ip_network

from minik8s.apimachinery.addresspool import Address
from minik8s.cloud.provider import CloudError
from minik8s.util.linux import flowtable
from minik8s.util.linux.rtnetlink import BOOT, UNICAST, UNREACHABLE, Route, Rtnetlink

log = logging.getLogger(__name__)


class Routes:
    """Installs the routes, and remembers them to skip writes that would change nothing."""

    def __init__(self) -> None:
        self._installed: dict[Address, tuple[Address, ...]] = {}

    async def ensure(self, address: Address, nodes: Sequence[Address]) -> None:
        """Route ``address`` to ``nodes``, or make it unreachable if there are none. Raises :class:`CloudError`."""
        wanted = tuple(nodes)
        if self._installed.get(address) == wanted:
            return
        _replace(address, wanted)
        self._installed[address] = wanted

    def next_hops(self, address: Address) -> tuple[Address, ...]:
        return self._installed.get(address, ())

    async def remove(self, address: Address) -> None:
        self._installed.pop(address, None)
        _replace(address, None)


def _replace(address: Address, nodes: tuple[Address, ...] | None) -> None:
    """Replace the kernel route for ``address`` with one that has ``nodes`` as next hops. An empty tuple installs an
    unreachable route, and None only deletes the existing route.
    """
    network = ip_network(address)
    try:
        flowtable.pin_flows(address, nodes or ())
    except OSError as error:
        log.warning("connections to %s may break when its nodes change: %s", address, error.strerror)
    try:
        with Rtnetlink() as netlink:
            netlink.flush_routes(network)  # replacing does not change a route's type
            if nodes is not None:
                netlink.put_route(Route(network, None, 0, BOOT, UNICAST if nodes else UNREACHABLE, nodes))
    except OSError as error:
        raise CloudError(error.strerror) from None
