"""A Prometheus histogram without locks or imports, for code that runs on every request or sync."""

import itertools
from bisect import bisect_left

#: The buckets of upstream's request latencies, in seconds.
LATENCY_BOUNDS = (0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60)


class Histogram:
    """Observation counts per bucket. ``bounds`` are the inclusive upper bounds, in ascending order."""

    __slots__ = ("bounds", "counts", "total")

    def __init__(self, bounds: tuple[float, ...] = LATENCY_BOUNDS) -> None:
        self.bounds = bounds
        self.counts = [0] * (len(bounds) + 1)
        self.total = 0.0

    def observe(self, seconds: float) -> None:
        self.counts[bisect_left(self.bounds, seconds)] += 1
        self.total += seconds

    def move(self, old: float, new: float) -> None:
        """Replace an observation by another. On an empty histogram, this records a correction to add to another."""
        self.counts[bisect_left(self.bounds, old)] -= 1
        self.total -= old
        self.observe(new)

    def buckets(self) -> list[tuple[str, int]]:
        """Return each bucket's ``le`` label, as Go formats it, with its cumulative count."""
        labels = [*(f"{bound:g}" for bound in self.bounds), "+Inf"]
        return list(zip(labels, itertools.accumulate(self.counts), strict=True))
