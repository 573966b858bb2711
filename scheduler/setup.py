"""The parts of the scheduler that a KubeSchedulerConfiguration can change, with their defaults."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field

from minik8s.scheduler.algorithm import Algorithm
from minik8s.scheduler.binding import PodWriter
from minik8s.scheduler.framework import Plugin
from minik8s.scheduler.pod import PodInfo
from minik8s.scheduler.queue import BACKOFF_SECONDS


@dataclass(frozen=True, kw_only=True)
class Setup:
    """The scheduler's configurable parts.

    ``profiles`` holds plugins and ``percentages`` percentageOfNodesToScore, both by scheduler name. ``hinting`` are
    the plugins whose queueing hints apply. ``consult`` returns a context that holds the extenders' results for a
    pod.
    """

    profiles: Mapping[str, Sequence[Plugin]]
    hinting: list[Plugin]
    writer: PodWriter
    percentages: Mapping[str, int] = field(default_factory=dict)
    backoff: tuple[float, float] = BACKOFF_SECONDS
    consult: Callable[[PodInfo, Algorithm], AbstractAsyncContextManager[None] | None] = lambda pod, algorithm: None
