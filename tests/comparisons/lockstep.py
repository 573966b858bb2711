"""Waits for two targets that work in the background to settle after a step."""

import asyncio
import re
import time
from collections.abc import Callable

from tests.comparisons.comparison import Comparison, Difference

_MAX_SECONDS = 300.0


async def settle(
    comparison: Comparison,
    players,
    steps: int,
    *,
    hold: float,
    quiet: float,
    passing: re.Pattern | None = None,
    now: Callable[[], float] = time.monotonic,
) -> Difference | None:
    """Return None once the states are equal and ``hold`` seconds old, or their difference once they are ``quiet``
    seconds old.

    Each player has ``state()``, and the monotonic time at which that last ``changed``. Equal states that match
    ``passing`` are expected to change by themselves, and get the longer wait too. Ages are counted up to ``now()``.
    """
    deadline = time.monotonic() + _MAX_SECONDS

    def age() -> float:
        return now() - max(player.changed for player in players)

    while True:
        assert time.monotonic() < deadline, "the state keeps changing"
        await asyncio.sleep(max(0.25, hold - max(0.0, age())))
        if age() < hold:
            continue
        real, ours = (player.state() for player in players)
        difference = comparison.difference(steps, real, ours)
        if age() >= quiet or not (difference or (passing and passing.search(real))):
            return difference
