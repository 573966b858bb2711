"""The NodeName plugin: restricts a pod that sets ``spec.nodeName`` to that node."""

from typing import Any, override

from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import ClusterView, NodeFilter, Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo

_MISMATCH = Rejection("NodeName", "node(s) didn't match the requested node name", resolvable=False)


class NodeName(Plugin):
    name = "NodeName"
    local = True  # cached: it must read no more of the pod than PodInfo.shape holds
    events = ClusterEvent.NODE_ADD

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        wanted = pod.node_name
        if not wanted:
            return None
        return lambda node: None if node.name == wanted else _MISMATCH

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: NodeInfo) -> bool:
        return new.name == pod.node_name
