"""The store's view of the shared histogram: etcd's bounds, and a count for each bucket by itself."""

from collections.abc import Sequence

from minik8s.util import histogram

# etcd's buckets for disk operations: 1 ms to 8 s, doubling.
DISK = tuple(0.001 * 2**power for power in range(14))
# etcd's buckets for peer round trips: 0.1 ms to 3 s.
NETWORK = tuple(0.0001 * 2**power for power in range(16))


class Histogram(histogram.Histogram):
    def __init__(self, bounds: Sequence[float] = DISK) -> None:
        super().__init__(tuple(bounds))

    @property
    def sum(self) -> float:
        return self.total

    @property
    def count(self) -> int:
        return sum(self.counts)

    def buckets(self) -> list[tuple[str, int]]:
        """Return each bucket's upper bound and non-cumulative count."""
        return [(label, count) for (label, _), count in zip(super().buckets(), self.counts, strict=True)]
