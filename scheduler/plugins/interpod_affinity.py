"""The InterPodAffinity plugin: filters and scores nodes by pod affinity and anti-affinity.

Required anti-affinity is symmetric: a pod is also kept away from existing pods whose terms match it.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, override

from minik8s.scheduler.affinity import PodAffinityTerm
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import MAX_SCORE, ClusterView, NodeFilter, NodeScore, Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.pod_counter import PodCounters

_NAME = "InterPodAffinity"
_AFFINITY = Rejection(_NAME, "node(s) didn't match pod affinity rules", resolvable=False)
_ANTI_AFFINITY = Rejection(_NAME, "node(s) didn't match pod anti-affinity rules", resolvable=True)
_EXISTING = Rejection(_NAME, "node(s) didn't satisfy existing pods anti-affinity rules", resolvable=True)

type Pair = tuple[str, str]  # (topology key, value)


class InterPodAffinity(Plugin):
    name = _NAME
    weight = 2
    events = (
        ClusterEvent.POD_ADD
        | ClusterEvent.POD_DELETE
        | ClusterEvent.POD_LABELS
        | ClusterEvent.NODE_ADD
        | ClusterEvent.NODE_LABELS
        | ClusterEvent.NAMESPACE_LABELS
        | ClusterEvent.OWN_CHANGE
    )

    def __init__(self, hard_weight: int = 1, *, alone: bool = False) -> None:
        """Configure the plugin: ``hard_weight`` is hardPodAffinityWeight, ``alone`` is
        ignorePreferredTermsOfExistingPods.
        """
        self._counters = PodCounters()
        self._hard_weight = hard_weight
        self._ignore_existing_preferences = alone

    # --- filter

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        has_affinity = pod.has_affinity
        affinity = pod.required_affinity if has_affinity else []
        anti_affinity = pod.required_anti_affinity if has_affinity else []
        repelled_from = _existing_anti_affinity_pairs(pod, cluster)
        if not affinity and not anti_affinity and not repelled_from:
            return None
        required_domains = self._affinity_domains(affinity, cluster)
        forbidden_domains = self._anti_affinity_domains(anti_affinity, cluster)
        # The first pod of a group with affinity to itself must be schedulable somewhere.
        first_of_group = (
            bool(affinity)
            and not required_domains
            and all(term.matches(pod, cluster.namespace_labels) for term in affinity)
        )

        def check(node: NodeInfo) -> Rejection | None:
            labels = node.labels
            for term in affinity:
                value = labels.get(term.topology_key)
                if value is None or ((term.topology_key, value) not in required_domains and not first_of_group):
                    return _AFFINITY
            for term in anti_affinity:
                if (term.topology_key, labels.get(term.topology_key)) in forbidden_domains:
                    return _ANTI_AFFINITY
            if repelled_from and any((key, value) in repelled_from for key, value in labels.items()):
                return _EXISTING
            return None

        return check

    def _affinity_domains(self, terms: Sequence[PodAffinityTerm], cluster: ClusterView) -> set[Pair]:
        """Return the topology domains, as (topology key, label value), that hold a pod matching all of the terms."""
        if len(terms) == 1:
            return self._matching_domains(terms[0], cluster)
        domains: set[Pair] = set()
        if not terms:
            return domains
        for node in cluster.nodes:
            if any(all(t.matches(pod, cluster.namespace_labels) for t in terms) for pod in node.pods.values()):
                domains.update(_pairs(terms, node.labels))
        return domains

    def _anti_affinity_domains(self, terms: Sequence[PodAffinityTerm], cluster: ClusterView) -> set[Pair]:
        """Return the topology domains, as (topology key, label value), that hold a pod matching any of the terms."""
        domains: set[Pair] = set()
        return domains.union(*(self._matching_domains(term, cluster) for term in terms))

    def _matching_domains(self, term: PodAffinityTerm, cluster: ClusterView) -> set[Pair]:
        return set(_domains(term, self._count_matching(term, cluster), cluster).values())

    def _count_matching(self, term: PodAffinityTerm, cluster: ClusterView) -> Mapping[str, int]:
        """Return the number of pods that a term matches, for each node that has any."""
        live_cache = cluster.live_cache
        if live_cache is not None and term.selector is not None and term.namespace_selector is None:
            counter = self._counters.counter_for(term.namespaces, term.selector, terminating=True)
            counter.catch_up(live_cache)
            return counter.counts
        labels = cluster.namespace_labels
        return Counter(node.name for node in cluster.nodes for pod in node.pods.values() if term.matches(pod, labels))

    # --- score

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        preferred = pod.has_affinity and (pod.preferred_affinity or pod.preferred_anti_affinity)
        if not preferred and (self._ignore_existing_preferences or not cluster.affinity_nodes):
            return None
        topology: Counter[Pair] = Counter()
        own_terms = (
            [*pod.preferred_affinity, *((-weight, term) for weight, term in pod.preferred_anti_affinity)]
            if preferred
            else []
        )
        for weight, term in own_terms:
            _add_scores(topology, term, self._count_matching(term, cluster), weight, cluster)
        assert cluster.live_cache is not None, "dry runs only filter"
        for (term, term_weight), pods_by_node in cluster.live_cache.placed.attracting.items():
            if term.matches(pod, cluster.namespace_labels):
                counts = {name: len(pods) for name, pods in pods_by_node.items()}
                _add_scores(topology, term, counts, self._hard_weight if term_weight is None else term_weight, cluster)
        if not topology:
            return None
        return lambda node: sum(topology.get(pair, 0) for pair in node.labels.items())

    @staticmethod
    @override
    def normalize(scores: Sequence[float]) -> list[int]:
        lowest = min(scores, default=0)
        highest = max(scores, default=0)
        if highest == lowest:
            return [0] * len(scores)
        return [int(MAX_SCORE * ((score - lowest) / (highest - lowest))) for score in scores]

    # --- events

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        if not event & (ClusterEvent.POD_ADD | ClusterEvent.POD_DELETE | ClusterEvent.POD_LABELS):
            return True
        # A pod with anti-affinity has changed or gone, and it may have been the reason for the rejection.
        if old is not None and old.required_anti_affinity:
            return True
        if not pod.has_affinity:
            return False
        # Namespace selectors are not looked up here: a needless retry costs less than a missed one.
        terms = [*pod.required_affinity, *pod.required_anti_affinity]
        selectors = [term.selector for term in terms if term.selector is not None]
        versions = [other for other in (old, new) if other is not None]
        return any(selector.matches(other.labels) for selector in selectors for other in versions)


def _existing_anti_affinity_pairs(pod: PodInfo, cluster: ClusterView) -> set[Pair]:
    """Return the topology domains, as (topology key, label value), that hold a pod whose required anti-affinity matches
    this pod.
    """
    domains: set[Pair] = set()
    if not cluster.anti_affinity_nodes:
        return domains
    if cluster.live_cache is not None:
        for term, pods_by_node in cluster.live_cache.placed.repelling.items():
            if term.matches(pod, cluster.namespace_labels):
                domains.update(_domains(term, pods_by_node, cluster).values())
        return domains
    verdicts: dict[PodAffinityTerm, bool] = {}
    for node in cluster.nodes:
        for other in node.anti_affinity_pods.values():
            for term in other.required_anti_affinity:
                matches = verdicts.get(term)
                if matches is None:
                    matches = term.matches(pod, cluster.namespace_labels)
                    verdicts[term] = matches
                if matches and (value := node.labels.get(term.topology_key)) is not None:
                    domains.add((term.topology_key, value))
    return domains


def _pairs(terms: Iterable[PodAffinityTerm], labels: dict[str, str]) -> Iterable[Pair]:
    return [(term.topology_key, labels[term.topology_key]) for term in terms if term.topology_key in labels]


def _domains(term: PodAffinityTerm, names: Iterable[str], cluster: ClusterView) -> dict[str, Pair]:
    """Return the term's topology domain for each of these nodes that is in one."""
    key = term.topology_key
    return {node.name: (key, node.labels[key]) for node in map(cluster.get, names) if node and key in node.labels}


def _add_scores(
    topology: Counter[Pair], term: PodAffinityTerm, pods: Mapping[str, int], weight: int, cluster: ClusterView
) -> None:
    """Add ``weight`` to the score of a domain for each pod in it. ``pods`` has their number by node name."""
    for name, pair in _domains(term, pods, cluster).items():
        topology[pair] += weight * pods[name]
