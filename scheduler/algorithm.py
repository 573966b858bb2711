"""The scheduling algorithm: filter the nodes, score the feasible ones, pick one of the best at random.

It does no I/O and only reads the scheduler cache. Pods that agree on their requests, ports, images, tolerations and
node affinity (replicas of a workload) have the same *shape*. The results of plugins that declare themselves *local*
are cached per shape and node, so the next replica re-evaluates only the nodes that have changed. Upstream:
``schedulePod`` in ``pkg/scheduler/schedule_one.go``.

A pod that has preempted others is *nominated* to their node. The ``Nominator`` remembers this, so that the room stays
reserved while the victims terminate. A ``span`` is None unless the pod is being traced.
"""

import random
from collections import OrderedDict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from minik8s.componentbase.tracing import tracehooks
from minik8s.scheduler.backend.cache import Cache, DryRunView
from minik8s.scheduler.backend.nominator import Nominator
from minik8s.scheduler.diagnosis import FitError
from minik8s.scheduler.framework.interface import ClusterView, NodeFilter, NodeScore, Plugin, Rejection, first_rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo

#: Searches stop early only in clusters larger than this, and never with fewer feasible nodes than this.
_MIN_FEASIBLE = 100
#: Limit on cached node results over all shapes, at a few hundred bytes each.
_MAX_CACHED_RESULTS = 200_000
_MAX_SHAPES = 128


class NodeResult(NamedTuple):
    """What the local plugins say about one node."""

    rejection: Rejection | None
    #: The sum of ``final_scores``.
    total: float = 0
    #: Scores that mean something only beside the other nodes', and so are normalized anew for each pod.
    raw_scores: tuple[float, ...] = ()
    #: Weighted scores that depend on this node alone.
    final_scores: tuple[float, ...] = ()


@dataclass(frozen=True, slots=True)
class ScheduleResult:
    node: NodeInfo
    evaluated: int
    feasible: int


class _Shape(dict[NodeInfo, NodeResult]):
    """Each node's filter and score results for a group of pods with identical scheduling fields, such as replicas.

    It covers only the plugins that set ``Plugin.local``. A node is evaluated when it is first looked up.
    """

    __slots__ = (
        "_distinct", "_filters", "_final_scorers", "_generation", "_raw_scorers", "final", "image_epoch", "normalizing",
    )  # fmt: skip

    def __init__(self, pod: PodInfo, plugins: Sequence[Plugin], cluster: Cache) -> None:
        self.image_epoch = cluster.image_epoch
        self.final: list[Plugin] = []
        self.normalizing: list[Plugin] = []
        self._generation = cluster.generation
        self._distinct: dict[NodeResult, NodeResult] = {}
        self._filters: list[NodeFilter] = []
        self._final_scorers: list[tuple[int, NodeScore]] = []
        self._raw_scorers: list[NodeScore] = []
        for plugin in plugins:
            if (node_filter := plugin.filter(pod, cluster)) is not None:
                self._filters.append(node_filter)
            if (score := plugin.score(pod, cluster, ())) is not None:
                if plugin.normalize is None:
                    self.final.append(plugin)
                    self._final_scorers.append((plugin.weight, score))
                else:
                    self.normalizing.append(plugin)
                    self._raw_scorers.append(score)

    def __missing__(self, node: NodeInfo) -> NodeResult:
        rejection = self.reject(node)
        result = NodeResult(rejection) if rejection is not None else self._score(node)
        self[node] = result
        return result

    def _score(self, node: NodeInfo) -> NodeResult:
        final = tuple([weight * score(node) for weight, score in self._final_scorers])
        result = NodeResult(None, sum(final), tuple([score(node) for score in self._raw_scorers]), final)
        # Most nodes of a large cluster score alike. One shared tuple stays in the CPU's cache; thousands do not.
        return self._distinct.setdefault(result, result)

    def reject(self, node: NodeInfo) -> Rejection | None:
        return first_rejection(self._filters, node)

    def forget_changed(self, cluster: Cache) -> None:
        """Drop the results of the nodes that have changed since the last call."""
        for node in cluster.changed_since(self._generation):
            self.pop(node, None)
        self._generation = cluster.generation
        if len(self._distinct) > len(cluster.nodes):
            self._distinct.clear()


