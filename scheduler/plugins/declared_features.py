"""The NodeDeclaredFeatures plugin: rejects nodes whose kubelet does not declare a feature that the pod needs.

Of upstream's features that are on by default, only the restart rule ``RestartAllContainers`` affects scheduling.
"""

from typing import Any, override

from minik8s.api import restarts
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import ClusterView, NodeFilter, Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo

_RESTART_ALL_FEATURE = "RestartAllContainersOnContainerExits"
_UNDECLARED = Rejection("NodeDeclaredFeatures", "node(s) didn't match Pod's required features", resolvable=False)


class NodeDeclaredFeatures(Plugin):
    name = "NodeDeclaredFeatures"
    # A change of the features has no flag of its own, so it can arrive with any update of the node.
    events = (
        ClusterEvent.NODE_ADD
        | ClusterEvent.NODE_ALLOCATABLE
        | ClusterEvent.NODE_LABELS
        | ClusterEvent.NODE_TAINTS
        | ClusterEvent.NODE_OTHER
    )

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        if not _restarts_all(pod):
            return None
        return lambda node: None if _can_restart_all(node) else _UNDECLARED

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        return isinstance(new, NodeInfo) and _can_restart_all(new)


def _restarts_all(pod: PodInfo) -> bool:
    return any(
        rule.get("action") == restarts.RESTART_ALL
        for containers in (pod.spec.get("containers"), pod.spec.get("initContainers"))
        for container in containers or ()
        for rule in container.get("restartPolicyRules") or ()
    )


def _can_restart_all(node: NodeInfo) -> bool:
    status = (node.node.get("status") if node.node else None) or {}
    return _RESTART_ALL_FEATURE in (status.get("declaredFeatures") or ())
