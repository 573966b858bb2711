"""Pure functions that group pods into shutdown phases by ascending priority, each with its grace period."""

from bisect import bisect_right
from collections.abc import Mapping, Sequence

from minik8s.apimachinery import v1

CRITICAL = 2_000_000_000  # the lowest system-critical priority

#: Minimum priority -> grace period in seconds.
type Periods = Mapping[int, int]


def periods(all_pods: float, critical_pods: float) -> Periods:
    """Return the shutdown grace periods by minimum pod priority.

    Of the total ``all_pods`` seconds, critical pods get the last ``critical_pods`` and other pods the rest. Empty if
    ``all_pods`` is 0.
    """
    return {0: int(all_pods - critical_pods), CRITICAL: int(critical_pods)} if all_pods else {}


def phases(grace_periods: Periods, pods: Sequence[v1.Pod]) -> list[tuple[int, list[v1.Pod]]]:
    """Group pods into shutdown phases, and return ``(grace seconds, pods)`` for each non-empty one.

    The lowest priority comes first. Pods below the lowest threshold join the first phase.
    """
    priorities = sorted(grace_periods)
    members: list[list[v1.Pod]] = [[] for _ in priorities]
    for pod in pods:
        priority = pod["spec"].get("priority") or 0
        index = max(bisect_right(priorities, priority) - 1, 0)
        members[index].append(pod)
    return [(grace_periods[priority], group) for priority, group in zip(priorities, members, strict=True) if group]
