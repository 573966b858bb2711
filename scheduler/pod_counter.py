"""Incremental counts of the pods that match a selector, per node and per topology value.

Topology spreading and anti-affinity need them for every pod of a workload. Only the pods with one of the selector's
labels are tested, and between two pods only on the nodes that have changed.
"""

from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Protocol

from minik8s.apimachinery.selectors import Selector
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.placed import PlacedPods, Topology

_MAX_COUNTERS = 256
#: For how many topologies a counter keeps its totals up to date. Workloads mostly spread over hosts and zones.
_MAX_TOPOLOGIES = 2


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

    @property
    def placed(self) -> PlacedPods:
        """The indexes of the pods on nodes."""

    def topology(self, key: str, name: Hashable = None, includes: Callable[[NodeInfo], bool] | None = None) -> Topology:
        """Return the domains of a node label, over all nodes or those that ``includes`` accepts.

        The result is cached under ``name`` until a Node's change alters it, so ``includes`` may not read a node's pods.
        """


class PodCounter:
    """Counts the pods matching one selector, by node name in ``counts``. Call ``catch_up`` before reading."""

    __slots__ = ("_epoch", "_generation", "_namespaces", "_selector", "_terminating", "_totals", "counts")

    def __init__(self, namespaces: frozenset[str], selector: Selector, *, terminating: bool) -> None:
        self._namespaces = namespaces
        self._selector = selector
        self._terminating = terminating
        self._epoch = -1
        self._generation = -1
        self.counts: Counter[str] = Counter()  # holds no zeros
        self._totals: deque[tuple[Topology, Counter[str]]] = deque(maxlen=_MAX_TOPOLOGIES)

    def catch_up(self, cluster: ChangingCluster) -> None:
        """Bring ``counts`` up to date."""
        candidates = cluster.placed.candidates(self._namespaces, self._selector)
        counts = self.counts
        changed: Iterable[tuple[str, Iterable[PodInfo]]]
        if self._epoch != cluster.epoch:
            self._epoch = cluster.epoch
            self._generation = -1
            counts.clear()
            self._totals.clear()
        if candidates is None:
            changed = ((node.name, node.pods.values()) for node in cluster.changed_since(self._generation))
        elif self._generation < 0:
            changed = candidates.items()
        else:
            names = (node.name for node in cluster.changed_since(self._generation))
            changed = ((name, candidates.get(name, ())) for name in names if name in candidates or name in counts)
        for name, pods in changed:
            self._set_count(name, self._matching(pods))
        self._generation = cluster.generation

    def _set_count(self, node_name: str, count: int) -> None:
        increase = count - self.counts.get(node_name, 0)
        if not increase:
            return
        for topology, totals in self._totals:
            if node_name in topology.values:
                totals[topology.values[node_name]] += increase
        if count:
            self.counts[node_name] = count
        else:
            del self.counts[node_name]

    def by_value(self, cluster: ChangingCluster, topology_key: str) -> dict[str, int]:
        """Return the matching pod count for every value of the node label."""
        return self.by_domain(cluster.topology(topology_key))

    def by_domain(self, topology: Topology) -> dict[str, int]:
        """Return the matching pod count for every domain of a topology."""
        totals = next((totals for known, totals in self._totals if known is topology), None)
        if totals is None:
            totals = Counter()
            for name, count in self.counts.items():
                if name in topology.values:
                    totals[topology.values[name]] += count
            self._totals.append((topology, totals))
        return {**topology.zeros, **totals}

    def count(self, node: NodeInfo) -> int:
        """Count the matching pods on this node, without the cache."""
        return self._matching(node.pods.values())

    def _matching(self, pods: Iterable[PodInfo]) -> int:
        namespaces = self._namespaces
        matches = self._selector.matches
        count = 0
        for pod in pods:
            if pod.namespace in namespaces and (self._terminating or not pod.deleting) and matches(pod.labels):
                count += 1
        return count


class PodCounters:
    """An LRU cache of pod counters by namespaces and selector."""

    def __init__(self) -> None:
        self._counters: OrderedDict[tuple[frozenset[str], bool, str, bool], PodCounter] = OrderedDict()

    def counter_for(self, namespaces: frozenset[str], selector: Selector, *, terminating: bool) -> PodCounter:
        """Return the counter for these namespaces and selector. ``terminating`` says whether terminating pods count."""
        # The selectors that match everything and nothing have the same text, so ``empty`` is part of the key.
        key = (namespaces, selector.empty, str(selector), terminating)
        counter = self._counters.get(key)
        if counter is None:
            counter = PodCounter(namespaces, selector, terminating=terminating)
            self._counters[key] = counter
            if len(self._counters) > _MAX_COUNTERS:
                self._counters.popitem(last=False)
        else:
            self._counters.move_to_end(key)
        return counter
