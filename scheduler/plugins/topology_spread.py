"""The PodTopologySpread plugin: spreads pods evenly over zones, hosts or any other topology label.

A pod without constraints of its own is spread softly over hosts and zones with the other pods of its workload, which
is found through Services and the owner's selector.
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import repeat
from operator import add
from typing import Any, Protocol, override

import orjson

from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.apimachinery.selectors import Requirement, Selector, from_label_selector
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import MAX_SCORE, ClusterView, NodeFilter, NodeScore, Plugin, Rejection
from minik8s.scheduler.framework.node import ZONE_LABEL, NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.plugins.node_affinity import Matcher, required_matcher
from minik8s.scheduler.plugins.taints import untolerated
from minik8s.scheduler.pod_counter import PodCounter, PodCounters

_NAME = "PodTopologySpread"
_HOSTNAME = "kubernetes.io/hostname"
#: The raw score of a node that lacks a constraint's topology label.
_IGNORED = -1
_DEFAULTS = ((_HOSTNAME, 3), (ZONE_LABEL, 5))
_SKEWED = Rejection(_NAME, "node(s) didn't match pod topology spread constraints", resolvable=True)
_NO_LABEL = Rejection(
    _NAME, "node(s) didn't match pod topology spread constraints (missing required label)", resolvable=False
)


class DefaultSelectors(Protocol):
    def selector(self, pod: PodInfo) -> Selector | None:
        """Return the selector of the pod's workload, or None if it belongs to none."""


class Constraint:
    """One topologySpreadConstraint with what it needs to count nodes and pods."""

    __slots__ = (
        "honor_affinity",
        "honor_taints",
        "max_skew",
        "min_domains",
        "selector",
        "topology_key",
    )

    def __init__(self, selector: Selector, topology_key: str, max_skew: int) -> None:
        self.selector = selector
        self.topology_key = topology_key
        self.max_skew = max_skew
        self.min_domains = 1
        self.honor_affinity = True
        self.honor_taints = False

    @classmethod
    def of_pod(cls, pod: PodInfo, spec: ReadOnlyObject) -> Constraint:
        selector = from_label_selector(spec.get("labelSelector"))
        label_keys = [key for key in spec.get("matchLabelKeys") or () if key in pod.labels]
        if label_keys and spec.get("labelSelector") is not None:
            added = tuple(Requirement(key, "in", (pod.labels[key],)) for key in label_keys)
            selector = Selector((*selector.requirements, *added))
        constraint = cls(selector, spec["topologyKey"], spec["maxSkew"])
        constraint.min_domains = spec.get("minDomains") or 1
        constraint.honor_affinity = (spec.get("nodeAffinityPolicy") or "Honor") == "Honor"
        constraint.honor_taints = (spec.get("nodeTaintsPolicy") or "Ignore") == "Honor"
        return constraint


class _Inclusion:
    """Applies a constraint's nodeAffinityPolicy and nodeTaintsPolicy to decide which nodes are counted."""

    def __init__(self, pod: PodInfo) -> None:
        self._spec = pod.spec
        self._affinity: Matcher | None = required_matcher(pod.spec)
        self._tolerations = pod.spec.get("tolerations") or ()

    def name(self, constraint: Constraint) -> bytes:
        """Return a value that is equal for all pods and constraints that count the same nodes."""
        spec = self._spec
        affinity = [spec.get("nodeSelector"), (spec.get("affinity") or {}).get("nodeAffinity")]
        return orjson.dumps([constraint.honor_affinity and affinity, constraint.honor_taints and self._tolerations])

    def counts(self, constraint: Constraint, node: NodeInfo) -> bool:
        if constraint.honor_affinity and self._affinity is not None and not self._affinity(node):
            return False
        return not (constraint.honor_taints and node.taints and untolerated(node.taints, self._tolerations))


def _label_values(cluster: ClusterView, key: str) -> Mapping[str, str]:
    """Return the value of a label by node name, for the nodes that have it."""
    if cluster.live_cache is not None:
        return cluster.live_cache.topology(key).values
    return {node.name: node.labels[key] for node in cluster.nodes if key in node.labels}


