"""Scaling behavior: replica limits, rate policies and stabilization windows. Pure, except that it updates the history
passed in.

Without ``spec.behavior`` upstream's older rules apply: at most double at once, and scale down only if no recent
recommendation was higher.
"""

import math
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

from minik8s.apimachinery.meta import Object

#: A time, and a number of replicas.
type Moment = tuple[float, int]
#: The longest window and period that an autoscaler may have, in seconds.
_MAX_WINDOW = 3600.0

READY = "ReadyForNewScale", "recommended size matches current size"
_UP_STABLE = (
    "ScaleUpStabilized",
    "recent recommendations were lower than current one, applying the lowest recent recommendation",
)
_DOWN_STABLE = (
    "ScaleDownStabilized",
    "recent recommendations were higher than current one, applying the highest recent recommendation",
)
_WITHIN = "DesiredWithinRange", "the desired count is within the acceptable range"
_TOO_MANY = "TooManyReplicas", "the desired replica count is more than the maximum replica count"
_TOO_FEW = "TooFewReplicas", "the desired replica count is less than the minimum replica count"
_TOO_FAST_UP = "ScaleUpLimit", "the desired replica count is increasing faster than the maximum scale rate"
_TOO_FAST_DOWN = "ScaleDownLimit", "the desired replica count is decreasing faster than the maximum scale rate"


@dataclass(slots=True)
class History:
    """One autoscaler's past recommendations and scale events, each with its time."""

    recommendations: list[Moment] = field(default_factory=list)
    up: list[Moment] = field(default_factory=list)
    down: list[Moment] = field(default_factory=list)

    def scaled(self, before: int, after: int, now: float) -> None:
        """Record a scale event, and drop those that are too old for any policy."""
        changes = self.up if after > before else self.down
        changes[:] = [*_since(changes, now - _MAX_WINDOW), (now, abs(after - before))]


class NormalizedReplicas(NamedTuple):
    """An autoscaler's replica count after stabilization and limits, with what to report in its conditions.

    - ``able``: the reason and message of the AbleToScale condition.
    - ``limited``: the reason and message of the ScalingLimited condition.
    - ``is_limited``: the status of the ScalingLimited condition.
    """

    replicas: int
    able: tuple[str, str]
    limited: tuple[str, str]
    is_limited: bool


def normalize_desired_replicas(
    spec: Object, current: int, wanted: int, history: History, now: float, default_window: float
) -> NormalizedReplicas:
    """Apply stabilization, rate limits and replica bounds to the recommended count ``wanted``, and return the resulting
    count with the reasons for it.

    The recommendation is added to ``history``. ``default_window`` is the default scale-down stabilization window in
    seconds.
    """
    minimum = spec.get("minReplicas", 1)
    maximum = spec["maxReplicas"]
    behavior = spec.get("behavior")
    up = (behavior or {}).get("scaleUp") or {}
    down = (behavior or {}).get("scaleDown") or {}
    scaling_up = bool(behavior) and wanted >= current
    if scaling_up:
        window = up.get("stabilizationWindowSeconds", 0)
        stabilized_reason = _UP_STABLE
    else:
        window = down.get("stabilizationWindowSeconds", default_window)
        stabilized_reason = _DOWN_STABLE
    stable = _stabilized(wanted, history, now, window, lowest=scaling_up)
    if behavior:  # earlier recommendations can hold a change back, but never reverse it
        stable = max(stable, current) if scaling_up else min(stable, current)
    able = READY if stable == wanted else stabilized_reason
    if behavior:
        allowed, limited = _by_policies(current, stable, minimum, maximum, up, down, history, now)
    else:
        allowed, limited = _by_default_rules(current, stable, minimum, maximum)
    return NormalizedReplicas(allowed, able, limited, allowed != stable)


def _stabilized(wanted: int, history: History, now: float, window: float, *, lowest: bool) -> int:
    """Record the recommendation ``wanted``, and return the lowest or highest one of the last ``window`` seconds."""
    recent = [replicas for _, replicas in _since(history.recommendations, now - window)]
    history.recommendations[:] = [*_since(history.recommendations, now - _MAX_WINDOW), (now, wanted)]
    candidates = [wanted, *recent]
    return min(candidates) if lowest else max(candidates)


def _since(moments: Iterable[Moment], cutoff: float) -> list[Moment]:
    return [(time, replicas) for time, replicas in moments if time > cutoff]


def _by_default_rules(current: int, wanted: int, minimum: int, maximum: int) -> tuple[int, tuple[str, str]]:
    """Clamp ``wanted`` for an autoscaler without ``spec.behavior``. Return the count and the reason for it."""
    rate_limit = max(2 * current, 4)
    if wanted < minimum:
        return minimum, _TOO_FEW
    if wanted > min(maximum, rate_limit):
        return (rate_limit, _TOO_FAST_UP) if maximum > rate_limit else (maximum, _TOO_MANY)
    return wanted, _WITHIN


def _by_policies(
    current: int, wanted: int, minimum: int, maximum: int, up: Object, down: Object, history: History, now: float
) -> tuple[int, tuple[str, str]]:
    """Clamp ``wanted`` to the scaling policies and the replica bounds. Return the count and the reason for it."""
    if wanted > current:
        rate_limit = max(current, _policy_limit(current, up, history, now, 1))
        if wanted > min(maximum, rate_limit):
            return (rate_limit, _TOO_FAST_UP) if maximum > rate_limit else (maximum, _TOO_MANY)
    elif wanted < current:
        rate_limit = min(current, _policy_limit(current, down, history, now, -1))
        if wanted < max(minimum, rate_limit):
            return (rate_limit, _TOO_FAST_DOWN) if minimum < rate_limit else (minimum, _TOO_FEW)
    return wanted, _WITHIN


def _policy_limit(current: int, rules: Object, history: History, now: float, sign: int) -> int:
    """Return the highest (``sign`` 1) or lowest (``sign`` -1) replica count that the scaling policies in ``rules``
    allow now.

    A policy's allowance is relative to the replica count at the start of its period.
    """
    selected = rules.get("selectPolicy", "Max")
    if selected == "Disabled":
        return current
    proposals = []
    for policy in rules["policies"]:
        start = current - _net_change(history, now - policy["periodSeconds"])
        # Inexact, as upstream's: a tenth more than 50 is rounded up to 56.
        factor = 1 + sign * policy["value"] / 100
        if policy["type"] == "Pods":
            proposals.append(start + sign * policy["value"])
        elif sign > 0:
            proposals.append(math.ceil(start * factor))
        else:
            proposals.append(int(start * factor))
    # The Max policy means the highest count when scaling up, the lowest when scaling down.
    return max(proposals) if (selected == "Max") == (sign > 0) else min(proposals)


def _net_change(history: History, cutoff: float) -> int:
    """Return the replicas added since the time ``cutoff``, minus those removed."""
    added = sum(change for _, change in _since(history.up, cutoff))
    removed = sum(change for _, change in _since(history.down, cutoff))
    return added - removed
