"""Slows down the replacement of daemon pods that keep failing on a Node, for example because its kubelet rejects them.

Upstream: ``failedPodsBackoff`` in pkg/controller/daemon.
"""

from collections.abc import Hashable

from minik8s.componentbase.backoff import Backoff

_BACKOFF = Backoff(1.0, cap=900.0)


class FailedPodBackoff:
    """Back-off per key for replacing failed pods: the first replacement is immediate, then the delay doubles from 1 s
    to 15 minutes.
    """

    def __init__(self) -> None:
        self._last: dict[Hashable, tuple[float, int]] = {}  # time of the last replacement, and how many preceded it

    def wait(self, key: Hashable, now: float) -> float:
        """Return the seconds until the failed pod for ``key`` may be replaced. If that is zero, assume that the caller
        replaces it now, and lengthen the next delay.
        """
        if key in self._last:
            when, retries = self._last[key]
            if (allowed_at := when + _BACKOFF.delay(retries)) > now:
                return allowed_at - now
        self._last = {k: v for k, v in self._last.items() if now - v[0] <= 2 * _BACKOFF.cap}
        self._last[key] = now, self._last[key][1] + 1 if key in self._last else 0
        return 0.0
