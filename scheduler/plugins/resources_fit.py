"""The NodeResourcesFit plugin: rejects nodes without room for the pod's requests, and prefers the least allocated."""

from collections.abc import Sequence
from typing import Any

from minik8s.scheduler.event import ClusterEvent
from minik8s.scheduler.framework import MAX_SCORE, ClusterView, NodeFilter, NodeScore, Plugin, Rejection
from minik8s.scheduler.node import NodeInfo
from minik8s.scheduler.pod import PodInfo
from minik8s.scheduler.resources import Requests

_NAME = "NodeResourcesFit"
# The common refusals, made once: a full cluster refuses a pod on every node.
_COMMON: dict[tuple[tuple[str, ...], bool], Rejection] = {
    (reasons, resolvable): Rejection(_NAME, *reasons, resolvable=resolvable)
    for reasons in (("Too many pods",), ("Insufficient cpu",), ("Insufficient memory",))
    for resolvable in (True, False)
}


def insufficient_resources(requests: Requests, node: NodeInfo) -> list[tuple[str, bool]]:
    """Return one ``(reason, resolvable)`` pair for each resource of which the node has too little left for
    ``requests``.

    ``reason`` is a message such as ``Insufficient cpu``. ``resolvable`` says whether the request would fit if the
    node had no other pods.
    """
    can, found = node.allocatable, []
    if len(node.pods) + 1 > can.pods:
        found.append(("Too many pods", True))
    if requests.cpu and requests.cpu > can.cpu - node.cpu:
        found.append(("Insufficient cpu", requests.cpu <= can.cpu))
    if requests.memory and requests.memory > can.memory - node.memory:
        found.append(("Insufficient memory", requests.memory <= can.memory))
    if requests.ephemeral and requests.ephemeral > can.ephemeral - node.ephemeral:
        found.append(("Insufficient ephemeral-storage", requests.ephemeral <= can.ephemeral))
    for name, wanted in requests.extended.items():
        given = can.extended.get(name, 0)
        if wanted > given - node.extended.get(name, 0):
            found.append((f"Insufficient {name}", wanted <= given))
    return found


class NodeResourcesFit(Plugin):
    name = _NAME
    events = ClusterEvent.NODE_ADD | ClusterEvent.NODE_ALLOCATABLE | ClusterEvent.FREED | ClusterEvent.OWN_CHANGE

    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        requests = pod.requests

        def check(node: NodeInfo) -> Rejection | None:
            found = insufficient_resources(requests, node)
            if not found:
                return None
            reasons = tuple(reason for reason, _ in found)
            resolvable = all(possible for _, possible in found)
            return _COMMON.get((reasons, resolvable)) or Rejection(_NAME, *reasons, resolvable=resolvable)

        return check

    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        cpu, memory = pod.requests.nonzero_cpu, pod.requests.nonzero_memory

        def least_allocated(node: NodeInfo) -> float:
            can, total, count = node.allocatable, 0, 0
            if can.cpu:
                count += 1
                total += max(can.cpu - node.nonzero_cpu - cpu, 0) * MAX_SCORE // can.cpu
            if can.memory:
                count += 1
                total += max(can.memory - node.nonzero_memory - memory, 0) * MAX_SCORE // can.memory
            return total // count if count else 0

        return least_allocated

    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        if event & ClusterEvent.OWN_CHANGE:
            return True
        requests = pod.requests
        if event & ClusterEvent.FREED:
            # Room was made, if it was of a kind that the pod wants (a place among the node's pods is always one).
            if event & ClusterEvent.POD_DELETE:
                return True
            was, now = old.requests, new.requests
            return (
                (requests.cpu > 0 and now.cpu < was.cpu)
                or (requests.memory > 0 and now.memory < was.memory)
                or (requests.ephemeral > 0 and now.ephemeral < was.ephemeral)
                or any(now.extended.get(name, 0) < was.extended.get(name, 0) for name in requests.extended)
            )
        return not insufficient_resources(requests, new)
