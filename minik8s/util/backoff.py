"""Exponential back-off. Upstream: ``wait.Backoff`` in apimachinery."""

import itertools
import math
from collections.abc import Iterator
from typing import NamedTuple

from minik8s.util.world import current_world


class Backoff(NamedTuple):
    """Delays, in seconds, that start at ``initial`` and grow by ``factor`` up to ``cap``.

    ``jitter`` lengthens each delay by a random fraction of at most that much.
    """

    initial: float
    cap: float = math.inf
    factor: float = 2.0
    jitter: float = 0.0

    def delay(self, retries: int) -> float:
        """Return the seconds to wait after a failure. ``retries`` is the number of earlier failures, so 0 gives the
        initial delay.
        """
        try:
            seconds = min(self.initial * self.factor**retries, self.cap)
        except OverflowError:
            seconds = self.cap
        return seconds * (1 + self.jitter * current_world().random.random()) if self.jitter else seconds

    def delays(self) -> Iterator[float]:
        """Yield the delays of successive failures, without end."""
        return map(self.delay, itertools.count())
