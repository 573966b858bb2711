"""Computes replica counts from metrics, like upstream's ReplicaCalculator. Amounts are milli-units, times seconds since
the epoch.
"""

import math
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from minik8s.api import podresources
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

    def with_behavior(self, spec: Object) -> Settings:
        """Return these settings with the tolerances from an autoscaler's ``spec.behavior``."""
        behavior = spec.get("behavior") or {}
        return self._replace(
            scale_down_tolerance=_tolerance(behavior.get("scaleDown", {})),
            scale_up_tolerance=_tolerance(behavior.get("scaleUp", {})),
        )


def _tolerance(rules: Object) -> float | None:
    tolerance = rules.get("tolerance")
    if tolerance is None:
        return None
    amount = quantity.parse(str(tolerance))
    return amount.unscaled * 10.0**amount.scale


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
    if condition is None or not start_time:
        return True
    is_ready = condition["status"] != "False"
    transition = condition.get("lastTransitionTime")
    changed = meta.parse_time(transition) if transition else 0.0
    if meta.parse_time(start_time) + settings.initialization > now:
        return not is_ready or sample.timestamp < changed + sample.window
    return not is_ready and meta.parse_time(start_time) + settings.readiness_delay > changed


def _calculate_replicas(
    current: int,
    groups: Groups,
    measured: Mapping[str, PodMetric],
    settings: Settings,
    ratio_of: Callable[[Mapping[str, int]], float],
    usage_at_target: Callable[[str], int],
) -> int:
    """Compute the desired replicas from per-pod metrics.

    ``ratio_of`` returns usage over target for a set of pods; ``usage_at_target`` takes a pod's name. Pods without
    metrics dampen any change: they count as idle when scaling up and as busy when scaling down.
    """
    values = _counted(measured, groups)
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
    below = settings.tolerance if settings.scale_down_tolerance is None else settings.scale_down_tolerance
    above = settings.tolerance if settings.scale_up_tolerance is None else settings.scale_up_tolerance
    # Not by the distance from 1.0: in floats, that of 1.1 exceeds 0.1.
    return 1.0 - below <= ratio <= 1.0 + above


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

    groups = group(pods, measured, resource, settings, now)
    counted = _counted(measured, groups)
    requests = {meta.name(pod): requested(pod, resource, container) for pod in pods}
    percent, average = utilization(counted)
    replicas = _calculate_replicas(
        current, groups, measured, settings, lambda values: utilization(values)[0] / target, usage_at_target
    )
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

    groups = group(pods, measured, resource, settings, now)
    usage = average(_counted(measured, groups))
    replicas = _calculate_replicas(
        current, groups, measured, settings, lambda values: average(values) / target, lambda _: target
    )
    return ReplicaCalculation(replicas, usage)


def _counted(measured: Mapping[str, PodMetric], groups: Groups) -> dict[str, int]:
    """Return the metric values of the pods that are neither ignored nor unready. Raises MetricsUnavailable if there
    are none.
    """
    if not any(groups):
        raise MetricsUnavailable("no pods returned by selector while calculating replica count")
    excluded = groups.ignored | groups.unready
    values = {name: sample.value for name, sample in measured.items() if name not in excluded}
    if not values:
        raise MetricsUnavailable("did not receive metrics for targeted pods (pods might be unready)")
    return values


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
    """Return the resource request, in milli-units, of the named container or of the pod.

    The pod's is its pod-level request if it has any, else the sum over its regular and sidecar containers.
    """
    spec = pod["spec"]
    if not container and (spec.get("resources") or {}).get("requests"):
        pod_level = podresources.pod_requests(pod).get(resource)
        if pod_level is None:
            raise MetricsUnavailable(f"missing pod-level request for {resource} in Pod {meta.name(pod)}")
        return pod_level.milli_value
    sidecars = filter(podresources.is_sidecar, spec.get("initContainers") or ())
    candidates = [c for c in (*spec["containers"], *sidecars) if container in ("", c["name"])]
    if not candidates:
        raise MetricsUnavailable(f"container {container} not found in Pod {meta.name(pod)}")
    total = 0
    for candidate in candidates:
        amount = ((candidate.get("resources") or {}).get("requests") or {}).get(resource)
        if amount is None:
            raise MetricsUnavailable(
                f"missing request for {resource} in container {candidate['name']} of Pod {meta.name(pod)}"
            )
        total += quantity.milli(amount)
    return total
