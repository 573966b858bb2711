"""What the probe's steps come to."""

import enum
from dataclasses import dataclass, field
from typing import NamedTuple, override


class Outcome(enum.Enum):
    PASSED = enum.auto()
    FAILED = enum.auto()
    #: The step was not tried, so nothing is known about it.
    SKIPPED = enum.auto()


class Result(NamedTuple):
    """One step. ``detail`` says what was seen, or why the step was skipped."""

    step: str
    outcome: Outcome
    detail: str

    @override
    def __str__(self) -> str:
        return f"{self.step}: {self.detail}"


@dataclass
class Report:
    """The results in order. They end with the first failure."""

    results: list[Result] = field(default_factory=list)
    #: Says what of the probe is still in the cluster; empty if nothing.
    leftover: str = ""

    @property
    def failure(self) -> Result | None:
        return next((result for result in self.results if result.outcome is Outcome.FAILED), None)

    @property
    def skipped(self) -> list[Result]:
        return [result for result in self.results if result.outcome is Outcome.SKIPPED]


class Failed(Exception):
    """A step did not work. The message says what was seen."""


class Pending(Failed):
    """Like :class:`Failed`, but another attempt may work."""


class Skipped(Exception):
    """A step cannot be tried. The message says why."""
