"""Throttles the syncs of objects with many pods.

Syncing a set of a thousand pods counts them all and writes a status; doing so for every pod event would dominate the
cluster's load. The first event is handled at once; later ones are delayed in proportion to the size, so at most 5000
pods a second are counted per key. Up to 25,000 pods the delay stays within half a second.
"""

import asyncio

from minik8s.kubeclient import WorkQueue

_SECONDS_PER_ITEM = 0.0002
_MAX_DELAY = 0.5
_MIN_ITEMS_TO_BATCH = 200
#: The least delay, which keeps the share of time spent on one huge object bounded.
_MIN_SECONDS_PER_ITEM = 0.00002


def batching_delay(size: int) -> float:
    """Return how long to collect events before a sync that looks at ``size`` items: no time at all for a few."""
    return 0.0 if size < _MIN_ITEMS_TO_BATCH else size * _SECONDS_PER_ITEM


class SyncThrottle:
    """Delays requeues in proportion to an object's size. Call ``synced`` when a sync begins, and ``add`` for events
    that can wait.
    """

    def __init__(self, queue: WorkQueue[str]) -> None:
        self._queue = queue
        self._last_sync: dict[str, float] = {}

    def synced(self, key: str) -> None:
        """Record that a sync of ``key`` begins."""
        self._last_sync[key] = asyncio.get_running_loop().time()

    def forget(self, key: str) -> None:
        """Drop the record of a deleted object."""
        self._last_sync.pop(key, None)

    def add(self, key: str, size: int) -> None:
        """Queue ``key`` once enough time has passed since its last sync, which looks at ``size`` items."""
        last = self._last_sync.get(key)
        if last is None:
            self._queue.add(key)
            return
        delay = max(min(size * _SECONDS_PER_ITEM, _MAX_DELAY), size * _MIN_SECONDS_PER_ITEM)
        self._queue.add_after(key, last + delay - asyncio.get_running_loop().time())
