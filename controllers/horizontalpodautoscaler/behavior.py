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

Moment = tuple[float, int]
#: The longest window and period that an autoscaler may have, in seconds.
_LONGEST = 3600.0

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
        changes = self.up if after > before else self.down
        changes[:] = [*_since(changes, now - _LONGEST), (now, abs(after - before))]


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
    least = spec.get("minReplicas", 1)
    most = spec["maxReplicas"]
    behavior = spec.get("behavior")
    up = (behavior or {}).get("scaleUp") or {}
    down = (behavior or {}).get("scaleDown") or {}
    is_up = bool(behavior) and wanted >= current
    window = (
        up.get("stabilizationWindowSeconds", 0) if is_up else down.get("stabilizationWindowSeconds", default_window)
    )
    stable = _stabilized(wanted, history, now, window, lowest=is_up)
    able = READY if stable == wanted else _UP_STABLE if is_up else _DOWN_STABLE
    if behavior:
        allowed, limited = _by_policies(current, stable, least, most, up, down, history, now)
    else:
        allowed, limited = _by_default_rules(current, stable, least, most)
    return NormalizedReplicas(allowed, able, limited, allowed != stable)


def _stabilized(wanted: int, history: History, now: float, window: float, *, lowest: bool) -> int:
    recent = [replicas for _, replicas in _since(history.recommendations, now - window)]
    history.recommendations[:] = [*_since(history.recommendations, now - _LONGEST), (now, wanted)]
    return (min if lowest else max)(wanted, *recent) if recent else wanted


def _since(moments: Iterable[Moment], time: float) -> list[Moment]:
    return [moment for moment in moments if moment[0] > time]


def _by_default_rules(current: int, wanted: int, least: int, most: int) -> tuple[int, tuple[str, str]]:
    fastest = max(2 * current, 4)
    if wanted < least:
        return least, _TOO_FEW
    if wanted > min(most, fastest):
        return (fastest, _TOO_FAST_UP) if most > fastest else (most, _TOO_MANY)
    return wanted, _WITHIN


def _by_policies(
    current: int, wanted: int, least: int, most: int, up: Object, down: Object, history: History, now: float
) -> tuple[int, tuple[str, str]]:
    if wanted > current:
        fastest = max(current, _limit(current, up, history.up, now, 1))
        if wanted > min(most, fastest):
            return (fastest, _TOO_FAST_UP) if most > fastest else (most, _TOO_MANY)
    elif wanted < current:
        fastest = min(current, _limit(current, down, history.down, now, -1))
        if wanted < max(least, fastest):
            return (fastest, _TOO_FAST_DOWN) if least < fastest else (least, _TOO_FEW)
    return wanted, _WITHIN


def _limit(current: int, rules: Object, changes: list[Moment], now: float, sign: int) -> int:
    """Return the highest (``sign`` 1) or lowest (``sign`` -1) replica count that the scaling policies in ``rules``
    allow now.

    ``changes`` are the earlier scale events in that direction, as ``(time, replicas added or removed)``. Those
    within a policy's period count against its allowance.
    """
    selected = rules.get("selectPolicy", "Max")
    if selected == "Disabled":
        return current
    proposals = []
    for policy in rules["policies"]:
        start = current - sign * sum(change for _, change in _since(changes, now - policy["periodSeconds"]))
        if policy["type"] == "Pods":
            proposals.append(start + sign * policy["value"])
        elif sign > 0:
            proposals.append(math.ceil(start * (100 + policy["value"]) / 100))
        else:
            proposals.append(int(start * (100 - policy["value"]) / 100))
    # The Max policy means the highest count when scaling up, the lowest when scaling down.
    return max(proposals) if (selected == "Max") == (sign > 0) else min(proposals)
