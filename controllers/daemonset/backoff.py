"""Slows down the replacement of daemon pods that keep failing on a Node, for example because its kubelet rejects them.

Upstream: ``failedPodsBackoff`` in pkg/controller/daemon.
"""

from collections.abc import Hashable
from typing import NamedTuple

from minik8s.util.backoff import Backoff

_BACKOFF = Backoff(1.0, cap=900.0)


class _Replacement(NamedTuple):
    time: float
    retries: int  # how many replacements preceded this one


class FailedPodBackoff:
    """Back-off per key for replacing failed pods: the first replacement is immediate, then the delay doubles from 1 s
    to 15 minutes.
    """

    def __init__(self) -> None:
        self._last: dict[Hashable, _Replacement] = {}

    def wait(self, key: Hashable, now: float) -> float:
        """Return the seconds until the failed pod for ``key`` may be replaced. If that is zero, assume that the caller
        replaces it now, and lengthen the next delay.
        """
        if key in self._last:
            when, retries = self._last[key]
            if (allowed_at := when + _BACKOFF.delay(retries)) > now:
                return allowed_at - now
        self._drop_expired(now)
        retries = self._last[key].retries + 1 if key in self._last else 0
        self._last[key] = _Replacement(now, retries)
        return 0.0

    def _drop_expired(self, now: float) -> None:
        self._last = {key: last for key, last in self._last.items() if now - last.time <= 2 * _BACKOFF.cap}
