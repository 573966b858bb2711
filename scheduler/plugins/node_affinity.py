"""The NodeAffinity plugin: filters and scores nodes by ``nodeSelector`` and node affinity."""

from collections.abc import Callable, Sequence
from typing import Any, override

from minik8s.api import nodeaffinity
from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import ClusterView, NodeFilter, NodeScore, Plugin, Rejection, proportional
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo

type Matcher = Callable[[NodeInfo], bool]

_NAME = "NodeAffinity"
_MISMATCH = Rejection(_NAME, "node(s) didn't match Pod's node affinity/selector", resolvable=False)
_ENFORCED = Rejection(_NAME, "node(s) didn't match scheduler-enforced node affinity", resolvable=False)
_CONFLICT = Rejection(_NAME, "pod affinity terms conflict", resolvable=False)


def _on_node_info(predicate: nodeaffinity.NodePredicate) -> Matcher:
    return lambda node: predicate(node.labels, node.name)


def node_selector_matcher(selector: Object) -> Matcher:
    """Return a node predicate for a NodeSelector, which matches if any of its terms does."""
    return _on_node_info(nodeaffinity.compile_selector(selector))


def _required(affinity: ReadOnlyObject | None) -> Object | None:
    return (affinity or {}).get("requiredDuringSchedulingIgnoredDuringExecution")


def required_matcher(spec: v1.PodSpec) -> Matcher | None:
    """Return a node predicate for the pod's ``nodeSelector`` and required node affinity, or None if it has neither."""
    predicate = nodeaffinity.compile_required(spec)
    return None if predicate is None else _on_node_info(predicate)


def named_nodes(affinity: ReadOnlyObject | None) -> set[str] | None:
    """Return the node names to which a required affinity restricts the pod (as for daemon pods), or None if it does
    not.
    """
    required = _required(affinity)
    if required is None or not required.get("nodeSelectorTerms"):
        return None
    names: set[str] = set()
    for term in required["nodeSelectorTerms"]:
        term_names: set[str] | None = None
        for field in term.get("matchFields") or ():
            if field["key"] == "metadata.name" and field["operator"] == "In":
                values = set(field.get("values") or ())
                term_names = values if term_names is None else term_names & values
        if term_names is None:
            return None
        names |= term_names
    return names


class NodeAffinity(Plugin):
    name = _NAME
    local = True  # cached: it must read no more of the pod than PodInfo.shape holds
    weight = 2
    events = ClusterEvent.NODE_ADD | ClusterEvent.NODE_LABELS | ClusterEvent.OWN_CHANGE
    normalize = staticmethod(proportional)

    def __init__(self, added: Object | None = None) -> None:
        """Configure the plugin. ``added`` is the profile's addedAffinity, applied on top of each pod's own."""
        required = _required(added)
        self._added = node_selector_matcher(required) if required is not None else None
        self._added_preferred = _preferred(added)

    @override
    def narrow(self, pod: PodInfo) -> set[str] | Rejection | None:
        names = named_nodes((pod.spec.get("affinity") or {}).get("nodeAffinity"))
        return names if names is None or names else _CONFLICT

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        added = self._added
        pod_matcher = required_matcher(pod.spec)
        if added is None and pod_matcher is None:
            return None

        def check(node: NodeInfo) -> Rejection | None:
            if added is not None and not added(node):
                return _ENFORCED
            return None if pod_matcher is None or pod_matcher(node) else _MISMATCH

        return check

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        terms = [*self._added_preferred, *_preferred((pod.spec.get("affinity") or {}).get("nodeAffinity"))]
        if not terms:
            return None
        return lambda node: sum(weight for weight, matches in terms if matches(node))

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        if event & ClusterEvent.OWN_CHANGE:
            return True
        pod_matcher = required_matcher(pod.spec)
        return (self._added is None or self._added(new)) and (pod_matcher is None or pod_matcher(new))


def _preferred(affinity: ReadOnlyObject | None) -> list[tuple[int, Matcher]]:
    """Return the weight and the node predicate of each preferred term."""
    terms = (affinity or {}).get("preferredDuringSchedulingIgnoredDuringExecution") or ()
    return [
        (term["weight"], _on_node_info(nodeaffinity.compile_term(term.get("preference") or {})))
        for term in terms
        if term.get("weight")
    ]
