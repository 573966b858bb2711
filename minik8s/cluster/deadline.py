"""Timeouts that measure time without progress, so that a slow machine is not mistaken for a broken cluster."""

import time
from collections.abc import Hashable
from typing import override

#: Seconds without any progress after which ``up`` gives up.
STALL_TIMEOUT = 120.0


class Deadline:
    """Expires after ``timeout`` seconds or, without one, after ``STALL_TIMEOUT`` seconds without progress."""

    def __init__(self, timeout: float | None = None) -> None:
        self.timeout = timeout
        self._began = time.monotonic()
        self._progressed = self._began
        self._seen: set[Hashable] = set()

    def extend(self) -> None:
        """Record progress, which restarts the stall timeout."""
        self._progressed = time.monotonic()

    def observe(self, *milestones: Hashable) -> None:
        """Restart the stall timeout if any of these milestones, such as a node name, has not been seen before.

        Repeated milestones do not count, so that a crash loop is not taken for progress.
        """
        if not self._seen.issuperset(milestones):
            self._seen.update(milestones)
            self.extend()

    @property
    def stalled(self) -> float:
        """Seconds since the last progress."""
        return time.monotonic() - self._progressed

    @property
    def expired(self) -> bool:
        if self.timeout is None:
            return self.stalled > STALL_TIMEOUT
        return time.monotonic() - self._began > self.timeout

    @override
    def __str__(self) -> str:
        return f"{STALL_TIMEOUT:g} s without progress" if self.timeout is None else f"{self.timeout:g} s"
