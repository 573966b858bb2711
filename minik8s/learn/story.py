"""What a Build exercise's ``cases.py`` is written with: cases, each of which tells a story and may end it in failure.

::

    @case("A member votes once in a term.")
    def one_vote(story: Story) -> None:
        story.say("member 2 asks for a vote in term 5")
        story.require(granted, "member 2 got no vote")
"""

import io
import sys
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import NoReturn, override

#: A failure shows this many of its story's last lines.
_LINES = 14
_COLUMNS = 200


class Failure(BaseException):
    """The learner's code behaved wrongly. It is no ``Exception``, so that the code under test does not catch it."""


class Story(io.TextIOBase):
    """The events of one case. As a stream it takes what the learner's code prints. ``live`` prints each line."""

    def __init__(self, seed: int = 0, *, live: bool = False) -> None:
        self.seed = seed
        self._live = live
        self._lines: deque[str] = deque(maxlen=_LINES)
        self._count = 0
        self._unfinished = ""

    def say(self, line: str) -> None:
        """Add an event."""
        self._lines.append(line[:_COLUMNS])
        self._count += 1
        if self._live:
            print(f"  {line}", file=sys.__stdout__, flush=True)

    def scene(self, line: str) -> None:
        """Begin a scene that does not depend on the earlier ones, which a failure therefore leaves out."""
        if self._live and self._count:
            print(file=sys.__stdout__)
        self._lines.clear()
        self._count = 0
        self.say(line)

    def fail(self, what: str) -> NoReturn:
        """End the case. ``what`` says what went wrong, and not how to mend it."""
        raise Failure(what)

    def require(self, condition: object, otherwise: str) -> None:
        """End the case unless the condition holds."""
        if not condition:
            self.fail(otherwise)

    @override
    def write(self, text: str) -> int:
        *lines, unfinished = (self._unfinished + text).split("\n")
        self._unfinished = unfinished[:_COLUMNS]
        for line in lines:
            self.say(f"| {line}")
        return len(text)

    def ending(self) -> list[str]:
        """Return the last lines, indented."""
        omitted = self._count - len(self._lines)
        return [f"  {line}" for line in ([f"({omitted} earlier lines)"] if omitted else []) + list(self._lines)]


@dataclass(frozen=True)
class Case:
    """One goal of a check. With ``seeds``, ``play`` runs once for each seed below that number."""

    goal: str
    play: Callable[[Story], None]
    seeds: int


def case(goal: str, *, seeds: int = 0) -> Callable[[Callable[[Story], None]], Case]:
    """Declare a function as a case. Cases run in the order of their file, and are replayed by the function's name."""
    return lambda play: Case(goal, play, seeds)
