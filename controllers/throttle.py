"""Throttles the syncs of objects with many pods.

Syncing a set of a thousand pods counts them all and writes a status; doing so for every pod event would dominate the
cluster's load. The first event is handled at once; later ones are delayed in proportion to the size, so at most 5000
pods a second are counted per key.
"""

import asyncio

from minik8s.kubeclient import WorkQueue

_SECONDS_PER_ITEM = 0.0002
_LONGEST = 0.5


class SyncThrottle:
    """Delays requeues in proportion to an object's size. Call ``synced`` when a sync begins, and ``add`` for events
    that can wait.
    """

    def __init__(self, queue: WorkQueue[str]) -> None:
        self._queue = queue
        self._last: dict[str, float] = {}

    def synced(self, key: str) -> None:
        self._last[key] = asyncio.get_running_loop().time()

    def forget(self, key: str) -> None:
        self._last.pop(key, None)

    def add(self, key: str, size: int) -> None:
        last = self._last.get(key)
        if last is None:
            self._queue.add(key)
            return
        wait = last + min(size * _SECONDS_PER_ITEM, _LONGEST) - asyncio.get_running_loop().time()
        self._queue.add_after(key, wait)
