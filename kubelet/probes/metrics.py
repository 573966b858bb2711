"""Counts the results and durations of probes, for ``/metrics/probes``. Upstream: ``ProberResults``."""

import bisect
from collections.abc import Iterator
from dataclasses import dataclass, field

from minik8s.apimachinery import v1
from minik8s.kubelet.probes.results import ProbeType

#: The upper bounds of the duration histogram, in seconds: Prometheus's defaults.
BUCKETS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)


@dataclass(slots=True)
class ProbeCounts:
    """The runs of one probe, across restarts of its container. As upstream, only successful runs are timed.

    ``successes`` has a count for each of :data:`BUCKETS`, and a last one for slower runs.
    """

    labels: dict[str, str]
    pod_uid: str
    failures: int = 0
    seconds: float = 0.0
    successes: list[int] = field(default_factory=lambda: [0] * (len(BUCKETS) + 1))


class ProbeMetrics:
    """The counts of all probes of a node's pods. Iterate to read them."""

    def __init__(self) -> None:
        self._pods: dict[str, dict[tuple[str, ProbeType], ProbeCounts]] = {}

    def __iter__(self) -> Iterator[ProbeCounts]:
        return (counts for probes in self._pods.values() for counts in probes.values())

    def record(self, pod: v1.Pod, container: str, kind: ProbeType, good: bool, seconds: float) -> None:
        """Count one run of a container's probe."""
        meta = pod["metadata"]
        probes = self._pods.setdefault(meta["uid"], {})
        if (counts := probes.get((container, kind))) is None:
            labels = {"container": container, "namespace": meta["namespace"], "pod": meta["name"]}
            counts = ProbeCounts({**labels, "probe_type": kind.value}, meta["uid"])
            probes[container, kind] = counts
        if good:
            counts.successes[bisect.bisect_left(BUCKETS, seconds)] += 1
            counts.seconds += seconds
        else:
            counts.failures += 1

    def forget(self, uid: str) -> None:
        """Drop the counts of a pod that has left the node."""
        self._pods.pop(uid, None)
