"""Limits each client's requests to an Ingress. Upstream: nginx's ``limit_req`` with ``nodelay``, and ``limit_conn``.

A rate is a leaky bucket. A client's *excess* grows by one with each request after its first, and drains at the rate. A
request that would take it above the burst is rejected, and does not count. So with 2 requests a second and a burst of
10, a new client may send 11 at once, and then one every half second.

nginx gives each Ingress a table of its own. Here all share one, so that memory does not grow with their number. When it
is full, the client that was seen longest ago is forgotten, as in nginx.
"""

from collections import Counter, OrderedDict
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from minik8s.util.world import current_world

#: The most pairs of an Ingress and a client whose excess is remembered.
MAX_BUCKETS = 32768

#: An Ingress's zone and a client's address.
type _Key = tuple[str, str]


class Rate(NamedTuple):
    """So many ``requests`` in ``seconds``, with a ``burst`` on top."""

    requests: int
    seconds: int
    burst: int

    def drained(self, elapsed: float) -> float:
        """Return the excess that drains in this time. nginx rounds a rate down to thousandths of a request a second."""
        return self.requests * 1000 // self.seconds * elapsed / 1000


class Limits(NamedTuple):
    """What one client may ask of the Ingress that ``zone`` identifies, over all its hosts and paths.

    ``connections`` limits the requests in progress, or is 0.
    """

    zone: str
    rates: tuple[Rate, ...]
    connections: int


class _Bucket(NamedTuple):
    """A client's excess for each of ``rates``, when its last request was admitted."""

    rates: tuple[Rate, ...]
    excess: tuple[float, ...]
    time: float


class Limiter:
    """Counts the requests of all Ingresses' clients. It outlives the routes, so a rebuild resets no limit."""

    def __init__(self) -> None:
        self._buckets = OrderedDict[_Key, _Bucket]()  # the least recently seen comes first
        self._in_progress = Counter[_Key]()  # at most one entry for each open connection

    def admit(self, limits: Limits, client: str) -> Callable[[], None] | None:
        """Count a request, and return the function to call once when it has ended. Return None to reject it."""
        key = (limits.zone, client)
        if limits.rates and not self._charge(key, limits.rates):
            return None
        if 0 < limits.connections <= self._in_progress[key]:
            return None
        self._in_progress[key] += 1
        return partial(self._release, key)

    def _release(self, key: _Key) -> None:
        self._in_progress[key] -= 1
        if not self._in_progress[key]:
            del self._in_progress[key]

    def _charge(self, key: _Key, rates: tuple[Rate, ...]) -> bool:
        """Count a request against all rates, or against none if one is exceeded. Changed rates start afresh."""
        now = current_world().monotonic()
        bucket = self._buckets.get(key)
        excess = (0.0,) * len(rates)
        if bucket is not None:
            self._buckets.move_to_end(key)
        if bucket is not None and bucket.rates == rates:
            elapsed = now - bucket.time
            previous = zip(rates, bucket.excess, strict=True)
            excess = tuple(max(0.0, before - rate.drained(elapsed) + 1) for rate, before in previous)
        if any(amount > rate.burst for rate, amount in zip(rates, excess, strict=True)):
            return False
        self._buckets[key] = _Bucket(rates, excess, now)
        if len(self._buckets) > MAX_BUCKETS:
            self._buckets.popitem(last=False)
        return True
