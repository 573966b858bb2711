"""What a run measured. Times are seconds since the run began, and latencies are seconds."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple


class Sample(NamedTuple):
    """The scenario's pods and the hollow nodes at one time. ``created`` and ``deleted`` count pods since the start."""

    time: float
    ready: int
    unready: int
    terminating: int
    created: int
    deleted: int
    nodes_ready: int
    nodes_unready: int
    nodes_cordoned: int


class Latency(NamedTuple):
    """One measurement, and the time at which it ended."""

    time: float
    seconds: float


@dataclass
class StepResult:
    """One step that was begun. ``error`` says why it did not finish."""

    title: str
    began: float
    ended: float = math.inf
    error: str = ""

    def during(self, latencies: Sequence[Latency]) -> list[float]:
        """Return the seconds of the measurements that ended during this step."""
        return [latency.seconds for latency in latencies if self.began < latency.time <= self.ended]


@dataclass
class Result:
    """The measurements of a run so far.

    ``pod_starts`` go from a pod's creation until a watch first shows it Ready. ``calls`` are reads and writes of one
    object and ``lists`` are lists of a namespace's pods, timed by the client, with retries.
    """

    name: str
    steps: list[StepResult] = field(default_factory=list)
    samples: list[Sample] = field(default_factory=list)
    pod_starts: list[Latency] = field(default_factory=list)
    calls: list[Latency] = field(default_factory=list)
    lists: list[Latency] = field(default_factory=list)


def percentile(values: Sequence[float], percent: float) -> float:
    """Return the nearest-rank percentile of the values, or NaN if there are none."""
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1] if values else math.nan
