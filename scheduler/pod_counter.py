"""Incremental counts of the pods that match a selector, per node and per topology value.

Topology spreading and anti-affinity need them for every pod of a workload. Few nodes change between two pods, so
only those are recounted.
"""

from collections import OrderedDict
from collections.abc import Sequence
from typing import Protocol

from minik8s.apimachinery.selectors import Selector
from minik8s.scheduler.node import NodeInfo

_MAX_TALLIES = 64


class ChangingCluster(Protocol):
    """The part of the scheduler cache that incremental pod counting needs."""

    @property
    def nodes(self) -> Sequence[NodeInfo]: ...

    @property
    def epoch(self) -> int:
        """A counter that changes when ``changed_since`` can no longer report every change, which forces a recount."""

    @property
    def generation(self) -> int: ...

    def changed_since(self, generation: int) -> list[NodeInfo]:
        """Return the nodes changed after ``generation``. A deleted node is returned with ``node`` set to None."""


class _Totals:
    """Sums matching pods over the values of one node label.

    ``by_value`` holds the number of pods for each value, and ``nodes`` the number of nodes that have that value.
    """

    __slots__ = ("by_value", "nodes", "places")

    def __init__(self) -> None:
        self.by_value: dict[str, int] = {}
        self.nodes: dict[str, int] = {}
        self.places: dict[str, tuple[str, int]] = {}  # node name -> (value, pods)

    def set(self, name: str, value: str | None, count: int) -> None:
        before = self.places.pop(name, None)
        if before is not None:
            self._add(before[0], -before[1], -1)
        if value is not None:
            self.places[name] = (value, count)
            self._add(value, count, 1)

    def _add(self, value: str, pods: int, nodes: int) -> None:
        self.by_value[value] = self.by_value.get(value, 0) + pods
        self.nodes[value] = self.nodes.get(value, 0) + nodes
        if not self.nodes[value]:
            del self.nodes[value], self.by_value[value]


class PodCounter:
    """Counts the pods matching one selector, by node name in ``counts``. Call ``catch_up`` before reading."""

    __slots__ = ("_epoch", "_generation", "_namespaces", "_selector", "_terminating", "_totals", "counts")

    def __init__(self, namespaces: frozenset[str], selector: Selector, *, terminating: bool) -> None:
        self._namespaces, self._selector, self._terminating = namespaces, selector, terminating
        self._epoch = self._generation = -1
        self.counts: dict[str, int] = {}
        self._totals: dict[str, _Totals] = {}

    def catch_up(self, cluster: ChangingCluster) -> None:
        if self._epoch != cluster.epoch:
            self._epoch, self._generation = cluster.epoch, -1
            self.counts.clear()
            self._totals.clear()
        for node in cluster.changed_since(self._generation):
            self.counts[node.name] = count = self.count(node)
            for key, totals in self._totals.items():
                totals.set(node.name, node.labels.get(key), count)
        self._generation = cluster.generation

    def by_value(self, cluster: ChangingCluster, topology_key: str) -> dict[str, int]:
        """Return the matching pod count for every value of the node label. The caller must not modify the result."""
        totals = self._totals.get(topology_key)
        if totals is None:
            totals = self._totals[topology_key] = _Totals()
            for node in cluster.nodes:
                totals.set(node.name, node.labels.get(topology_key), self.counts[node.name])
        return totals.by_value

    def count(self, node: NodeInfo) -> int:
        """Count the matching pods on this node, without the cache."""
        namespaces, matches, found = self._namespaces, self._selector.matches, 0
        for pod in node.pods.values():
            if pod.namespace in namespaces and (self._terminating or not pod.deleting) and matches(pod.labels):
                found += 1
        return found


class PodCounters:
    """An LRU cache of pod counters by namespaces and selector."""

    def __init__(self) -> None:
        self._known: OrderedDict[tuple[frozenset[str], bool, str, bool], PodCounter] = OrderedDict()

    def of(self, namespaces: frozenset[str], selector: Selector, *, terminating: bool) -> PodCounter:
        """Return the counter for these namespaces and selector. ``terminating`` says whether terminating pods count."""
        # The text alone does not tell the selector of everything from that of nothing.
        key = (namespaces, selector.empty, str(selector), terminating)
        tally = self._known.get(key)
        if tally is None:
            tally = self._known[key] = PodCounter(namespaces, selector, terminating=terminating)
            if len(self._known) > _MAX_TALLIES:
                self._known.popitem(last=False)
        else:
            self._known.move_to_end(key)
        return tally
