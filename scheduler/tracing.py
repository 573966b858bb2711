"""Describes a scheduling decision for a trace: each node's verdict and each plugin's score. Imported by the first
traced pod. It reads what the algorithm computed, and never calls a plugin.
"""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Protocol

from minik8s.componentbase.tracing.spans import now_micros
from minik8s.scheduler.framework.interface import Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo

if TYPE_CHECKING:
    from minik8s.componentbase.tracing.tracehooks import OpenSpan

#: How many of the best nodes are listed with their scores.
_BEST = 10


class _Scores(Protocol):
    """The scores that decided, as the algorithm keeps them."""

    totals: list[float]
    alike: list[Plugin]

    def parts(self, index: int) -> list[tuple[str, float]]: ...


def describe_filtering(
    span: OpenSpan, plugins: Sequence[Plugin], feasible: Sequence[NodeInfo], rejections: Mapping[str, Rejection]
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


def describe_scores(span: OpenSpan, feasible: Sequence[NodeInfo], scores: _Scores | None, chosen: NodeInfo) -> None:
    """End a Score span, with the weighted score that each plugin gave to the best nodes. One node is not scored."""
    end = now_micros()
    span.summary = f"skipped, only {chosen.name} fits"
    span.attributes = {"node": chosen.name}
    if scores is not None:
        totals = scores.totals
        names = [node.name for node in feasible]
        best = sorted(range(len(names)), key=lambda i: (-totals[i], names[i] != chosen.name, names[i]))[:_BEST]
        span.summary = ", ".join(f"{names[i]} {totals[i]:g}" for i in best[:3])
        span.attributes["scores"] = [
            f"{names[i]}: " + ", ".join(f"{plugin} {score:g}" for plugin, score in scores.parts(i)) for i in best
        ]
        if scores.alike:
            span.attributes["equal for all nodes"] = [plugin.name for plugin in scores.alike]
    span.end(end)
