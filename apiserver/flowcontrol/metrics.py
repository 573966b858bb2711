"""Flow control's metrics, and its debug pages below ``/debug/api_priority_and_fairness``."""

from collections.abc import Iterable, Iterator

from minik8s.apiserver.flowcontrol.queues import PriorityLevel
from minik8s.apiserver.metrics import Family, Labels, counter, exposition, gauge

_PREFIX = "apiserver_flowcontrol_"
_SCHEMA_LABELS = ("priority_level", "flow_schema")
_LEVEL_LABELS = ("priority_level",)
PAGES = ("dump_priority_levels", "dump_queues")


class FlowControlCollector:
    """Reports the state of the priority levels. ``levels`` is the flow controller's live dict, by name."""

    def __init__(self, levels: dict[str, PriorityLevel]) -> None:
        self._levels = levels

    def collect(self) -> Iterator[Family]:
        """Yield the ``apiserver_flowcontrol_*`` metrics."""
        levels = self._levels.values()
        dispatched: dict[Labels, int] = {}
        rejected: dict[Labels, int] = {}
        for level in levels:
            for (schema, outcome), count in level.counts.items():
                if outcome == "dispatched":
                    dispatched[level.name, schema] = count
                else:
                    rejected[level.name, schema, outcome] = count
        yield counter(f"{_PREFIX}dispatched_requests_total", "Requests dispatched.", _SCHEMA_LABELS, dispatched)
        yield counter(
            f"{_PREFIX}rejected_requests_total", "Requests rejected with 429.", (*_SCHEMA_LABELS, "reason"), rejected
        )
        for name, help, values in (
            ("current_inqueue_requests", "Requests in a queue.", [level.waiting for level in levels]),
            ("current_executing_requests", "Requests being served.", [len(level.executing) for level in levels]),
            ("current_executing_seats", "Seats in use.", [level.taken for level in levels]),
            ("nominal_limit_seats", "Seats of the priority level.", [level.limits.seats or 0 for level in levels]),
        ):
            yield gauge(
                _PREFIX + name,
                help,
                _LEVEL_LABELS,
                {(level.name,): count for level, count in zip(levels, values, strict=True)},
            )

    def render(self, out: list[str]) -> None:
        """Append the metrics as lines of Prometheus' text format."""
        out += exposition(self)

    def page(self, name: str) -> str:
        """Render the ``dump_priority_levels`` or ``dump_queues`` page, with upstream's columns."""
        rows = self._queues() if name == "dump_queues" else self._priority_levels()
        return "".join(",\t".join(map(str, row)) + "\n" for row in rows)

    def _priority_levels(self) -> Iterable[tuple[object, ...]]:
        yield (
            "PriorityLevelName", "ActiveQueues", "IsIdle", "IsQuiescing", "WaitingRequests", "ExecutingRequests",
            "DispatchedRequests", "RejectedRequests", "TimedoutRequests", "CancelledRequests",
        )  # fmt: skip
        for name, level in sorted(self._levels.items()):
            idle = "false" if level.busy or level.executing else "true"
            yield (
                name, len(level.busy), idle, "false", level.waiting, len(level.executing),
                level.counted("dispatched"), level.counted("queue-full", "concurrency-limit"),
                level.counted("time-out"), level.counted("cancelled"),
            )  # fmt: skip

    def _queues(self) -> Iterable[tuple[object, ...]]:
        yield "PriorityLevelName", "Index", "PendingRequests", "ExecutingRequests", "SeatsInUse", "NextDispatchR"
        for name, level in sorted(self._levels.items()):
            for index, queue in enumerate(level.queues):
                executing = [ticket for ticket in level.executing if ticket.queue is queue]
                seats = sum(ticket.seats for ticket in executing)
                yield name, index, len(queue.waiting), len(executing), seats, f"{queue.served:.8f}ss"
