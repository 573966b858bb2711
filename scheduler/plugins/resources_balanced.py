"""The NodeResourcesBalancedAllocation plugin: prefers nodes on which CPU and memory would be used evenly."""

from collections.abc import Sequence

from minik8s.scheduler.framework import MAX_SCORE, ClusterView, NodeScore, Plugin
from minik8s.scheduler.node import NodeInfo
from minik8s.scheduler.pod import PodInfo


class NodeResourcesBalancedAllocation(Plugin):
    name = "NodeResourcesBalancedAllocation"
    local = True  # cached: it must read no more of the pod than PodInfo.shape holds

    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        requests = pod.requests
        if requests.best_effort:
            # Otherwise all best-effort pods would go to whichever node happens to be balanced.
            return None
        cpu = requests.cpu
        memory = requests.memory

        def evenness(node: NodeInfo) -> float:
            allocatable = node.allocatable
            if not allocatable.cpu or not allocatable.memory:
                return MAX_SCORE
            difference = min((node.cpu + cpu) / allocatable.cpu, 1) - min(
                (node.memory + memory) / allocatable.memory, 1
            )
            # The standard deviation of two numbers is half their distance.
            return int((1 - abs(difference / 2)) * MAX_SCORE)

        return evenness
