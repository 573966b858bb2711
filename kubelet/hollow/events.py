"""Limits the events of all hollow nodes in a process. Upstream limits each kubelet, with ``--event-qps``.

A pod's start causes three events and one status update, so unlimited events would be most of the control plane's work.
"""

from collections import defaultdict

from minik8s.util.tokenbucket import TokenBucket
from minik8s.util.world import current_world

_BURST = 300.0


class EventLimiter:
    """A token bucket for each event type, so that Normal events do not crowd out warnings. ``qps`` 0 allows all."""

    def __init__(self, qps: float) -> None:
        self._qps = qps
        self._buckets: dict[str, TokenBucket] = defaultdict(lambda: TokenBucket(_BURST, qps))

    def allows(self, type_: str) -> bool:
        """Take a token for an event, and return whether there was one."""
        return not self._qps or self._buckets[type_].take(current_world().monotonic())
