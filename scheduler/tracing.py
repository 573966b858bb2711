"""Describes a scheduling decision for a trace: each node's verdict and each plugin's score. Imported by the first
traced pod.
"""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from minik8s.componentbase.tracing.spans import now_micros
from minik8s.scheduler.framework import ClusterView, Plugin, Rejection
from minik8s.scheduler.node import NodeInfo
from minik8s.scheduler.pod import PodInfo

if TYPE_CHECKING:
    from minik8s.componentbase.tracing.tracehooks import OpenSpan

#: How many of the best nodes are listed with their scores.
_BEST = 10


def describe_filtering(
    span: "OpenSpan", plugins: Sequence[Plugin], feasible: Sequence[NodeInfo], rejections: Mapping[str, Rejection]
) -> None:
    """End a Filter span, with the nodes that fit and the plugin and reasons that rejected each of the others."""
    end = now_micros()
    rejecting = ", ".join(sorted({rejection.plugin for rejection in rejections.values()}))
    span.summary = f"{len(feasible)} of {len(feasible) + len(rejections)} nodes fit"
    span.summary += f" ({rejecting})" if rejecting else ""
    span.attributes = {
        "plugins": [plugin.name for plugin in plugins if type(plugin).filter is not Plugin.filter],
        "feasible": [node.name for node in feasible],
        "rejected": [f"{name}: {why.plugin}: {', '.join(why.reasons)}" for name, why in rejections.items()],
    }
    span.end(end)


def describe_scoring(
    span: "OpenSpan",
    plugins: Sequence[Plugin],
    pod: PodInfo,
    cluster: ClusterView,
    feasible: Sequence[NodeInfo],
    chosen: NodeInfo,
) -> None:
    """End a Score span, with the weighted score that each plugin gives to the best nodes.

    The algorithm keeps only sums, so the scores are computed again here, outside the span's duration.
    """
    end = now_micros()
    span.summary = f"skipped, only {chosen.name} fits"
    span.attributes = {"node": chosen.name}
    if len(feasible) > 1:
        scores = _scores(plugins, pod, cluster, feasible)
        totals = {name: sum(parts.values()) for name, parts in scores.items()}
        best = sorted(totals, key=lambda name: (-totals[name], name != chosen.name, name))[:_BEST]
        span.summary = ", ".join(f"{name} {totals[name]:g}" for name in best[:3])
        span.attributes["scores"] = [
            f"{name}: " + ", ".join(f"{plugin} {score:g}" for plugin, score in scores[name].items()) for name in best
        ]
    span.end(end)


def _scores(
    plugins: Sequence[Plugin], pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]
) -> dict[str, dict[str, float]]:
    scores: dict[str, dict[str, float]] = {node.name: {} for node in feasible}
    for plugin in plugins:
        score = plugin.score(pod, cluster, () if plugin.local else feasible)
        if score is not None:
            raw = [score(node) for node in feasible]
            normalized = raw if plugin.normalize is None else plugin.normalize(raw)
            for node, value in zip(feasible, normalized, strict=True):
                scores[node.name][plugin.name] = plugin.weight * value
    return scores
