"""What keeps events few, with client-go's rules: similar ones are combined, and one object gets only so many.

A Deployment of a thousand pods tells of a thousand creations. The first ten are told one by one; the others become one
event that counts. And whatever is told of one object, after 25 in a row it is one in five minutes.
"""

from collections import OrderedDict

_BURST = 25
_REFILL_SECONDS = 300.0
_DISTINCT = 10
_SIMILAR_SECONDS = 600.0
_LIMIT = 4096

COMBINED = "(combined from similar events): "


class EventSpamFilter:
    """A bucket of tokens for each key (an event's source and object)."""

    def __init__(self) -> None:
        self._buckets: OrderedDict[str, tuple[float, float]] = OrderedDict()

    def allows(self, key: str, now: float) -> bool:
        tokens, since = self._buckets.pop(key, (float(_BURST), now))
        tokens = min(_BURST, tokens + (now - since) / _REFILL_SECONDS)
        allowed = tokens >= 1
        self._buckets[key] = (tokens - 1 if allowed else tokens, now)
        while len(self._buckets) > _LIMIT or self._oldest_is_full(now):
            self._buckets.popitem(last=False)
        return allowed

    def _oldest_is_full(self, now: float) -> bool:
        """A bucket that is full again is as good as none."""
        tokens, since = next(iter(self._buckets.values()))
        return tokens + (now - since) / _REFILL_SECONDS >= _BURST


class EventAggregator:
    """Counts the different messages of events that are otherwise alike."""

    def __init__(self) -> None:
        self._groups: OrderedDict[tuple[str, ...], tuple[tuple[str, ...], float]] = OrderedDict()

    def combines(self, group: tuple[str, ...], message: str, now: float) -> bool:
        """Whether this message is one too many of its group."""
        messages, since = self._groups.pop(group, ((), now))
        if now - since > _SIMILAR_SECONDS:
            messages = ()
        combined = message not in messages and len(messages) >= _DISTINCT
        if not combined and message not in messages:
            messages = (*messages, message)  # no more than it takes to know that there are many
        self._groups[group] = (messages, now)
        while len(self._groups) > _LIMIT or next(iter(self._groups.values()))[1] < now - _SIMILAR_SECONDS:
            self._groups.popitem(last=False)
        return combined
