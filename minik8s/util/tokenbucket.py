"""A token bucket. Upstream: ``flowcontrol.NewTokenBucketPassiveRateLimiter`` in client-go."""

import math


class TokenBucket:
    """Allows ``burst`` actions at once, and then ``rate`` a second. It starts full.

    The caller passes the time, in seconds on any one clock. A clock that is set back neither adds nor removes tokens.
    """

    __slots__ = ("_burst", "_counted_at", "_rate", "_tokens")

    def __init__(self, burst: float, rate: float) -> None:
        self._burst = burst
        self._rate = rate
        self._tokens = burst
        self._counted_at = math.inf

    def take(self, now: float) -> bool:
        """Take a token, and return whether there was one."""
        self._tokens = self._available(now)
        self._counted_at = now
        if self._tokens < 1:
            return False
        self._tokens -= 1
        return True

    def is_full(self, now: float) -> bool:
        """Return whether the bucket has refilled, so that a new one could replace it."""
        return self._available(now) >= self._burst

    def _available(self, now: float) -> float:
        elapsed = max(0.0, now - self._counted_at)
        return min(self._burst, self._tokens + elapsed * self._rate)
