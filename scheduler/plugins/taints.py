"""The TaintToleration plugin: rejects nodes with untolerated taints; PreferNoSchedule only lowers the score."""

from collections.abc import Sequence
from typing import Any, override

from minik8s.api.tolerations import tolerates
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import (
    ClusterView,
    NodeFilter,
    NodeScore,
    Plugin,
    Rejection,
    proportional_reversed,
)
from minik8s.scheduler.framework.node import NodeInfo, Taint
from minik8s.scheduler.framework.pod import PodInfo

_NAME = "TaintToleration"
_HARD = ("NoSchedule", "NoExecute")


def tolerated(tolerations: Sequence[ReadOnlyObject], taint: Taint) -> bool:
    return any(tolerates(toleration, *taint) for toleration in tolerations)


def untolerated(taints: Sequence[Taint], tolerations: Sequence[ReadOnlyObject]) -> Taint | None:
    """Return the first NoSchedule or NoExecute taint that none of the tolerations matches, or None."""
    for taint in taints:
        _, _, effect = taint
        if effect in _HARD and not tolerated(tolerations, taint):
            return taint
    return None


class TaintToleration(Plugin):
    name = _NAME
    local = True  # cached: it must read no more of the pod than PodInfo.shape holds
    weight = 3
    events = ClusterEvent.NODE_ADD | ClusterEvent.NODE_TAINTS | ClusterEvent.OWN_CHANGE
    normalize = staticmethod(proportional_reversed)

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        tolerations = pod.spec.get("tolerations") or ()

        def check(node: NodeInfo) -> Rejection | None:
            taint = untolerated(node.taints, tolerations) if node.taints else None
            if taint is None:
                return None
            return Rejection(_NAME, "node(s) had untolerated taint(s)", resolvable=False)

        return check

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        # Only tolerations that are for this effect (or any) count here.
        tolerations = [
            t for t in pod.spec.get("tolerations") or () if t.get("effect") in (None, "", "PreferNoSchedule")
        ]

        def intolerable(node: NodeInfo) -> float:
            if not node.taints:
                return 0
            return sum(
                effect == "PreferNoSchedule" and not tolerated(tolerations, (key, value, effect))
                for key, value, effect in node.taints
            )

        return intolerable

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        if event & ClusterEvent.OWN_CHANGE:
            return True
        return untolerated(new.taints, pod.spec.get("tolerations") or ()) is None