class NodeScores:
    """The feasible nodes' totals for one pod, in their order, and what each plugin added. A trace only reads this."""

    __slots__ = ("_added", "_final", "_results", "alike", "totals")

    def __init__(self, final: Sequence[Plugin], results: Sequence[NodeResult]) -> None:
        self.totals = [result.total for result in results]
        self.alike: list[Plugin] = []
        self._final = final
        self._results = results
        self._added: list[tuple[Plugin, Sequence[float]]] = []

    def add(self, plugin: Plugin, raw: Sequence[float]) -> None:
        """Normalize and weight a plugin's raw scores, and add them. Equal ones change no rank, and are left out."""
        if raw.count(raw[0]) == len(raw):
            self.alike.append(plugin)
            return
        scores = raw if plugin.normalize is None else plugin.normalize(raw)
        weight = plugin.weight
        self.totals = [total + weight * score for total, score in zip(self.totals, scores, strict=True)]
        self._added.append((plugin, scores))

    def parts(self, index: int) -> list[tuple[str, float]]:
        """Return the plugin names and weighted scores that make up one node's total."""
        final_scores = self._results[index].final_scores
        cached = [(plugin.name, score) for plugin, score in zip(self._final, final_scores, strict=True)]
        return cached + [(plugin.name, plugin.weight * scores[index]) for plugin, scores in self._added]


