"""What an ``Endpoint`` needs of the watch cache. ``Cacher`` has it, and so have the wrappers of custom kinds."""

from typing import Protocol

from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.cacher.backfill import Backfill
from minik8s.apiserver.cacher.resource_cache import ResourceCache


class EndpointCacher(Protocol):
    """Tells handlers how current a resource's cache is, and lets them wait for it. ``Cacher`` describes each member."""

    @property
    def revision(self) -> int: ...

    @property
    def is_incomplete(self) -> bool: ...

    @property
    def backfill(self) -> Backfill: ...

    def cache(self, resource: Resource) -> ResourceCache: ...

    async def consistent(self) -> int: ...

    async def wait_for(self, revision: int) -> None: ...


class CacherWrapper:
    """An ``EndpointCacher`` that forwards everything to another. Subclasses override what they change."""

    def __init__(self, cacher: EndpointCacher) -> None:
        self._cacher = cacher

    @property
    def revision(self) -> int:
        return self._cacher.revision

    @property
    def is_incomplete(self) -> bool:
        return self._cacher.is_incomplete

    @property
    def backfill(self) -> Backfill:
        return self._cacher.backfill

    def cache(self, resource: Resource) -> ResourceCache:
        return self._cacher.cache(resource)

    async def consistent(self) -> int:
        return await self._cacher.consistent()

    async def wait_for(self, revision: int) -> None:
        await self._cacher.wait_for(revision)
