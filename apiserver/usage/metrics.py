"""Computes NodeMetrics and PodMetrics from two scrapes of a kubelet."""

from typing import Any, NamedTuple

from minik8s.apimachinery import quantity
from minik8s.apimachinery.meta import Object, format_time
from minik8s.apimachinery.quantity import BINARY_SI, Quantity
from minik8s.apiserver.usage.scrape import Sample, Scrape
from minik8s.util.formats.duration import format_seconds
from minik8s.util.world import current_world

API_VERSION = "metrics.k8s.io/v1beta1"
#: The shortest window, in seconds, that gives a meaningful CPU rate.
_MIN_WINDOW = 0.5


class _Usage(NamedTuple):
    amounts: dict[str, str]
    at: float
    window: float


def of_node(node: Object, before: Scrape, now: Scrape) -> Object | None:
    """Build a node's NodeMetrics from two scrapes of its kubelet. Return None if no CPU rate can be computed from them,
    as when they are less than half a second apart.
    """
    used = _usage(before.node, now.node)
    return None if used is None else _object("NodeMetrics", node, used) | {"usage": used.amounts}


def of_pod(pod: Object, before: Scrape, now: Scrape) -> Object | None:
    """Build a pod's PodMetrics from two scrapes of its kubelet. Return None unless a CPU rate can be computed for every
    container, because a partial sum would be too low.
    """
    key = pod["metadata"]["namespace"], pod["metadata"]["name"]
    earlier = before.pods.get(key, {})
    latest = now.pods.get(key, {})
    used = {name: _usage(earlier.get(name), sample) for name, sample in latest.items()}
    complete = {name: usage for name, usage in used.items() if usage is not None}
    if not used or len(complete) < len(used):
        return None
    oldest = min(complete.values(), key=lambda usage: usage.at)
    containers = [{"name": name, "usage": usage.amounts} for name, usage in sorted(complete.items())]
    return _object("PodMetrics", pod, oldest) | {"containers": containers}


def _usage(before: Sample | None, now: Sample) -> _Usage | None:
    """Compute usage from two samples. A new or restarted container is measured from zero at its start time."""
    if before is None or now.cpu < before.cpu or now.started > before.at:
        if not now.started:
            return None
        before = Sample(at=now.started)
    window = now.at - before.at
    if window < _MIN_WINDOW:
        return None
    cpu = Quantity(round((now.cpu - before.cpu) / window * 1e9), -9)
    return _Usage({"cpu": str(cpu), "memory": str(Quantity(int(now.memory), format=BINARY_SI))}, now.at, window)


def _on_cluster_clock(at: float) -> float:
    """Convert a sample's time. A test may have advanced the clock of the cluster, but not that of its runtimes.

    The autoscaler ignores a sample that seems older than the pod's readiness. Hollow nodes use the cluster's clock.
    """
    world = current_world()
    [ahead] = world.clock_offset
    return min(at + ahead, world.time()) if ahead else at


def _object(kind: str, subject: Object, used: _Usage) -> Object:
    meta = subject["metadata"]
    identity = {field: meta[field] for field in ("name", "namespace", "labels") if meta.get(field)}
    timestamp = format_time(_on_cluster_clock(used.at))
    return {
        "kind": kind,
        "apiVersion": API_VERSION,
        "metadata": {**identity, "creationTimestamp": timestamp},
        "timestamp": timestamp,
        "window": format_seconds(used.window),
    }


def total(metrics: Object) -> dict[str, Any]:
    """Return the total usage in a PodMetrics, summed over its containers, or in a NodeMetrics."""
    parts = [c["usage"] for c in metrics["containers"]] if "containers" in metrics else [metrics["usage"]]
    names = sorted({name for part in parts for name in part})
    return {name: str(sum((quantity.parse(part[name]) for part in parts), Quantity(0))) for name in names}
