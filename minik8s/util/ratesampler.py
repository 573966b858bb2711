"""Samples counters on demand, so that a rate can be computed without a polling loop."""

import asyncio
import time
from collections.abc import Awaitable, Callable

#: Bounds, in seconds, on the time between two samples: a shorter window is noisy, a longer one stale.
MIN_INTERVAL = 1.0
MAX_INTERVAL = 60.0


class RateSampler[T]:
    """Samples counters through ``look`` when asked, so that the caller can compute a rate.

    ``await sampler()`` returns two samples, ``(previous, current)``. The first call waits ``MIN_INTERVAL`` seconds
    between them. Calls within that interval of the last sample get the same pair again.
    """

    def __init__(
        self,
        look: Callable[[], Awaitable[T]],
        *,
        clock: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._sample = look
        self._clock = clock
        self._sleep = sleep
        self._lock = asyncio.Lock()
        self._pair: tuple[T, T] | None = None
        self._sampled_at = 0.0

    async def __call__(self) -> tuple[T, T]:
        async with self._lock:
            age = self._clock() - self._sampled_at
            if self._pair is not None and age < MIN_INTERVAL:
                return self._pair
            if self._pair is None or age > MAX_INTERVAL:
                previous = await self._sample()
                await self._sleep(MIN_INTERVAL)
            else:
                _, previous = self._pair
            self._pair = previous, await self._sample()
            self._sampled_at = self._clock()
            return self._pair
