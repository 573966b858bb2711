"""The NodeResourcesBalancedAllocation plugin: prefers nodes whose use of CPU and memory the pod evens out."""

from collections.abc import Sequence
from typing import override

from minik8s.scheduler.framework.interface import MAX_SCORE, ClusterView, NodeScore, Plugin
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo

_HALF = MAX_SCORE // 2


class NodeResourcesBalancedAllocation(Plugin):
    name = "NodeResourcesBalancedAllocation"
    local = True  # cached: it must read no more of the pod than PodInfo.shape holds

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        requests = pod.requests
        if requests.best_effort:
            # Otherwise all best-effort pods would go to whichever node happens to be balanced.
            return None
        cpu = requests.cpu
        memory = requests.memory

        def improvement(node: NodeInfo) -> float:
            """Rate the change of the node's balance, from 50 for the worst over 75 for none to 100 for the best."""
            change = _balance(node, node.cpu + cpu, node.memory + memory) - _balance(node, node.cpu, node.memory)
            return _HALF + (_HALF + change) // 2

        return improvement


def _balance(node: NodeInfo, cpu: int, memory: int) -> int:
    """Rate how evenly these requests use the node, from 50 to 100."""
    allocatable = node.allocatable
    if not allocatable.cpu or not allocatable.memory:
        return MAX_SCORE
    difference = min(cpu / allocatable.cpu, 1) - min(memory / allocatable.memory, 1)
    # The standard deviation of two numbers is half their distance.
    return int((1 - abs(difference / 2)) * MAX_SCORE)
