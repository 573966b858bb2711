"""Indexes of the pods that are on nodes, so that placing one pod does not visit all the others."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from minik8s.apimachinery.selectors import EQUALS, IN, Selector
from minik8s.scheduler.affinity import PodAffinityTerm
from minik8s.scheduler.framework.pod import PodInfo

#: Pods by the name of their node.
type ByNode = Mapping[str, Sequence[PodInfo]]


class Topology(NamedTuple):
    """The topology domains of one label key: each included node's label value, and a zero count for each value to start
    from.
    """

    values: dict[str, str]
    zeros: dict[str, int]


class PlacedPods:
    """The bound and assumed pods, by label and by the affinity terms that they hold.

    ``repelling`` has the pods with each required anti-affinity term. ``attracting`` has those with each other term, by
    the term and its weight: negative for anti-affinity, and None for required affinity.
    """

    def __init__(self) -> None:
        self._by_label: dict[tuple[str, str, str], dict[str, list[PodInfo]]] = {}
        self.repelling: dict[PodAffinityTerm, dict[str, list[PodInfo]]] = {}
        self.attracting: dict[tuple[PodAffinityTerm, int | None], dict[str, list[PodInfo]]] = {}

    def add(self, pod: PodInfo) -> None:
        """Index a pod under its node."""
        self._update(pod, adding=True)

    def remove(self, pod: PodInfo) -> None:
        """Remove a pod, which must be the object that was added."""
        self._update(pod, adding=False)

    def candidates(self, namespaces: frozenset[str], selector: Selector) -> ByNode | None:
        """Return a superset of the pods that match, or None if the index cannot narrow them down."""
        if len(namespaces) != 1:
            return None
        (namespace,) = namespaces
        exact = (
            requirement
            for requirement in selector.requirements
            if requirement.operator in (EQUALS, IN) and len(requirement.values) == 1
        )
        return min(
            (self._by_label.get((namespace, requirement.key, requirement.values[0]), {}) for requirement in exact),
            key=len,
            default=None,
        )

    def _update(self, pod: PodInfo, *, adding: bool) -> None:
        apply = _insert if adding else _delete
        for key, value in pod.labels.items():
            apply(self._by_label, (pod.namespace, key, value), pod)
        if pod.has_affinity:
            for term in pod.required_anti_affinity:
                apply(self.repelling, term, pod)
            weighted: list[tuple[PodAffinityTerm, int | None]] = [(term, None) for term in pod.required_affinity]
            weighted += [(term, weight) for weight, term in pod.preferred_affinity]
            weighted += [(term, -weight) for weight, term in pod.preferred_anti_affinity]
            for attraction in weighted:
                apply(self.attracting, attraction, pod)


def _insert[K](index: dict[K, dict[str, list[PodInfo]]], key: K, pod: PodInfo) -> None:
    index.setdefault(key, {}).setdefault(pod.node_name, []).append(pod)


def _delete[K](index: dict[K, dict[str, list[PodInfo]]], key: K, pod: PodInfo) -> None:
    by_node = index[key]
    by_node[pod.node_name].remove(pod)
    if not by_node[pod.node_name]:
        del by_node[pod.node_name]
        if not by_node:
            del index[key]
