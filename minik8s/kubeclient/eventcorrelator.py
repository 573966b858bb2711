"""Event aggregation and spam filtering. Upstream: ``EventCorrelator`` in ``client-go/tools/record``.

Of similar events, such as a thousand pod creations, the first ten are sent individually and the rest are combined
into one with a count. Each object gets a burst of 25 events, then one every five minutes.
"""

from collections import OrderedDict

from minik8s.util.tokenbucket import TokenBucket

_BURST = 25
_REFILL_SECONDS = 300.0
_MAX_DISTINCT_MESSAGES = 10
_GROUP_TTL = 600.0
_MAX_ENTRIES = 4096

COMBINED = "(combined from similar events): "


class EventSpamFilter:
    """Rate-limits events with a token bucket per involved object."""

    def __init__(self) -> None:
        self._buckets: OrderedDict[str, TokenBucket] = OrderedDict()

    def allows(self, key: str, now: float) -> bool:
        """Take a token for an event about the object ``key``, and return whether there was one."""
        bucket = self._buckets.pop(key, None) or TokenBucket(_BURST, 1 / _REFILL_SECONDS)
        self._buckets[key] = bucket
        allowed = bucket.take(now)
        self.expire(now)
        return allowed

    def expire(self, now: float) -> None:
        """Drop the buckets that have refilled."""
        while len(self._buckets) > _MAX_ENTRIES or (self._buckets and self._oldest_is_full(now)):
            self._buckets.popitem(last=False)

    def _oldest_is_full(self, now: float) -> bool:
        """Return whether the least recently used bucket has refilled, and so can be evicted."""
        return next(iter(self._buckets.values())).is_full(now)


class EventAggregator:
    """Detects runs of events that differ only in their message, so that they can be combined."""

    def __init__(self) -> None:
        #: Group -> its distinct messages and the time of its last event; least recently used first.
        self._groups: OrderedDict[tuple[str, ...], tuple[tuple[str, ...], float]] = OrderedDict()

    def combines(self, group: tuple[str, ...], message: str, now: float) -> bool:
        """Record an event's ``message``, and return whether to fold the event into one combined event.

        ``group`` identifies events that are equal apart from their message. The result is True for a new message
        once the group has ten distinct ones; ten minutes without an event reset the group.
        """
        messages, last_seen = self._groups.pop(group, ((), now))
        if now - last_seen > _GROUP_TTL:
            messages = ()
        is_new = message not in messages
        combined = is_new and len(messages) >= _MAX_DISTINCT_MESSAGES
        if is_new and not combined:
            messages = (*messages, message)
        self._groups[group] = (messages, now)
        self.expire(now)
        return combined

    def expire(self, now: float) -> None:
        """Drop the groups that have had no event for ten minutes."""
        while self._groups:
            _, last_seen = next(iter(self._groups.values()))
            if len(self._groups) <= _MAX_ENTRIES and last_seen >= now - _GROUP_TTL:
                return
            self._groups.popitem(last=False)
