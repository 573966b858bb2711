"""Pure functions that group pods into shutdown phases by ascending priority, each with its grace period."""

from bisect import bisect_right
from collections.abc import Mapping, Sequence

from minik8s.apimachinery.meta import Object

CRITICAL = 2_000_000_000  # the lowest system-critical priority

#: Minimum priority -> grace period in seconds.
Periods = Mapping[int, int]


def periods(all_pods: float, critical_pods: float) -> Periods:
    """Return the shutdown grace periods by minimum pod priority. Of the total ``all_pods`` seconds, critical pods get
    the last ``critical_pods`` and other pods the rest. Empty if ``all_pods`` is 0.
    """
    return {0: int(all_pods - critical_pods), CRITICAL: int(critical_pods)} if all_pods else {}


def phases(given: Periods, pods: Sequence[Object]) -> list[tuple[int, list[Object]]]:
    """Group pods into shutdown phases by the priority thresholds in ``given``. Return ``(grace seconds, pods)`` for
    each non-empty phase, lowest priority first. Pods below the lowest threshold join the first phase.
    """
    priorities = sorted(given)
    found: list[tuple[int, list[Object]]] = [(given[priority], []) for priority in priorities]
    for pod in pods:
        found[max(bisect_right(priorities, pod["spec"].get("priority") or 0) - 1, 0)][1].append(pod)
    return [phase for phase in found if phase[1]]
