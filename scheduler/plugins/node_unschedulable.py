"""The NodeUnschedulable plugin: rejects cordoned nodes, unless the pod tolerates the unschedulable taint."""

from typing import Any, override

from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import ClusterView, NodeFilter, Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.plugins.taints import tolerated

_TAINT = ("node.kubernetes.io/unschedulable", "", "NoSchedule")
_CORDONED = Rejection("NodeUnschedulable", "node(s) were unschedulable", resolvable=False)


class NodeUnschedulable(Plugin):
    name = "NodeUnschedulable"
    local = True  # cached: it must read no more of the pod than PodInfo.shape holds
    events = ClusterEvent.NODE_ADD | ClusterEvent.NODE_TAINTS | ClusterEvent.OWN_CHANGE

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        if tolerated(pod.spec.get("tolerations") or (), _TAINT):
            return None
        return lambda node: _CORDONED if node.unschedulable else None

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        if event & ClusterEvent.OWN_CHANGE:
            return tolerated(pod.spec.get("tolerations") or (), _TAINT)
        return isinstance(new, NodeInfo) and not new.unschedulable
