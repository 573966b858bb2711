"""A rate-limited queue of keys to reconcile. Upstream: ``client-go/util/workqueue``.

A key added while it is queued is processed once. A key added while it is being processed is processed again
afterwards, never by two workers at once. Failed keys return with exponential back-off.
"""

import asyncio
from collections import deque
from collections.abc import Hashable

from minik8s.componentbase.tracing import tracehooks
from minik8s.util.backoff import Backoff
from minik8s.util.world import current_world


class WorkQueue[K: Hashable]:
    """A deduplicating work queue for one event loop.

    ``base_delay`` and ``max_delay`` bound each key's back-off, in seconds.
    """

    def __init__(self, name: str = "", *, base_delay: float = 0.005, max_delay: float = 60.0) -> None:
        self.name = name
        self._backoff = Backoff(base_delay, max_delay, jitter=0.1)
        self._ready: deque[K] = deque()
        self._dirty: set[K] = set()
        self._processing: set[K] = set()
        self._failures: dict[K, int] = {}
        # Each timer with its due time, which uvloop's short-delay handles do not expose.
        self._timers: dict[K, tuple[float, asyncio.Handle]] = {}
        self._waiters: deque[asyncio.Future[None]] = deque()
        self.causes = tracehooks.Causes()  # for tracing only: which traced work queued each key
        current_world().clock_listeners.add(self)  # calls look_again when the wall clock jumps

    def __len__(self) -> int:
        return len(self._ready)

    def add(self, key: K) -> None:
        """Queue a key, unless it is waiting already."""
        self.causes.add(key)
        self._add(key)

    def _add(self, key: K) -> None:
        if key in self._dirty:
            return
        self._dirty.add(key)
        if key not in self._processing:
            self._ready.append(key)
            self._wake()

    def add_after(self, key: K, delay: float) -> None:
        """Add a key after ``delay`` seconds. If it is already waiting to be added, the earlier time applies."""
        if delay <= 0:
            self.add(key)
            return
        self.causes.defer(key)
        loop = asyncio.get_running_loop()
        when = loop.time() + delay
        if key in self._timers:
            due, timer = self._timers[key]
            if due <= when:
                return
            timer.cancel()
        self._timers[key] = (when, loop.call_at(when, self._timer_fired, key))

    def add_rate_limited(self, key: K) -> None:
        """Add a key after its back-off delay, and count one more failure."""
        failures = self._failures.get(key, 0)
        self._failures[key] = failures + 1
        self.add_after(key, self._backoff.delay(failures))

    def forget(self, key: K) -> None:
        """Reset a key's back-off, after it was processed successfully."""
        self._failures.pop(key, None)

    async def get(self) -> K:
        """Wait for the next key and return it. Call :meth:`done` after processing it."""
        while not self._ready:
            waiter = asyncio.get_running_loop().create_future()
            self._waiters.append(waiter)
            try:
                await waiter
            except asyncio.CancelledError:
                # Pass a wake-up that we consumed on to another waiter.
                if waiter.done() and not waiter.cancelled() and self._ready:
                    self._wake()
                raise
        key = self._ready.popleft()
        self._dirty.discard(key)
        self._processing.add(key)
        return key

    def done(self, key: K) -> None:
        """Mark a key as processed; queue it again if it was added meanwhile."""
        self._processing.discard(key)
        if key in self._dirty:
            self._ready.append(key)
            self._wake()

    def look_again(self) -> None:
        """Add all delayed keys now, because the wall clock has jumped and their delays may come from timestamps."""
        for key, (_, timer) in list(self._timers.items()):
            timer.cancel()
            self._timer_fired(key)

    def _timer_fired(self, key: K) -> None:
        self._timers.pop(key, None)
        self._add(key)

    def _wake(self) -> None:
        while self._waiters:
            waiter = self._waiters.popleft()
            if not waiter.done():
                waiter.set_result(None)
                return
