"""Expires Events by writing each with a store lease that ends after ``--event-ttl``.

The events of one minute share a lease, so an event may live up to a minute longer than the TTL.
"""

import asyncio

from minik8s.apiserver.storage import Store
from minik8s.componentbase.world import here

_SHARED_SECONDS = 60


class EventLeases:
    def __init__(self, store: Store, ttl: float) -> None:
        self._store = store
        self._ttl = int(ttl)
        self._lease = 0
        self._until = 0.0
        self._granting = asyncio.Lock()

    async def lease(self) -> int:
        """Return the ID of the lease for an event written now, granting a new lease once a minute."""
        if here().monotonic() >= self._until:
            async with self._granting:
                if here().monotonic() >= self._until:
                    self._lease = await self._store.lease(self._ttl + _SHARED_SECONDS)
                    self._until = here().monotonic() + _SHARED_SECONDS
        return self._lease
