"""Records the kubelet's own operations, for ``/metrics``. Upstream: ``pkg/kubelet/metrics``."""

from collections import Counter, defaultdict

from minik8s.componentbase.histogram import Histogram
from minik8s.componentbase.world import World, current_world

#: Prometheus's default buckets, in seconds.
_BOUNDS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10)


class Operations:
    """The durations and counts of one kubelet process."""

    def __init__(self, world: World) -> None:
        self.relists = Histogram(_BOUNDS)
        #: By what caused the sync: ``create``, ``update``, ``kill``, or ``sync`` for anything else.
        self.pod_syncs: defaultdict[str, Histogram] = defaultdict(lambda: Histogram(_BOUNDS))
        #: By eviction signal, such as ``memory.available``.
        self.evictions: Counter[str] = Counter()


def operations() -> Operations:
    """Return this process's metrics."""
    return current_world().local(Operations)
