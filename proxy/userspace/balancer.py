"""Round-robin load balancing with session affinity, for connections that are relayed in userspace."""

from collections import OrderedDict
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from minik8s.api import sourceranges
from minik8s.proxy.endpoint import Endpoint

_MAX_CLIENTS = 4096

#: Client IP -> the address of its endpoint, and when that affinity expires. Least recently used first.
Affinities = OrderedDict[str, tuple[str, float]]


class Chooser(Protocol):
    """Tells a relay where to send a new connection."""

    def choices(self, client_ip: str) -> list[Endpoint]:
        """Return the endpoints in the order to try them. Without any, the client is refused."""

    def used(self, client_ip: str, endpoint: Endpoint) -> None:
        """Record that the client is sent to this endpoint."""


@dataclass(frozen=True, slots=True)
class Restricted:
    """Refuses the clients outside ``source_ranges``, if there are any, and leaves the others to ``chooser``."""

    chooser: Chooser
    source_ranges: tuple[str, ...]

    def choices(self, client_ip: str) -> list[Endpoint]:
        return self.chooser.choices(client_ip) if sourceranges.admit(self.source_ranges, client_ip) else []

    def used(self, client_ip: str, endpoint: Endpoint) -> None:
        self.chooser.used(client_ip, endpoint)


class Balancer:
    """Round robin over the endpoints of one Service port. ``clock`` gives seconds.

    Balancers that share ``affinities`` send a client to the same endpoint, if they both have it.
    """

    def __init__(self, clock: Callable[[], float], affinities: Affinities | None = None) -> None:
        self._clock = clock
        self._endpoints: list[Endpoint] = []
        self._next = 0
        self._affinity_seconds = 0
        self._clients = Affinities() if affinities is None else affinities

    def update(self, endpoints: Sequence[Endpoint], affinity_seconds: int) -> None:
        """Replace the endpoints. An ``affinity_seconds`` of 0 turns session affinity off."""
        self._endpoints = list(endpoints)
        self._affinity_seconds = affinity_seconds
        if not affinity_seconds:
            self._clients.clear()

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
        """Record that the client is sent to this endpoint, for session affinity."""
        if not self._affinity_seconds:
            return
        self._clients[client_ip] = (endpoint.address, self._clock() + self._affinity_seconds)
        self._clients.move_to_end(client_ip)
        if len(self._clients) > _MAX_CLIENTS:
            self._clients.popitem(last=False)
