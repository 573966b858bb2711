"""Caches objects in a second encoding for as long as clients request it. Upstream: ``cachingObject``."""

import asyncio
from collections.abc import Callable

#: An encoding that is no longer requested is released after one to two of these periods.
PERIOD_SECONDS = 90.0
#: How many encodings of write responses are held for reuse by their watch events.
_MAX_OFFERED = 64


class Encodings:
    """Maps the cached JSON of objects to one other encoding of them.

    The key is the JSON itself, which includes the resourceVersion, so a stale encoding cannot be found.
    """

    def __init__(self) -> None:
        self._current: dict[bytes, bytes] = {}
        self._previous: dict[bytes, bytes] = {}  # not requested in the current period
        self._offered: dict[bytes, bytes] = {}
        self._timer: asyncio.TimerHandle | None = None

    def __len__(self) -> int:
        return len(self._current) + len(self._previous)

    def get(self, body: bytes, encode: Callable[[bytes], bytes]) -> bytes:
        """Return the encoding of ``body``, and keep it. ``encode`` is called if there is none yet."""
        encoded = self._current.get(body)
        if encoded is None:
            encoded = self._previous.pop(body, None) or self._offered.pop(body, None) or encode(body)
            self._current[body] = encoded
            if self._timer is None:
                self._begin_period()
        return encoded

    def offer(self, body: bytes, encoded: bytes) -> None:
        """Briefly hold the encoding of an object that was just written, so that ``get`` can reuse it."""
        self._offered[body] = encoded
        if len(self._offered) > _MAX_OFFERED:
            del self._offered[next(iter(self._offered))]
        if self._timer is None:
            self._begin_period()

    def discard(self, body: bytes) -> None:
        """Release the encoding of an object that has changed or gone."""
        self._current.pop(body, None)
        self._previous.pop(body, None)

    def _begin_period(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(PERIOD_SECONDS, self._end_period)

    def _end_period(self) -> None:
        self._previous = self._current
        self._current = {}
        self._offered = {}
        self._timer = None
        if self._previous:
            self._begin_period()
        else:
            self._previous = {}  # an emptied dict keeps its table
