"""Chooses pods to preempt so that a static or system-critical pod can be admitted.

Upstream: ``pkg/kubelet/preemption``.
"""

from collections.abc import Callable, Mapping

from minik8s.apimachinery import v1
from minik8s.kubelet.admission import insufficient
from minik8s.kubelet.container.resources import pod_requests, qos_class

REASON = "Preempting"
MESSAGE = "Preempted in order to admit critical pod"

_QOS_ORDER = ("BestEffort", "Burstable", "Guaranteed")


def victims(
    pod: v1.Pod, allocatable: Mapping[str, str], others: list[v1.Pod], may_go: Callable[[v1.Pod], bool]
) -> list[v1.Pod]:
    """Return a minimal set of the pods ``others`` to preempt so that ``pod`` fits into ``allocatable``, lowest QoS
    class first.

    Only pods for which ``may_go`` is true are chosen. The result is empty if preempting all of those would not be
    enough.
    """

    def preemption_order(other: v1.Pod) -> tuple[int, int, int]:
        """Sort by QoS class, then by priority, then with the largest requests first."""
        qos_rank = _QOS_ORDER.index(qos_class(other))
        priority = other["spec"].get("priority") or 0
        return qos_rank, priority, -sum(pod_requests(other).values())

    remaining = list(others)
    chosen = list[v1.Pod]()
    for other in sorted(filter(may_go, others), key=preemption_order):
        if insufficient(pod, allocatable, remaining) is None:
            break
        remaining.remove(other)
        chosen.append(other)
    if insufficient(pod, allocatable, remaining) is not None:
        return []
    for other in reversed(chosen.copy()):  # spare the victims that later ones made unnecessary
        if insufficient(pod, allocatable, [*remaining, other]) is None:
            remaining.append(other)
            chosen.remove(other)
    return chosen
