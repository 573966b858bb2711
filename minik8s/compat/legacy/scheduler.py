"""Names that the scheduler no longer uses, kept for programs that were written for an earlier release."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from minik8s.scheduler import algorithm, tracing
from minik8s.scheduler.framework import ClusterView, Plugin
from minik8s.scheduler.node import NodeInfo
from minik8s.scheduler.pod import PodInfo

if TYPE_CHECKING:
    from minik8s.componentbase.tracing.tracehooks import OpenSpan


def describe_scoring(
    span: "OpenSpan",
    plugins: Sequence[Plugin],
    pod: PodInfo,
    cluster: ClusterView,
    feasible: Sequence[NodeInfo],
    chosen: NodeInfo,
) -> None:
    """End a Score span with scores that are computed here, and so may differ from those that chose the node."""
    scores = None
    if len(feasible) > 1:
        scores = algorithm.NodeScores((), [algorithm.NodeResult(None)] * len(feasible))
        for plugin in plugins:
            if (score := plugin.score(pod, cluster, () if plugin.local else feasible)) is not None:
                scores.add(plugin, [score(node) for node in feasible])
    tracing.describe_scores(span, feasible, scores, chosen)
