"""NodeResourcesFit with arguments: scoring strategies and ignored resources."""

import copy
import math
from collections.abc import Callable, Sequence
from typing import Any

from minik8s.scheduler.configuration.arguments import FitArguments, Ratio, ScoringStrategy
from minik8s.scheduler.event import ClusterEvent
from minik8s.scheduler.framework import MAX_SCORE, ClusterView, NodeFilter, NodeScore
from minik8s.scheduler.node import NodeInfo
from minik8s.scheduler.plugins.resources_fit import NodeResourcesFit
from minik8s.scheduler.pod import PodInfo

_HIGHEST = 10  # of the scores in a shape

#: Scores one resource of a node: (requested, allocatable) -> 0 to 100.
_Scorer = Callable[[int, int], int]


class ConfiguredFit(NodeResourcesFit):
    def __init__(self, arguments: FitArguments, ignored: Sequence[str] = ()) -> None:
        """Configure the plugin. ``ignored`` lists resources to ignore in addition to those in the arguments."""
        self._strategy = arguments.scoringStrategy
        self._scorer = _scorer(self._strategy)
        self._ignored = frozenset((*arguments.ignoredResources, *ignored))
        self._ignored_groups = frozenset(arguments.ignoredResourceGroups)

    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        return super().filter(self._without_ignored_resources(pod), cluster)

    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        return super().hint(event, self._without_ignored_resources(pod), old, new)

    def _without_ignored_resources(self, pod: PodInfo) -> PodInfo:
        """Return the pod without its requests for ignored resources."""
        asked = pod.requests.extended
        ours = {name: amount for name, amount in asked.items() if not self._ignores(name)}
        if len(ours) == len(asked):
            return pod
        seen = copy.copy(pod)
        seen.requests = copy.copy(pod.requests)
        seen.requests.extended = ours
        return seen

    def _ignores(self, name: str) -> bool:
        return name in self._ignored or name.partition("/")[0] in self._ignored_groups

    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        parts = [
            (one.name, one.weight, asked) for one in self._strategy.resources if (asked := _requested(pod, one.name))
        ]
        scorer = self._scorer
        by_ratio = self._strategy.type == "RequestedToCapacityRatio"

        def score(node: NodeInfo) -> float:
            total = 0
            weights = 0
            for name, weight, asked in parts:
                taken, given = _use(node, name)
                if not given:
                    continue
                good = scorer(taken + asked, given)
                if good or not by_ratio:
                    total += weight * good
                    weights += weight
            if not weights:
                return 0
            return math.floor(total / weights + 0.5) if by_ratio else total // weights

        return score


def _requested(pod: PodInfo, resource: str) -> int:
    """Return the pod's request for scoring purposes; 0 for an extended resource that it does not request."""
    requests = pod.requests
    if resource == "cpu":
        return requests.nonzero_cpu
    if resource == "memory":
        return requests.nonzero_memory
    return requests.ephemeral if resource == "ephemeral-storage" else requests.extended.get(resource, 0)


def _use(node: NodeInfo, resource: str) -> tuple[int, int]:
    """Return the node's (requested, allocatable) amounts of a resource."""
    can = node.allocatable
    if resource == "cpu":
        return node.nonzero_cpu, can.cpu
    if resource == "memory":
        return node.nonzero_memory, can.memory
    if resource == "ephemeral-storage":
        return node.ephemeral, can.ephemeral
    return node.extended.get(resource, 0), can.extended.get(resource, 0)


def _scorer(strategy: ScoringStrategy) -> _Scorer:
    if strategy.requestedToCapacityRatio is not None:
        return _by_shape(strategy.requestedToCapacityRatio)
    if strategy.type == "MostAllocated":
        return lambda taken, given: min(taken, given) * MAX_SCORE // given
    return lambda taken, given: max(given - taken, 0) * MAX_SCORE // given


def _by_shape(ratio: Ratio) -> _Scorer:
    line = [(point.utilization, point.score * MAX_SCORE // _HIGHEST) for point in ratio.shape]

    def score(taken: int, given: int) -> int:
        used = min(taken * 100 // given, 100)
        before = line[0]
        for point in line:
            if used <= point[0]:
                rise = point[1] - before[1]
                width = point[0] - before[0]
                return before[1] + int(rise * (used - before[0]) / width) if width else point[1]
            before = point
        return line[-1][1]

    return score