def num_feasible_nodes_to_find(total: int, percentage: int = 0) -> int:
    """Return how many feasible nodes end the search: all in a small cluster, a shrinking percentage in larger ones.

    The best of 420 nodes out of 1,000, or of 500 out of 5,000, is nearly as good as the best of all.
    """
    if total < _MIN_FEASIBLE:
        return total
    if not percentage:
        percentage = max(50 - total // 125, 5)
    return max(total * percentage // 100, _MIN_FEASIBLE)


class Algorithm:
    """Filters and scores nodes with one profile's plugins. ``percentage`` is percentageOfNodesToScore; 0: adaptive."""

    def __init__(
        self,
        cluster: Cache,
        plugins: Sequence[Plugin],
        nominator: Nominator,
        *,
        rng: random.Random,
        percentage: int = 0,
    ) -> None:
        self.cluster = cluster
        self.plugins = plugins
        self.nominator = nominator
        self._local = [plugin for plugin in plugins if plugin.local]
        self._global = [plugin for plugin in plugins if not plugin.local]
        self._rng = rng
        self._percentage = percentage
        self._shapes: OrderedDict[bytes, _Shape] = OrderedDict()
        self._next_start_index = 0

    def decide(self, pod: PodInfo) -> ScheduleResult:
        """Select the best node for the pod. Raises :class:`FitError` if none fits."""
        nodes = self.cluster.nodes
        if not nodes:
            raise FitError(0, {})
        candidates, narrowed_by = self._narrow(pod, nodes)
        shape = self._shape(pod, cache=len(candidates) == len(nodes))
        filters = [f for plugin in self._global if (f := plugin.filter(pod, self.cluster)) is not None]

        # Its victims were evicted for this room, so the pod takes it even if another node would score higher.
        nominated = self._on_nominated_node(pod, shape, filters)
        if nominated is not None:
            return ScheduleResult(nominated, 1, 1)
        with tracehooks.span("Filter", "", __name__) as span:
            feasible, rejections = self._search(
                pod, candidates, shape, filters, all_nodes=len(candidates) == len(nodes)
            )
            if span is not None:
                from minik8s.scheduler.tracing import describe_filtering  # noqa: PLC0415 - only while tracing

                describe_filtering(span, self.plugins, feasible, rejections)
        if not feasible:
            left_out_reason = f"node(s) didn't satisfy plugin(s) [{' '.join(sorted(narrowed_by))}]"
            raise FitError(
                len(nodes),
                rejections,
                left_out=(left_out_reason, len(nodes) - len(rejections)) if narrowed_by else ("", 0),
                narrowed_by=narrowed_by,
            )
        evaluated = len(feasible) + len(rejections)
        with tracehooks.span("Score", "", __name__) as span:
            scores = self._score_nodes(pod, feasible, shape) if len(feasible) > 1 else None
            best = feasible[0] if scores is None else self._select_node(feasible, scores.totals)
            if span is not None:
                from minik8s.scheduler.tracing import describe_scores  # noqa: PLC0415 - only while tracing

                describe_scores(span, feasible, scores, best)
        return ScheduleResult(best, evaluated, len(feasible))

    def feasible(self, pod: PodInfo) -> list[NodeInfo]:
        """Return the nodes that pass all filters for the pod, to be offered to extenders."""
        nodes = self.cluster.nodes
        candidates, _ = self._narrow(pod, nodes)
        all_nodes = len(candidates) == len(nodes)
        filters = [f for plugin in self._global if (f := plugin.filter(pod, self.cluster)) is not None]
        feasible, _ = self._search(pod, candidates, self._shape(pod, cache=all_nodes), filters, all_nodes=all_nodes)
        return feasible

    # --- filtering

    def _narrow(self, pod: PodInfo, nodes: Sequence[NodeInfo]) -> tuple[Sequence[NodeInfo], frozenset[str]]:
        """Return the nodes worth filtering, and the plugins that left out the rest. A DaemonSet's pod names one."""
        names: set[str] | None = None
        narrowed_by: set[str] = set()
        for plugin in self.plugins:
            narrowed = plugin.narrow(pod)
            if isinstance(narrowed, Rejection):
                raise FitError(len(nodes), {}, conflict=narrowed)
            if narrowed is not None:
                names = narrowed if names is None else names & narrowed
                narrowed_by.add(plugin.name)
        if names is None:
            return nodes, frozenset()
        return [node for name in sorted(names) if (node := self.cluster.get(name)) is not None], frozenset(narrowed_by)

    def _shape(self, pod: PodInfo, *, cache: bool) -> _Shape:
        key = pod.shape
        shape = self._shapes.get(key)
        # An image's score depends on how many nodes have it, so a pull on one node outdates the results of all.
        if shape is not None and shape.image_epoch == self.cluster.image_epoch:
            self._shapes.move_to_end(key)
            shape.forget_changed(self.cluster)
            return shape
        shape = _Shape(pod, self._local, self.cluster)
        if cache:
            self._shapes[key] = shape
            limit = min(_MAX_SHAPES, max(_MAX_CACHED_RESULTS // len(self.cluster.nodes), 4))
            while len(self._shapes) > limit:
                self._shapes.popitem(last=False)
        return shape

    def _on_nominated_node(self, pod: PodInfo, shape: _Shape, filters: Sequence[NodeFilter]) -> NodeInfo | None:
        name = self.nominator.node_of(pod.uid)
        node = self.cluster.get(name) if name else None
        if node is None or self._filter_node(pod, node, shape, filters) is not None:
            return None
        return node

    def _search(
        self,
        pod: PodInfo,
        candidates: Sequence[NodeInfo],
        shape: _Shape,
        filters: Sequence[NodeFilter],
        *,
        all_nodes: bool,
    ) -> tuple[list[NodeInfo], dict[str, Rejection]]:
        """Filter the ``candidates`` until enough are feasible. Return those, and the rejections by node name.

        ``all_nodes`` says that they are the whole cluster; the search then resumes where the last one stopped.
        Otherwise the first 420 of 1,000 nodes would fill up while the others stayed empty.

        Raises :class:`FitError` at a fatal rejection.
        """
        total = len(candidates)
        enough = num_feasible_nodes_to_find(total, self._percentage)
        start = self._next_start_index % total if all_nodes and total else 0
        feasible: list[NodeInfo] = []
        rejections: dict[str, Rejection] = {}
        nominated = self.nominator.nodes
        for index in range(start - total, start):  # a negative index counts from the end, so this wraps around
            node = candidates[index]
            rejection = shape[node].rejection
            if rejection is None and filters:
                rejection = first_rejection(filters, node)
            if rejection is None and nominated and node.name in nominated:
                rejection = self._filter_with_nominated_pods(pod, node)
            if rejection is not None:
                if rejection.fatal:
                    raise FitError(len(self.cluster.nodes), {}, conflict=rejection)
                rejections[node.name] = rejection
                continue
            feasible.append(node)
            if len(feasible) >= enough:
                break
        if all_nodes and total:
            self._next_start_index = (start + len(feasible) + len(rejections)) % total
        return feasible, rejections

    def _filter_node(
        self, pod: PodInfo, node: NodeInfo, shape: _Shape, filters: Sequence[NodeFilter]
    ) -> Rejection | None:
        return shape.reject(node) or first_rejection(filters, node) or self._filter_with_nominated_pods(pod, node)

    def _filter_with_nominated_pods(
        self, pod: PodInfo, node: NodeInfo, base: ClusterView | None = None
    ) -> Rejection | None:
        """Filter the node as if the pods nominated to it, of equal or higher priority, were running there.

        If A has evicted a pod to get 2 CPUs, a less important B must not take them first. The node must pass without
        A too, which the callers check: B's affinity to A is not met by a pod that may never arrive.
        """
        nominated = [p for p in self.nominator.on(node.name) if p.uid != pod.uid and p.priority >= pod.priority]
        if not nominated:
            return None
        node_copy = node.copy()
        for other in nominated:
            if other.uid not in node_copy.pods:
                node_copy.add(other)
        return self._filter_dry_run(pod, node_copy, base or self.cluster)

    def _filter_dry_run(self, pod: PodInfo, node: NodeInfo, base: ClusterView) -> Rejection | None:
        view = DryRunView(base, node)
        for plugin in self.plugins:
            node_filter = plugin.filter(pod, view)
            if node_filter is not None and (rejection := node_filter(node)) is not None:
                return rejection
        return None

    def reject_changed(self, pod: PodInfo, node: NodeInfo) -> Rejection | None:
        """Run all filters on ``node``, a copy with pods added or removed, as in a preemption dry run.

        Pods nominated to the node are counted too. Return the rejection, or None if the pod fits.
        """
        rejection = self._filter_dry_run(pod, node, self.cluster)
        return rejection if rejection is not None else self._filter_with_nominated_pods(pod, node)

    # --- scoring

    def _score_nodes(self, pod: PodInfo, feasible: Sequence[NodeInfo], shape: _Shape) -> NodeScores:
        results = [shape[node] for node in feasible]
        scores = NodeScores(shape.final, results)
        raw = [result.raw_scores for result in results]
        if raw.count(raw[0]) == len(raw):
            scores.alike += shape.normalizing
        else:
            for plugin, column in zip(shape.normalizing, zip(*raw, strict=True), strict=True):
                scores.add(plugin, column)
        for plugin in self._global:
            score = plugin.score(pod, self.cluster, feasible)
            if score is not None:
                scores.add(plugin, list(map(score, feasible)))
        return scores

    def _select_node(self, feasible: Sequence[NodeInfo], totals: Sequence[float]) -> NodeInfo:
        """Return the node with the highest total, or one of several such nodes at random."""
        best = max(totals)
        winners = [node for node, total in zip(feasible, totals, strict=True) if total == best]
        return winners[0] if len(winners) == 1 else self._rng.choice(winners)
