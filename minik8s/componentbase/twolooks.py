"""Rates of counters that nobody polls: whoever asks gets two looks at them, the last one and one of now."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

T = TypeVar("T")
#: Seconds between two looks: fewer tell little, and after more it is long ago what the rate would be about.
LEAST, MOST = 1.0, 60.0


class TwoLooks(Generic[T]):
    """``await looks()`` is ``(before, now)``. Who asks first waits for ``LEAST`` seconds; who asks again within them gets the same."""

    def __init__(
        self,
        look: Callable[[], Awaitable[T]],
        *,
        clock: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._look, self._clock, self._sleep = look, clock, sleep
        self._lock = asyncio.Lock()
        self._pair: tuple[T, T] | None = None
        self._at = 0.0

    async def __call__(self) -> tuple[T, T]:
        async with self._lock:
            age = self._clock() - self._at
            if self._pair is not None and age < LEAST:
                return self._pair
            if self._pair is None or age > MOST:
                before = await self._look()
                await self._sleep(LEAST)
            else:
                before = self._pair[1]
            self._pair = before, await self._look()
            self._at = self._clock()
            return self._pair
