"""An asyncio lock that is granted in priority order."""

import asyncio
import heapq
import itertools
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager


class PriorityLock:
    """A lock granted to the waiter with the highest priority, and among equals to the longest waiting."""

    def __init__(self) -> None:
        self._locked = False
        self._waiting: list[tuple[int, int, asyncio.Future[None]]] = []
        self._sequence = itertools.count()

    @asynccontextmanager
    async def turn(self, priority: int) -> AsyncIterator[None]:
        """Hold the lock for the duration of an ``async with`` block."""
        if self._locked:
            granted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            heapq.heappush(self._waiting, (-priority, next(self._sequence), granted))
            try:
                await granted
            except asyncio.CancelledError:
                if not granted.cancelled():  # the lock had already been granted to us
                    self._wake_next()
                raise
        self._locked = True
        try:
            yield
        finally:
            self._wake_next()

    def _wake_next(self) -> None:
        while self._waiting:
            *_, waiter = heapq.heappop(self._waiting)
            if not waiter.done():
                waiter.set_result(None)
                return
        self._locked = False
