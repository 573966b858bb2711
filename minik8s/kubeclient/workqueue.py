"""A queue of keys to reconcile, with client-go's promises.

A key that is added while it waits is handled once; added while it is worked on, it is handled again afterwards, never
by two workers at once. Failures come back with exponential back-off.
"""

import asyncio
from collections import deque
from collections.abc import Hashable
from typing import Generic, TypeVar

from minik8s.componentbase.world import here

K = TypeVar("K", bound=Hashable)


class WorkQueue(Generic[K]):
    """The queue, for one event loop. ``base_delay`` and ``max_delay`` (seconds) bound the back-off of one key's failures."""

    def __init__(self, name: str = "", *, base_delay: float = 0.005, max_delay: float = 60.0) -> None:
        self.name = name
        self._base, self._max = base_delay, max_delay
        self._ready: deque[K] = deque()
        self._dirty: set[K] = set()
        self._processing: set[K] = set()
        self._failures: dict[K, int] = {}
        # With the time each fires at: uvloop's handles for the next few milliseconds cannot tell it.
        self._timers: dict[K, tuple[float, asyncio.Handle]] = {}
        self._waiters: deque[asyncio.Future[None]] = deque()
        here().waiting.add(self)

    def __len__(self) -> int:
        return len(self._ready)

    def add(self, key: K) -> None:
        if key in self._dirty:
            return
        self._dirty.add(key)
        if key not in self._processing:
            self._ready.append(key)
            self._wake()

    def add_after(self, key: K, delay: float) -> None:
        """Add in ``delay`` seconds; of several timers for one key the earliest stays."""
        if delay <= 0:
            self.add(key)
            return
        loop = asyncio.get_running_loop()
        when = loop.time() + delay
        timer = self._timers.get(key)
        if timer is not None:
            if timer[0] <= when:
                return
            timer[1].cancel()
        self._timers[key] = (when, loop.call_at(when, self._timer_fired, key))

    def add_rate_limited(self, key: K) -> None:
        failures = self._failures.get(key, 0)
        self._failures[key] = failures + 1
        delay = min(self._base * 2 ** min(failures, 32), self._max)
        self.add_after(key, delay * here().random.uniform(1.0, 1.1))

    def forget(self, key: K) -> None:
        """Forget a key's failures, because it succeeded: the next one starts the back-off anew."""
        self._failures.pop(key, None)

    async def get(self) -> K:
        """The next key; call :meth:`done` when it has been handled."""
        while not self._ready:
            waiter = asyncio.get_running_loop().create_future()
            self._waiters.append(waiter)
            try:
                await waiter
            except asyncio.CancelledError:
                # The wake-up may have been meant for us: hand it on.
                if waiter.done() and not waiter.cancelled() and self._ready:
                    self._wake()
                raise
        key = self._ready.popleft()
        self._dirty.discard(key)
        self._processing.add(key)
        return key

    def done(self, key: K) -> None:
        self._processing.discard(key)
        if key in self._dirty:
            self._ready.append(key)
            self._wake()

    def look_again(self) -> None:
        """Add at once what was to come later: the time that it waits for may have come."""
        for key, (_, timer) in list(self._timers.items()):
            timer.cancel()
            self._timer_fired(key)

    def _timer_fired(self, key: K) -> None:
        self._timers.pop(key, None)
        self.add(key)

    def _wake(self) -> None:
        while self._waiters:
            waiter = self._waiters.popleft()
            if not waiter.done():
                waiter.set_result(None)
                return
