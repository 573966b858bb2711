"""Computes replica counts from metrics, like upstream's ReplicaCalculator. Amounts are milli-units, times seconds since
the epoch.
"""

import math
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from minik8s.apimachinery import meta, quantity
from minik8s.apimachinery.meta import Object


class MetricsUnavailable(Exception):
    """No replica count can be computed; the message says which data is missing."""


class Settings(NamedTuple):
    """Parameters of the replica calculation.

    - ``tolerance``: the relative deviation from the target that causes no scaling.
    - ``less``, ``more``: override ``tolerance`` for scaling down and for scaling up.
    - ``initialization``: seconds after a pod's start during which its CPU usage counts only while it is ready,
      because starting pods use extra CPU.
    - ``readiness_delay``: an unready pod counts as never having been ready if its readiness last changed within
      this many seconds of its start.
    """

    tolerance: float = 0.1
    initialization: float = 300.0
    readiness_delay: float = 30.0
    less: float | None = None
    more: float | None = None

    def of(self, spec: Object) -> "Settings":
        """Return these settings with the tolerances from an autoscaler's ``spec.behavior``."""
        less, more = ((spec.get("behavior") or {}).get(d, {}).get("tolerance") for d in ("scaleDown", "scaleUp"))
        return self._replace(less=less and quantity.milli(less) / 1000, more=more and quantity.milli(more) / 1000)


class PodMetric(NamedTuple):
    """One pod's metric value, with its timestamp and its window in seconds."""

    value: int
    at: float
    window: float = 60.0


class Groups(NamedTuple):
    """A scale target's pods, grouped by whether their metrics can be used.

    - ``ready``: the number of pods with a usable metric.
    - ``unready``: names of pods that are pending or still starting.
    - ``missing``: names of pods without a metric.
    - ``ignored``: names of terminating or failed pods.
    """

    ready: int
    unready: set[str]
    missing: set[str]
    ignored: set[str]


def group(
    pods: Iterable[Object], measured: Mapping[str, PodMetric], resource: str, settings: Settings, now: float
) -> Groups:
    ready = 0
    unready = set[str]()
    missing = set[str]()
    ignored = set[str]()
    for pod in pods:
        name = meta.name(pod)
        phase = (pod.get("status") or {}).get("phase")
        if meta.is_deleting(pod) or phase == "Failed":
            ignored.add(name)
        elif phase == "Pending":
            unready.add(name)
        elif name not in measured:
            missing.add(name)
        elif resource == "cpu" and _is_starting(pod, measured[name], settings, now):
            unready.add(name)
        else:
            ready += 1
    return Groups(ready, unready, missing, ignored)


def _is_starting(pod: Object, sample: PodMetric, settings: Settings, now: float) -> bool:
    condition = meta.get_condition(pod, "Ready")
    began = (pod.get("status") or {}).get("startTime")
    if condition is None or not began or not condition.get("lastTransitionTime"):
        return True
    is_ready = condition["status"] != "False"
    changed = meta.parse_time(condition["lastTransitionTime"])
    if meta.parse_time(began) + settings.initialization > now:
        return not is_ready or sample.at < changed + sample.window
    return not is_ready and meta.parse_time(began) + settings.readiness_delay > changed


def _calculate_replicas(
    current: int,
    pods: list[Object],
    measured: Mapping[str, PodMetric],
    resource: str,
    settings: Settings,
    now: float,
    ratio_of: Callable[[Mapping[str, int]], float],
    full: Callable[[str], int],
) -> int:
    """Compute the desired replicas from per-pod metrics.

    ``ratio_of`` returns usage over target for a set of pods; ``full`` returns a pod's usage at target. Pods without
    metrics dampen any change: they count as idle when scaling up and as busy when scaling down.
    """
    if not pods:
        raise MetricsUnavailable("no pods returned by selector while calculating replica count")
    groups = group(pods, measured, resource, settings, now)
    left_out = groups.ignored | groups.unready
    values = {name: sample.value for name, sample in measured.items() if name not in left_out}
    if not values:
        raise MetricsUnavailable("did not receive metrics for targeted pods (pods might be unready)")
    ratio = ratio_of(values)
    cautious = bool(groups.unready) and ratio > 1.0
    if not cautious and not groups.missing:
        return current if _is_within_tolerance(ratio, settings) else math.ceil(ratio * groups.ready)
    if ratio != 1.0:
        values |= {name: full(name) if ratio < 1.0 else 0 for name in groups.missing}
    if cautious:
        values |= dict.fromkeys(groups.unready, 0)
    with_all = ratio_of(values)
    if _is_within_tolerance(with_all, settings) or (ratio < 1.0) != (with_all < 1.0):
        return current
    wanted = math.ceil(with_all * len(values))
    return current if (wanted > current) != (with_all > 1.0) else wanted


