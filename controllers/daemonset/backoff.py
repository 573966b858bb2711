"""Slows down the replacement of daemon pods that keep failing on a Node, for example because its kubelet rejects them.

Upstream: ``failedPodsBackoff`` in pkg/controller/daemon.
"""

from collections.abc import Hashable

_FIRST, _LONGEST = 1.0, 900.0


class FailedPodBackoff:
    """Back-off per key for replacing failed pods: the first replacement is immediate, then the delay doubles from 1 s
    to 15 minutes.
    """

    def __init__(self) -> None:
        self._last: dict[Hashable, tuple[float, float]] = {}  # when it was last allowed, and the delay from then

    def wait(self, key: Hashable, now: float) -> float:
        """Return the seconds until a failed pod may be replaced. A result of zero is recorded as a replacement."""
        when, delay = self._last.get(key, (0.0, 0.0))
        if when + delay > now:
            return when + delay - now
        self._last = {k: v for k, v in self._last.items() if now - v[0] <= 2 * _LONGEST}
        self._last[key] = now, min(2 * delay, _LONGEST) if key in self._last else _FIRST
        return 0.0
