"""Exponential back-off for reconnects and retries.

The store imports no other minik8s package, so it cannot use ``componentbase.backoff``.
"""

from typing import NamedTuple


class Backoff(NamedTuple):
    """Delays, in seconds, that start at ``initial`` and double up to ``cap``."""

    initial: float
    cap: float

    def after(self, delay: float) -> float:
        """Return the delay that follows ``delay``."""
        return min(delay * 2, self.cap)