def _is_within_tolerance(ratio: float, settings: Settings) -> bool:
    own = settings.more if ratio > 1.0 else settings.less
    return abs(1.0 - ratio) <= (settings.tolerance if own is None else own)


class ReplicaCalculation(NamedTuple):
    """The result of evaluating one metric: the desired ``replicas``, and the current usage for the autoscaler's status.

    ``average`` is the usage per pod in milli-units. ``percent`` is the usage as a percentage of the pods' requests,
    for utilization targets.
    """

    replicas: int
    average: int
    percent: int = 0


def by_utilization(
    current: int,
    target: int,
    pods: list[Object],
    measured: Mapping[str, PodMetric],
    resource: str,
    container: str,
    settings: Settings,
    now: float,
) -> ReplicaCalculation:
    """Compute replicas for a utilization ``target``, in percent of each pod's request (or of one container's)."""

    def used(values: Mapping[str, int]) -> tuple[int, int]:
        known = [name for name in values if name in requests]
        asked = sum(requests[name] for name in known)
        if not asked:
            raise MetricsUnavailable("no metrics returned matched known pods")
        total = sum(values[name] for name in known)
        return total * 100 // asked, total // len(known)

    def busy(name: str) -> int:
        return requests[name] * max(100, target) // 100

    requests = {meta.name(pod): requested(pod, resource, container) for pod in pods}
    replicas = _calculate_replicas(
        current, pods, measured, resource, settings, now, lambda values: used(values)[0] / target, busy
    )
    percent, average = used(_counted(pods, measured, resource, settings, now))
    return ReplicaCalculation(replicas, average, percent)


def by_average(
    current: int,
    target: int,
    pods: list[Object],
    measured: Mapping[str, PodMetric],
    resource: str,
    settings: Settings,
    now: float,
) -> ReplicaCalculation:
    """Compute replicas for a per-pod average ``target``. ``resource`` is empty for custom metrics."""

    def average(values: Mapping[str, int]) -> int:
        return sum(values.values()) // len(values)

    replicas = _calculate_replicas(
        current, pods, measured, resource, settings, now, lambda values: average(values) / target, lambda _: target
    )
    return ReplicaCalculation(replicas, average(_counted(pods, measured, resource, settings, now)))


def _counted(
    pods: list[Object], measured: Mapping[str, PodMetric], resource: str, settings: Settings, now: float
) -> dict[str, int]:
    groups = group(pods, measured, resource, settings, now)
    return {n: sample.value for n, sample in measured.items() if n not in groups.ignored | groups.unready}


def by_value(current: int, total: int, target: int, pods: list[Object], settings: Settings) -> int:
    """Compute replicas for an object or external metric with a Value target: the usage ratio times the ready pods."""
    ratio = total / target
    if not current:
        return math.ceil(ratio)
    if _is_within_tolerance(ratio, settings):
        return current
    if not pods:
        raise MetricsUnavailable(
            "unable to calculate ready pods: no pods returned by selector while calculating replica count"
        )
    ready = sum(meta.condition_is_true(pod, "Ready") and pod["status"].get("phase") == "Running" for pod in pods)
    return math.ceil(ratio * ready)


def by_share(replicas: int, total: int, target: int, settings: Settings) -> ReplicaCalculation:
    """Compute replicas for an object or external metric with an AverageValue target."""
    if replicas and _is_within_tolerance(total / (target * replicas), settings):
        return ReplicaCalculation(replicas, math.ceil(total / replicas))
    return ReplicaCalculation(math.ceil(total / target), math.ceil(total / replicas) if replicas else total)


def requested(pod: Object, resource: str, container: str = "") -> int:
    """Return the resource request, in milli-units, of all regular and sidecar containers, or of the named one."""
    spec = pod["spec"]
    total = 0
    staying = [c for c in spec.get("initContainers") or () if c.get("restartPolicy") == "Always"]
    for one in (*spec["containers"], *staying):
        if container in ("", one["name"]):
            amount = ((one.get("resources") or {}).get("requests") or {}).get(resource)
            if amount is None:
                raise MetricsUnavailable(
                    f"missing request for {resource} in container {one['name']} of Pod {meta.name(pod)}"
                )
            total += quantity.milli(amount)
    return total
