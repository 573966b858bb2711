"""A minimal Prometheus-style latency histogram."""

from bisect import bisect_left
from collections.abc import Sequence

# etcd's buckets for disk operations: 1 ms to 8 s, doubling.
DISK = tuple(0.001 * 2**power for power in range(14))
# etcd's buckets for peer round trips: 0.1 ms to 3 s.
NETWORK = tuple(0.0001 * 2**power for power in range(16))


class Histogram:
    def __init__(self, bounds: Sequence[float] = DISK) -> None:
        self._bounds = bounds
        self._counts = [0] * (len(bounds) + 1)
        self.sum = 0.0
        self.count = 0

    def observe(self, seconds: float) -> None:
        self._counts[bisect_left(self._bounds, seconds)] += 1
        self.sum += seconds
        self.count += 1

    def buckets(self) -> list[tuple[str, int]]:
        """Return each bucket's upper bound and non-cumulative count."""
        labels = [*(f"{bound:g}" for bound in self._bounds), "+Inf"]
        return list(zip(labels, self._counts, strict=True))