class PodTopologySpread(Plugin):
    name = _NAME
    weight = 2
    events = (
        ClusterEvent.POD_ADD
        | ClusterEvent.POD_DELETE
        | ClusterEvent.POD_LABELS
        | ClusterEvent.NODE_ADD
        | ClusterEvent.NODE_DELETE
        | ClusterEvent.NODE_LABELS
        | ClusterEvent.NODE_TAINTS
        | ClusterEvent.OWN_CHANGE
    )

    def __init__(self, selectors: DefaultSelectors | None = None, defaults: Sequence[Object] | None = None) -> None:
        """Configure the plugin. ``defaults`` replace upstream's default constraints for pods that have none of their
        own.
        """
        self._selectors = selectors
        self._defaults = defaults
        self._counters = PodCounters()

    def _constraints(self, pod: PodInfo, action: str) -> list[Constraint]:
        """Return the pod's constraints, or else the configured defaults, whose ``whenUnsatisfiable`` is ``action``."""
        if self._defaults and not pod.spec.get("topologySpreadConstraints"):
            chosen = [spec for spec in self._defaults if spec["whenUnsatisfiable"] == action]
            return self._workload_constraints(pod, [(spec["topologyKey"], spec["maxSkew"]) for spec in chosen])
        return [
            Constraint.of_pod(pod, spec)
            for spec in pod.spec.get("topologySpreadConstraints") or ()
            if spec["whenUnsatisfiable"] == action
        ]

    def _workload_constraints(self, pod: PodInfo, constraints: Sequence[tuple[str, int]]) -> list[Constraint]:
        selector = self._selectors.selector(pod) if self._selectors is not None else None
        if selector is None or selector.empty:
            return []
        return [Constraint(selector, key, max_skew) for key, max_skew in constraints]

    # --- filter: hard constraints

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        constraints = self._constraints(pod, "DoNotSchedule")
        if not constraints:
            return None
        matching = self._matching_pods(pod, constraints, cluster)
        limits = []
        for constraint, domain_counts in zip(constraints, matching, strict=True):
            min_count = min(domain_counts.values(), default=0) if len(domain_counts) >= constraint.min_domains else 0
            self_match = 1 if constraint.selector.matches(pod.labels) else 0
            limits.append((constraint.topology_key, domain_counts, constraint.max_skew + min_count - self_match))

        def check(node: NodeInfo) -> Rejection | None:
            labels = node.labels
            for key, domain_counts, max_count in limits:
                value = labels.get(key)
                if value is None:
                    return _NO_LABEL
                if domain_counts.get(value, 0) > max_count:
                    return _SKEWED
            return None

        return check

    def _matching_pods(
        self, pod: PodInfo, constraints: Sequence[Constraint], cluster: ClusterView
    ) -> list[dict[str, int]]:
        """Return, for each constraint, the number of matching pods in each topology domain. Nodes are left out if they
        lack one of the topology keys, or if the constraint's affinity or taints policy excludes them.
        """
        inclusion = _Inclusion(pod)
        keys = {c.topology_key for c in constraints}
        return [self._count_by_domain(pod, constraint, keys, inclusion, cluster) for constraint in constraints]

    def _counter(self, pod: PodInfo, constraint: Constraint, cluster: ClusterView) -> PodCounter:
        # An empty selector counts no pods, as upstream, although it matches the pod itself.
        selector = from_label_selector(None) if constraint.selector.empty else constraint.selector
        counter = self._counters.counter_for(frozenset((pod.namespace,)), selector, terminating=False)
        if cluster.live_cache is not None:
            counter.catch_up(cluster.live_cache)
        return counter

    def _count_by_domain(
        self, pod: PodInfo, constraint: Constraint, keys: set[str], inclusion: _Inclusion, cluster: ClusterView
    ) -> dict[str, int]:
        """Count matching pods by topology value, over the included nodes that have all labels in ``keys``."""
        key = constraint.topology_key
        counter = self._counter(pod, constraint, cluster)
        live_cache = cluster.live_cache

        def includes(node: NodeInfo) -> bool:
            return keys <= node.labels.keys() and inclusion.counts(constraint, node)

        if live_cache is not None:
            return counter.by_domain(live_cache.topology(key, (frozenset(keys), inclusion.name(constraint)), includes))
        domain_counts: dict[str, int] = {}
        for node in cluster.nodes:
            value = node.labels.get(key)
            if value is not None and includes(node):
                domain_counts[value] = domain_counts.get(value, 0) + counter.count(node)
        return domain_counts

    # --- score: soft constraints

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        has_explicit_constraints = self._defaults is not None or bool(pod.spec.get("topologySpreadConstraints"))
        constraints = (
            self._constraints(pod, "ScheduleAnyway")
            if has_explicit_constraints
            else self._workload_constraints(pod, _DEFAULTS)
        )
        if not constraints:
            return None
        # Explicit constraints ignore nodes that lack a topology label. The system defaults do not, because they must
        # also work in clusters without zones.
        keys = {c.topology_key for c in constraints} if has_explicit_constraints else set()
        nodes = [node for node in feasible if keys <= node.labels.keys()] if keys else feasible
        names = [node.name for node in nodes]
        inclusion = _Inclusion(pod)
        totals: Iterable[float] = repeat(0.5)  # so that the floor rounds to the nearest
        for constraint in constraints:
            totals = map(add, totals, self._raw_scores(pod, constraint, keys, inclusion, cluster, names), strict=False)
        scores = defaultdict(lambda: _IGNORED, zip(nodes, map(math.floor, totals), strict=True))
        return scores.__getitem__

    def _raw_scores(
        self,
        pod: PodInfo,
        constraint: Constraint,
        keys: set[str],
        inclusion: _Inclusion,
        cluster: ClusterView,
        names: Sequence[str],
    ) -> Iterable[float]:
        """Score each named node against one constraint, by the matching pods in its domain, or 0 if it has no domain.

        A pod weighs more the more domains there are: with few, one more pod says little about balance.
        """
        key = constraint.topology_key
        offset = constraint.max_skew - 1
        domain_of = _label_values(cluster, key)
        if key == _HOSTNAME:
            on_node = self._counter(pod, constraint, cluster).counts
            weight = math.log(len(names) + 2)
            by_name = {name: on_node[name] * weight + offset for name in on_node.keys() & names}
            some_lack_label = len(domain_of) < len(cluster.nodes)
            if some_lack_label:
                by_name |= {name: 0 for name in names if name not in domain_of}
            return map(by_name.get, names, repeat(offset))  # a node without a matching pod scores the offset

        domains = list(map(domain_of.get, names))
        distinct = set(domains)
        values = {domain or "" for domain in distinct}
        counts = self._count_by_domain(pod, constraint, keys, inclusion, cluster) if values != {""} else {}
        weight = math.log(len(values) + 2)
        scores = {domain: 0 if domain is None else counts.get(domain, 0) * weight + offset for domain in distinct}
        return map(scores.__getitem__, domains)

    @staticmethod
    @override
    def normalize(scores: Sequence[float]) -> list[int]:
        """Give the highest score to the node with the fewest matching pods. Ignored nodes score 0."""
        counted = {score for score in set(scores) if score >= 0}
        highest = max(counted, default=0)
        lowest = min(counted, default=0)
        normalized = {
            score: int(MAX_SCORE * (highest + lowest - score) // highest) if highest else MAX_SCORE for score in counted
        }
        return [normalized.get(score, 0) for score in scores]

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        if event & (ClusterEvent.POD_ADD | ClusterEvent.POD_DELETE | ClusterEvent.POD_LABELS):
            changed = [p for p in (old, new) if p is not None]
            if all(p.namespace != pod.namespace for p in changed):
                return False
            constraints = self._constraints(pod, "DoNotSchedule")
            return any(c.selector.matches(p.labels) for c in constraints for p in changed)
        return True
