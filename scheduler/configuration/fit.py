"""NodeResourcesFit with arguments: scoring strategies and ignored resources."""

import copy
import math
from collections.abc import Callable, Sequence
from typing import Any, override

from minik8s.scheduler.configuration.arguments import FitArguments, Ratio, ScoringStrategy
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import MAX_SCORE, ClusterView, NodeFilter, NodeScore
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.plugins.resources_fit import NodeResourcesFit

_MAX_SHAPE_SCORE = 10

#: Scores one resource of a node: (requested, allocatable) -> 0 to 100.
type _Scorer = Callable[[int, int], int]


class ConfiguredFit(NodeResourcesFit):
    """NodeResourcesFit with a profile's scoring strategy and ignored resources."""

    local = True

    def __init__(self, arguments: FitArguments, ignored: Sequence[str] = ()) -> None:
        """Configure the plugin. ``ignored`` lists resources to ignore in addition to those in the arguments."""
        self._strategy = arguments.scoringStrategy
        self._scorer = _scorer(self._strategy)
        self._ignored = frozenset((*arguments.ignoredResources, *ignored))
        self._ignored_groups = frozenset(arguments.ignoredResourceGroups)

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        return super().filter(self._without_ignored_resources(pod), cluster)

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        return super().hint(event, self._without_ignored_resources(pod), old, new)

    def _without_ignored_resources(self, pod: PodInfo) -> PodInfo:
        """Return the pod without its requests for ignored resources."""
        extended = pod.requests.extended
        counted = {name: amount for name, amount in extended.items() if not self._ignores(name)}
        if len(counted) == len(extended):
            return pod
        filtered = copy.copy(pod)
        filtered.requests = copy.copy(pod.requests)
        filtered.requests.extended = counted
        return filtered

    def _ignores(self, name: str) -> bool:
        return name in self._ignored or name.partition("/")[0] in self._ignored_groups

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        weighted = [
            (resource.name, resource.weight, request)
            for resource in self._strategy.resources
            if (request := _requested(pod, resource.name))
        ]
        scorer = self._scorer
        by_ratio = self._strategy.type == "RequestedToCapacityRatio"

        def score(node: NodeInfo) -> float:
            total = 0
            weights = 0
            for name, weight, request in weighted:
                requested, allocatable = _node_usage(node, name)
                if not allocatable:
                    continue
                resource_score = scorer(requested + request, allocatable)
                if resource_score or not by_ratio:
                    total += weight * resource_score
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


def _node_usage(node: NodeInfo, resource: str) -> tuple[int, int]:
    """Return the node's (requested, allocatable) amounts of a resource."""
    allocatable = node.allocatable
    if resource == "cpu":
        return node.nonzero_cpu, allocatable.cpu
    if resource == "memory":
        return node.nonzero_memory, allocatable.memory
    if resource == "ephemeral-storage":
        return node.ephemeral, allocatable.ephemeral
    return node.extended.get(resource, 0), allocatable.extended.get(resource, 0)


def _scorer(strategy: ScoringStrategy) -> _Scorer:
    if strategy.requestedToCapacityRatio is not None:
        return _by_shape(strategy.requestedToCapacityRatio)
    if strategy.type == "MostAllocated":
        return lambda requested, allocatable: min(requested, allocatable) * MAX_SCORE // allocatable
    return lambda requested, allocatable: max(allocatable - requested, 0) * MAX_SCORE // allocatable


def _by_shape(ratio: Ratio) -> _Scorer:
    """Return a scorer that interpolates linearly between the shape's points, and is flat outside them."""
    points = [(point.utilization, point.score * MAX_SCORE // _MAX_SHAPE_SCORE) for point in ratio.shape]

    def score(requested: int, allocatable: int) -> int:
        utilization = min(requested * 100 // allocatable, 100)
        left, left_score = points[0]
        for right, right_score in points:
            if utilization <= right:
                if right == left:
                    return right_score
                return left_score + int((right_score - left_score) * (utilization - left) / (right - left))
            left = right
            left_score = right_score
        return left_score

    return score
