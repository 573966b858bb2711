"""Round-robin load balancing with session affinity, for connections that are relayed in userspace."""

from collections import OrderedDict
from collections.abc import Callable, Sequence

from minik8s.proxy.endpoint import Endpoint

_MAX_CLIENTS = 4096


class Balancer:
    """Round robin over the endpoints of one Service port. ``clock`` gives seconds."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._endpoints: list[Endpoint] = []
        self._next = 0
        self._affinity_seconds = 0
        #: Client IP -> the address of its endpoint, and when that affinity expires. Least recently used first.
        self._clients: OrderedDict[str, tuple[str, float]] = OrderedDict()

    def update(self, endpoints: Sequence[Endpoint], affinity_seconds: int) -> None:
        """Replace the endpoints. An ``affinity_seconds`` of 0 turns session affinity off."""
        self._endpoints = list(endpoints)
        self._affinity_seconds = affinity_seconds
        if not affinity_seconds:
            self._clients.clear()

    def __len__(self) -> int:
        return len(self._endpoints)

    def choices(self, client_ip: str) -> list[Endpoint]:
        """Return all endpoints in the order to try them: the chosen one first, then the fallbacks."""
        if not self._endpoints:
            return []
        start = self._next % len(self._endpoints)
        self._next = start + 1
        order = [*self._endpoints[start:], *self._endpoints[:start]]
        if client_ip in self._clients:
            sticky_address, expiry = self._clients[client_ip]
            if self._clock() < expiry:
                order.sort(key=lambda endpoint: endpoint.address != sticky_address)
        return order

    def used(self, client_ip: str, endpoint: Endpoint) -> None:
        """Record that the client connected to this endpoint, for session affinity."""
        if not self._affinity_seconds:
            return
        self._clients[client_ip] = (endpoint.address, self._clock() + self._affinity_seconds)
        self._clients.move_to_end(client_ip)
        if len(self._clients) > _MAX_CLIENTS:
            self._clients.popitem(last=False)
