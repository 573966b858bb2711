"""Keeps objects in a second encoding while clients ask for it. Upstream: ``cachingObject``."""

import asyncio
from collections.abc import Callable

#: An encoding that nobody has asked for is released after one to two of these periods.
PERIOD_SECONDS = 90.0
#: The responses to writes whose encoding waits for their watch events.
_OFFERED = 64


class Encodings:
    """Maps the cached JSON of objects to one other encoding of them.

    The key is the JSON itself, which includes the resourceVersion, so a stale encoding cannot be found.
    """

    def __init__(self) -> None:
        self._current: dict[bytes, bytes] = {}
        self._previous: dict[bytes, bytes] = {}  # not asked for in the current period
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
        """Hold the encoding of an object that was just written, for a moment, in case ``get`` asks for it."""
        self._offered[body] = encoded
        if len(self._offered) > _OFFERED:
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
