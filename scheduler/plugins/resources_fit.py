"""The NodeResourcesFit plugin: rejects nodes without room for the pod's requests, and prefers the least allocated."""

from collections.abc import Sequence
from typing import Any, override

from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import MAX_SCORE, ClusterView, NodeFilter, NodeScore, Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.resources import Requests

_NAME = "NodeResourcesFit"
# The common refusals, made once: a full cluster refuses a pod on every node.
_COMMON_REJECTIONS: dict[tuple[tuple[str, ...], bool], Rejection] = {
    (reasons, resolvable): Rejection(_NAME, *reasons, resolvable=resolvable)
    for reasons in (("Too many pods",), ("Insufficient cpu",), ("Insufficient memory",))
    for resolvable in (True, False)
}


def insufficient_resources(requests: Requests, node: NodeInfo) -> list[tuple[str, bool]]:
    """Return ``(reason, resolvable)`` for each resource of which the node has too little left for ``requests``.

    ``reason`` is a message such as ``Insufficient cpu``. ``resolvable`` says whether the request would fit if the
    node had no other pods.
    """
    allocatable = node.allocatable
    shortages = []
    if len(node.pods) + 1 > allocatable.pods:
        shortages.append(("Too many pods", True))
    if requests.cpu and requests.cpu > allocatable.cpu - node.cpu:
        shortages.append(("Insufficient cpu", requests.cpu <= allocatable.cpu))
    if requests.memory and requests.memory > allocatable.memory - node.memory:
        shortages.append(("Insufficient memory", requests.memory <= allocatable.memory))
    if requests.ephemeral and requests.ephemeral > allocatable.ephemeral - node.ephemeral:
        shortages.append(("Insufficient ephemeral-storage", requests.ephemeral <= allocatable.ephemeral))
    for name, requested in requests.extended.items():
        capacity = allocatable.extended.get(name, 0)
        if requested > capacity - node.extended.get(name, 0):
            shortages.append((f"Insufficient {name}", requested <= capacity))
    return shortages


class NodeResourcesFit(Plugin):
    name = _NAME
    local = True  # cached: it must read no more of the pod than PodInfo.shape holds
    events = ClusterEvent.NODE_ADD | ClusterEvent.NODE_ALLOCATABLE | ClusterEvent.FREED | ClusterEvent.OWN_CHANGE

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        requests = pod.requests

        def check(node: NodeInfo) -> Rejection | None:
            shortages = insufficient_resources(requests, node)
            if not shortages:
                return None
            reasons = tuple(reason for reason, _ in shortages)
            resolvable = all(is_resolvable for _, is_resolvable in shortages)
            return _COMMON_REJECTIONS.get((reasons, resolvable)) or Rejection(_NAME, *reasons, resolvable=resolvable)

        return check

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        """Return a function that rates a node by the share of its CPU and memory that the pod would leave free."""
        cpu = pod.requests.nonzero_cpu  # a container without a request counts with a small default
        memory = pod.requests.nonzero_memory

        def least_allocated(node: NodeInfo) -> float:
            allocatable = node.allocatable
            total = 0
            count = 0
            if allocatable.cpu:
                count += 1
                total += max(allocatable.cpu - node.nonzero_cpu - cpu, 0) * MAX_SCORE // allocatable.cpu
            if allocatable.memory:
                count += 1
                total += max(allocatable.memory - node.nonzero_memory - memory, 0) * MAX_SCORE // allocatable.memory
            return total // count if count else 0

        return least_allocated

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        if event & ClusterEvent.OWN_CHANGE:  # the pending pod itself was updated
            return True
        requests = pod.requests
        if event & ClusterEvent.FREED:  # another pod was deleted or resized down
            # Room was made, if it was of a kind that the pod wants (a pod slot always is).
            if event & ClusterEvent.POD_DELETE:
                return True
            old_requests = old.requests
            new_requests = new.requests
            return (
                (requests.cpu > 0 and new_requests.cpu < old_requests.cpu)
                or (requests.memory > 0 and new_requests.memory < old_requests.memory)
                or (requests.ephemeral > 0 and new_requests.ephemeral < old_requests.ephemeral)
                or any(
                    new_requests.extended.get(name, 0) < old_requests.extended.get(name, 0)
                    for name in requests.extended
                )
            )
        return not insufficient_resources(requests, new)  # ``new`` is the node that was added or changed
