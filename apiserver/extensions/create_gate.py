"""A store wrapper that rejects new custom resources once their CRD is being deleted.

A create may pass the strategy's check and then wait for a webhook. If it were stored late, the object would outlive
its CRD.
"""

import asyncio

from minik8s.apimachinery import errors
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.extensions.strategy import TERMINATING
from minik8s.apiserver.storage.interface import EndpointStore
from minik8s.apiserver.storage.store import ExtraKeys


class CreateGate:
    """Wraps a store to gate ``create``; all other calls pass through."""

    def __init__(self, store: EndpointStore, resource: Resource) -> None:
        self._store = store
        self._resource = resource
        self.prefix = store.prefix
        self.get = store.get
        self.range = store.range
        self.replace = store.replace
        self.delete = store.delete
        self.is_stale = store.is_stale
        self.holds = store.holds
        self.closed = False
        self._in_flight = 0
        self._idle = asyncio.Event()

    async def create(self, key: str, value: bytes, *, lease: int = 0, also: ExtraKeys | None = None) -> int:
        """Create a key like ``Store.create``, or raise 403 if the gate is closed."""
        if self.closed:
            raise errors.forbidden(self._resource, key.rpartition("/")[2], TERMINATING)
        self._in_flight += 1
        self._idle.clear()
        try:
            return await self._store.create(key, value, lease=lease, also=also)
        finally:
            self._in_flight -= 1
            if not self._in_flight:
                self._idle.set()

    async def drained(self) -> None:
        """Wait until every create that passed the gate has completed."""
        if self._in_flight:
            await self._idle.wait()
