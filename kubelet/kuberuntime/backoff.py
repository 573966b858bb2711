"""Per-key back-off for CrashLoopBackOff and ImagePullBackOff. Upstream: ``flowcontrol.Backoff``.

The delay starts at ten seconds, doubles with each failure up to five minutes, and resets after ten minutes without
one. The caller passes all times, in seconds.
"""

from dataclasses import dataclass

from minik8s.util import backoff

INITIAL = 10.0
MAXIMUM = 300.0


@dataclass(slots=True)
class _Entry:
    retries: int
    updated: float


class KeyedBackoff:
    """Tracks one exponential back-off for each key."""

    def __init__(self, initial: float = INITIAL, maximum: float = MAXIMUM) -> None:
        self._backoff = backoff.Backoff(initial, cap=maximum)
        self._entries: dict[str, _Entry] = {}

    def get(self, key: str) -> float:
        """Return the key's current delay, or 0 if it has not failed."""
        entry = self._entries.get(key)
        return self._backoff.delay(entry.retries) if entry else 0.0

    def remaining(self, key: str, failed_at: float, now: float) -> float:
        """Return the seconds of back-off left after the failure at ``failed_at``, or 0."""
        entry = self._entries.get(key)
        if entry is None or self._expired(entry, failed_at):
            return 0.0
        delay = self._backoff.delay(entry.retries)
        clock_was_set_back = failed_at > now + delay
        return 0.0 if clock_was_set_back else max(0.0, failed_at + delay - now)

    def next(self, key: str, failed_at: float, now: float) -> None:
        """Record an attempt, which lengthens the delay after the next failure."""
        entry = self._entries.get(key)
        if entry is None or self._expired(entry, failed_at):
            self._entries[key] = _Entry(0, now)
        else:
            entry.retries = entry.retries + 1
            entry.updated = now

    def forget(self, prefix: str) -> None:
        for key in [k for k in self._entries if k.startswith(prefix)]:
            del self._entries[key]

    def _expired(self, entry: _Entry, failed_at: float) -> bool:
        return failed_at - entry.updated > 2 * self._backoff.cap
