"""Expires Events by writing each with a store lease that ends after ``--event-ttl``.

The events of one minute share a lease, so an event may live up to a minute longer than the TTL. As upstream, a lease
has at most a thousand: its expiry deletes them in one revision, during which the store and the watch cache wait.
"""

import asyncio

from minik8s.apiserver.storage import Store
from minik8s.util.world import current_world

_SHARED_SECONDS = 60
_SHARED_EVENTS = 1000


class EventLeases:
    """Hands out the store leases with which Events are written. ``ttl`` is in seconds."""

    def __init__(self, store: Store, ttl: float) -> None:
        self._store = store
        self._ttl = int(ttl)
        self._lease = 0
        self._event_count = 0
        self._shared_until = 0.0
        self._granting = asyncio.Lock()

    async def lease(self) -> int:
        """Return the ID of the lease for an event written now, granting a new one when it is old or full."""
        self._event_count += 1
        if self._event_count > _SHARED_EVENTS:
            self._event_count = 1
            self._shared_until = 0.0
        if current_world().monotonic() >= self._shared_until:
            async with self._granting:
                if current_world().monotonic() >= self._shared_until:
                    self._lease = await self._store.lease(self._ttl + _SHARED_SECONDS)
                    self._shared_until = current_world().monotonic() + _SHARED_SECONDS
        return self._lease
