"""The guarantees that a simulation checks, and the error that reports a broken one."""

from enum import StrEnum
from typing import override


class Guarantee(StrEnum):
    """What must hold in every run, whatever the faults."""

    DURABILITY = "no acknowledged write is lost"
    WATCH = "no watch event is lost or doubled"
    AT_MOST_ONE = "a StatefulSet never runs two pods of one ordinal"
    BUDGETS = "evictions respect disruption budgets"
    JOB_COUNT = "a Job counts each pod that succeeds exactly once"
    NO_ORPHANS = "nothing is orphaned at the end"
    NO_FINALIZERS = "nothing is stuck on a finalizer at the end"
    CONVERGENCE = "the cluster reaches its desired state at the end"
    REST = "every loop comes to rest"
    NO_EXCEPTIONS = "no component fails with an unexpected exception"
    PROGRESS = "the cluster starts, and every step of the scenario completes"


class Violation(AssertionError):
    """A guarantee was broken. ``time`` is in virtual seconds, and ``repeat`` is the command that repeats the run."""

    def __init__(self, guarantee: Guarantee, detail: str) -> None:
        super().__init__(guarantee, detail)
        self.guarantee = guarantee
        self.detail = detail
        self.seed = 0
        self.time = 0.0
        self.repeat = ""

    @override
    def __str__(self) -> str:
        lines = [f"broken guarantee: {self.guarantee}", *(f"  {line}" for line in self.detail.splitlines())]
        lines.append(f"seed {self.seed}, after {self.time:.3f} virtual seconds")
        return "\n".join([*lines, f"repeat with: {self.repeat}"] if self.repeat else lines)
