"""Notices steps of the system's wall clock, as when NTP first answers or the machine wakes from sleep."""

import time
from typing import TYPE_CHECKING

from minik8s.util.world import MACHINE

if TYPE_CHECKING:
    import asyncio

#: Seconds between two looks at the clock.
PERIOD = 5.0
#: A smaller difference may be a pause between the readings of the two clocks.
_MIN_STEP = 5.0


class StepDetector:
    """Compares the wall clock with the monotonic one."""

    def __init__(self) -> None:
        self._origin = time.time() - time.monotonic()
        self._total = 0.0
        self._reported = 0.0

    def total(self) -> float:
        """Return the sum of all steps since this object was made, in seconds."""
        difference = time.time() - time.monotonic() - self._origin
        if abs(difference - self._total) >= _MIN_STEP:
            self._total = difference
        return self._total

    def has_stepped(self) -> bool:
        """Return whether the clock has stepped since the previous call."""
        previous = self._reported
        self._reported = self.total()
        return self._reported != previous


def watch(loop: asyncio.AbstractEventLoop) -> None:
    """Keep this process's ``World.clock_steps`` current, and notify its clock listeners after each step."""
    detector = StepDetector()
    MACHINE.clock_steps = detector.total

    def look() -> None:
        loop.call_later(PERIOD, look)
        if detector.has_stepped():
            MACHINE.notify_clock_jump()

    look()
