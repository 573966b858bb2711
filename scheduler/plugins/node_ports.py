"""The NodePorts plugin: rejects nodes on which one of the pod's host ports is in use."""

from typing import Any, override

from minik8s.api.hostports import conflict
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import ClusterView, NodeFilter, Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo

_TAKEN = Rejection("NodePorts", "node(s) didn't have free ports for the requested pod ports", resolvable=True)


class NodePorts(Plugin):
    name = "NodePorts"
    local = True  # cached: it must read no more of the pod than PodInfo.shape holds
    events = ClusterEvent.NODE_ADD | ClusterEvent.POD_DELETE

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        wanted = pod.ports
        if not wanted:
            return None

        def check(node: NodeInfo) -> Rejection | None:
            taken = node.ports
            if taken and conflict(wanted, taken):
                return _TAKEN
            return None

        return check

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        if event & ClusterEvent.POD_DELETE:
            return conflict(pod.ports, old.ports)
        return True
