"""Summarizes why a pod is unschedulable, in the format of upstream's FailedScheduling events."""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import override

from minik8s.api import nodeverdicts
from minik8s.scheduler.framework.interface import Rejection

#: The longest message that fits in an event or a condition.
_MAX_MESSAGE_LENGTH = 1024


def reason_counts(rejections: Mapping[str, Rejection]) -> Counter[str]:
    return Counter(reason for rejection in rejections.values() for reason in rejection.reasons)


def availability(total: int, counts: Mapping[str, int]) -> str:
    """Format rejection counts like ``0/3 nodes are available: 1 Insufficient cpu, 2 node(s) were unschedulable.``"""
    summary = ", ".join(sorted(f"{count} {reason}" for reason, count in counts.items() if count))
    return f"0/{total} nodes are available: {summary}." if summary else f"0/{total} nodes are available:"


class FitError(Exception):
    """Raised when no node fits the pod (upstream's FitError).

    - ``total``: the number of nodes in the cluster.
    - ``rejections``: why each node was rejected, by node name.
    - ``left_out``: the reason and the number of the nodes excluded before filtering.
    - ``narrowed_by``: the names of the plugins that excluded them.
    - ``conflict``: a PreFilter or fatal rejection, which applies to all nodes, if any.
    """

    def __init__(
        self,
        total: int,
        rejections: Mapping[str, Rejection],
        *,
        left_out: tuple[str, int] = ("", 0),
        conflict: Rejection | None = None,
        narrowed_by: frozenset[str] = frozenset(),
    ) -> None:
        self.total = total
        self.rejections = rejections
        self._left_out = left_out
        self._conflict = conflict
        #: The plugins that rejected the pod; their queueing hints decide when it is retried.
        self.plugins = frozenset(r.plugin for r in rejections.values()) | narrowed_by
        if conflict is not None:
            self.plugins |= {conflict.plugin}
        #: The outcome of the preemption attempt.
        self.post_filter = ""
        super().__init__()

    def annotations(self, nodes: Iterable[str]) -> dict[str, str]:
        """Return the event annotation that names the nodes behind each count. ``nodes`` are the names of all nodes."""
        grouped: dict[tuple[str, ...], list[str]] = {}
        reason, _ = self._left_out
        unfiltered = (reason,) if self._conflict is None else tuple(self._conflict.reasons)
        for name in nodes:
            rejection = self.rejections.get(name)
            grouped.setdefault(unfiltered if rejection is None else tuple(rejection.reasons), []).append(name)
        return {nodeverdicts.ANNOTATION: nodeverdicts.encode(grouped)} if grouped else {}

    @override
    def __str__(self) -> str:
        if not self.total:
            return "no nodes available to schedule pods"
        if self._conflict is not None:
            text = f"0/{self.total} nodes are available: {', '.join(self._conflict.reasons)}."
        else:
            counts = reason_counts(self.rejections)
            reason, count = self._left_out
            if count:
                counts[reason] += count
            text = availability(self.total, counts)
        if self.post_filter:
            text += f" {self.post_filter}"
        return text if len(text) <= _MAX_MESSAGE_LENGTH else text[: _MAX_MESSAGE_LENGTH - 4] + " ..."
