"""What the levels are doing now: upstream's metrics, and its pages below ``/debug/api_priority_and_fairness``."""

from collections.abc import Iterable

from minik8s.apiserver.flowcontrol.queues import Level
from minik8s.apiserver.metrics import head, labels

_PREFIX = "apiserver_flowcontrol_"
_OF_SCHEMA, _OF_LEVEL = ("priority_level", "flow_schema"), ("priority_level",)
PAGES = ("dump_priority_levels", "dump_queues")


class FlowControlCollector:
    """``levels`` is the server's own dict, by name."""

    def __init__(self, levels: dict[str, Level]) -> None:
        self._levels = levels

    def render(self, out: list[str]) -> None:
        levels = [self._levels[name] for name in sorted(self._levels)]
        counts = [
            (level.name, schema, what, n) for level in levels for (schema, what), n in sorted(level.counts.items())
        ]
        name = f"{_PREFIX}dispatched_requests_total"
        head(out, name, "counter", "Requests that were served.")
        out += [
            f"{name}{labels(_OF_SCHEMA, (at, schema))} {n}" for at, schema, what, n in counts if what == "dispatched"
        ]
        name = f"{_PREFIX}rejected_requests_total"
        head(out, name, "counter", "Requests that were answered with 429.")
        refused = [count for count in counts if count[2] != "dispatched"]
        out += [f"{name}{labels((*_OF_SCHEMA, 'reason'), (at, schema, what))} {n}" for at, schema, what, n in refused]
        for what, help, values in (
            ("current_inqueue_requests", "Requests that wait.", [level.waiting for level in levels]),
            ("current_executing_requests", "Requests being served.", [len(level.executing) for level in levels]),
            ("current_executing_seats", "Seats that they have.", [level.taken for level in levels]),
            ("nominal_limit_seats", "Seats of the level.", [level.limits.seats or 0 for level in levels]),
        ):
            head(out, _PREFIX + what, "gauge", help)
            for level, value in zip(levels, values, strict=True):
                out.append(f"{_PREFIX}{what}{labels(_OF_LEVEL, (level.name,))} {value}")

    def page(self, name: str) -> str:
        """A table with upstream's columns."""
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
                served = [place for place in level.executing if place.queue is queue]
                seats = sum(place.seats for place in served)
                yield name, index, len(queue.waiting), len(served), seats, f"{queue.served:.8f}ss"
