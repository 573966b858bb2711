"""Chooses pods to preempt so that a static or system-critical pod can be admitted. Upstream:
``pkg/kubelet/preemption``.
"""

from collections.abc import Callable, Mapping

from minik8s.apimachinery.meta import Object
from minik8s.kubelet.admission import insufficient
from minik8s.kubelet.container.resources import pod_requests, qos_class

REASON = "Preempting"
MESSAGE = "Preempted in order to admit critical pod"

_ORDER = ("BestEffort", "Burstable", "Guaranteed")


def victims(
    pod: Object, allocatable: Mapping[str, str], others: list[Object], may_go: Callable[[Object], bool]
) -> list[Object]:
    """Return a minimal set of the pods ``others`` to preempt so that ``pod`` fits into ``allocatable``, lowest QoS
    class first.

    Only pods for which ``may_go`` is true are chosen. The result is empty if preempting all of those would not be
    enough.
    """

    def promised(other: Object) -> tuple[int, int, int]:
        return _ORDER.index(qos_class(other)), other["spec"].get("priority") or 0, -sum(pod_requests(other).values())

    staying = list(others)
    gone = list[Object]()
    for other in sorted(filter(may_go, others), key=promised):
        if insufficient(pod, allocatable, staying) is None:
            break
        staying.remove(other)
        gone.append(other)
    if insufficient(pod, allocatable, staying) is not None:
        return []
    for other in reversed(gone.copy()):  # spare the victims that later ones made unnecessary
        if insufficient(pod, allocatable, [*staying, other]) is None:
            staying.append(other)
            gone.remove(other)
    return gone
