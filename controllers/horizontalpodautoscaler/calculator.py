"""Computes replica counts from metrics, like upstream's ReplicaCalculator. Amounts are milli-units, times seconds since
the epoch.
"""

import math
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from minik8s.apimachinery import meta, quantity, v1
from minik8s.apimachinery.meta import Object


class MetricsUnavailable(Exception):
    """No replica count can be computed; the message says which data is missing."""


class Settings(NamedTuple):
    """Parameters of the replica calculation.

    - ``tolerance``: the relative deviation from the target that causes no scaling.
    - ``scale_down_tolerance``, ``scale_up_tolerance``: override ``tolerance`` in one direction.
    - ``initialization``: seconds after a pod's start during which its CPU usage counts only while it is ready,
      because starting pods use extra CPU.
    - ``readiness_delay``: an unready pod counts as never having been ready if its readiness last changed within
      this many seconds of its start.
    """

    tolerance: float = 0.1
    initialization: float = 300.0
    readiness_delay: float = 30.0
    scale_down_tolerance: float | None = None
    scale_up_tolerance: float | None = None

    def with_behavior(self, spec: Object) -> "Settings":
        """Return these settings with the tolerances from an autoscaler's ``spec.behavior``."""
        behavior = spec.get("behavior") or {}
        return self._replace(
            scale_down_tolerance=_tolerance(behavior.get("scaleDown", {})),
            scale_up_tolerance=_tolerance(behavior.get("scaleUp", {})),
        )


def _tolerance(rules: Object) -> float | None:
    tolerance = rules.get("tolerance")
    return quantity.milli(tolerance) / 1000 if tolerance else tolerance


class PodMetric(NamedTuple):
    """One pod's metric value, with its timestamp and its window in seconds."""

    value: int
    timestamp: float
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
    pods: Iterable[v1.Pod], measured: Mapping[str, PodMetric], resource: str, settings: Settings, now: float
) -> Groups:
    """Group the pods by whether their metrics can be used."""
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


def _is_starting(pod: v1.Pod, sample: PodMetric, settings: Settings, now: float) -> bool:
    """Return whether the pod's CPU sample must be ignored, because the pod is still starting."""
    condition = meta.get_condition(pod, "Ready")
    start_time = (pod.get("status") or {}).get("startTime")
    if condition is None or not start_time or not (transition := condition.get("lastTransitionTime")):
        return True
    is_ready = condition["status"] != "False"
    changed = meta.parse_time(transition)
    if meta.parse_time(start_time) + settings.initialization > now:
        return not is_ready or sample.timestamp < changed + sample.window
    return not is_ready and meta.parse_time(start_time) + settings.readiness_delay > changed


def _calculate_replicas(
    current: int,
    pods: list[v1.Pod],
    measured: Mapping[str, PodMetric],
    resource: str,
    settings: Settings,
    now: float,
    ratio_of: Callable[[Mapping[str, int]], float],
    usage_at_target: Callable[[str], int],
) -> int:
    """Compute the desired replicas from per-pod metrics.

    ``ratio_of`` returns usage over target for a set of pods; ``usage_at_target`` takes a pod's name. Pods without
    metrics dampen any change: they count as idle when scaling up and as busy when scaling down.
    """
    if not pods:
        raise MetricsUnavailable("no pods returned by selector while calculating replica count")
    groups = group(pods, measured, resource, settings, now)
    excluded = groups.ignored | groups.unready
    values = {name: sample.value for name, sample in measured.items() if name not in excluded}
    if not values:
        raise MetricsUnavailable("did not receive metrics for targeted pods (pods might be unready)")
    ratio = ratio_of(values)
    scaling_up_with_unready = bool(groups.unready) and ratio > 1.0
    if not scaling_up_with_unready and not groups.missing:
        return current if _is_within_tolerance(ratio, settings) else math.ceil(ratio * groups.ready)
    # Recompute with conservative values for the pods without usable metrics. Scale only if the direction holds.
    if ratio != 1.0:
        values |= {name: usage_at_target(name) if ratio < 1.0 else 0 for name in groups.missing}
    if scaling_up_with_unready:
        values |= dict.fromkeys(groups.unready, 0)
    new_ratio = ratio_of(values)
    if _is_within_tolerance(new_ratio, settings) or (ratio < 1.0) != (new_ratio < 1.0):
        return current
    wanted = math.ceil(new_ratio * len(values))
    return current if (wanted > current) != (new_ratio > 1.0) else wanted


def _is_within_tolerance(ratio: float, settings: Settings) -> bool:
    override = settings.scale_up_tolerance if ratio > 1.0 else settings.scale_down_tolerance
    return abs(1.0 - ratio) <= (settings.tolerance if override is None else override)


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
    pods: list[v1.Pod],
    measured: Mapping[str, PodMetric],
    resource: str,
    container: str,
    settings: Settings,
    now: float,
) -> ReplicaCalculation:
    """Compute replicas for a utilization ``target``, in percent of each pod's request (or of one container's)."""

    def utilization(values: Mapping[str, int]) -> tuple[int, int]:
        """Return the usage as a percentage of the requests, and the average usage per pod."""
        requesting = [name for name in values if name in requests]
        total_requests = sum(requests[name] for name in requesting)
        if not total_requests:
            raise MetricsUnavailable("no metrics returned matched known pods")
        total = sum(values[name] for name in requesting)
        return total * 100 // total_requests, total // len(requesting)

    def usage_at_target(name: str) -> int:
        return requests[name] * max(100, target) // 100

    requests = {meta.name(pod): requested(pod, resource, container) for pod in pods}
    replicas = _calculate_replicas(
        current,
        pods,
        measured,
        resource,
        settings,
        now,
        lambda values: utilization(values)[0] / target,
        usage_at_target,
    )
    percent, average = utilization(_counted(pods, measured, resource, settings, now))
    return ReplicaCalculation(replicas, average, percent)


def by_average(
    current: int,
    target: int,
    pods: list[v1.Pod],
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
    pods: list[v1.Pod], measured: Mapping[str, PodMetric], resource: str, settings: Settings, now: float
) -> dict[str, int]:
    """Return the metric values of the pods that are neither ignored nor unready."""
    groups = group(pods, measured, resource, settings, now)
    excluded = groups.ignored | groups.unready
    return {name: sample.value for name, sample in measured.items() if name not in excluded}


def by_value(current: int, total: int, target: int, pods: list[v1.Pod], settings: Settings) -> int:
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


def requested(pod: v1.Pod, resource: str, container: str = "") -> int:
    """Return the resource request, in milli-units, of all regular and sidecar containers, or of the named one."""
    spec = pod["spec"]
    total = 0
    sidecars = [c for c in spec.get("initContainers") or () if c.get("restartPolicy") == "Always"]
    for candidate in (*spec["containers"], *sidecars):
        if container in ("", candidate["name"]):
            amount = ((candidate.get("resources") or {}).get("requests") or {}).get(resource)
            if amount is None:
                raise MetricsUnavailable(
                    f"missing request for {resource} in container {candidate['name']} of Pod {meta.name(pod)}"
                )
            total += quantity.milli(amount)
    return total
