"""The parts of the scheduler that a KubeSchedulerConfiguration can change, with their defaults."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field

from minik8s.scheduler.algorithm import Algorithm
from minik8s.scheduler.backend.queue import BACKOFF_SECONDS
from minik8s.scheduler.binding import PodWriter
from minik8s.scheduler.framework.interface import Plugin
from minik8s.scheduler.framework.pod import PodInfo


@dataclass(frozen=True, kw_only=True)
class Setup:
    """The scheduler's configurable parts.

    - ``profiles``: each profile's plugins, by scheduler name.
    - ``hinting``: the plugins that the queue asks for queueing hints.
    - ``writer``: makes the API writes, such as bindings.
    - ``percentages``: percentageOfNodesToScore, by scheduler name.
    - ``backoff``: a pod's initial and maximum back-off, in seconds.
    - ``consult``: returns a context manager that calls the extenders for a pod, or None if none applies.
    """

    profiles: Mapping[str, Sequence[Plugin]]
    hinting: list[Plugin]
    writer: PodWriter
    percentages: Mapping[str, int] = field(default_factory=dict)
    backoff: tuple[float, float] = BACKOFF_SECONDS
    consult: Callable[[PodInfo, Algorithm], AbstractAsyncContextManager[None] | None] = lambda pod, algorithm: None
