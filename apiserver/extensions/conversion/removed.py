"""Refuses to read custom resources that are stored in a version which has left their CRD, as upstream does.

Such an object is what an incomplete storage migration leaves behind. Every request that meets it fails until the
version is put back. Without a conversion webhook, the watch cache holds all objects as if they were in the storage
version, so the endpoints of such a kind get a ``CheckedCacher`` and a ``CheckedStore``.

A version counts as removed only if the CRD's annotation ``REMOVED_VERSIONS`` lists it. A CRD stored by <= 0.7.0 has
none, so the objects that those releases served without their version are still served. The annotation is written with
the removal and is part of the CRD's value, so the answer is the same after a restore, a repair or any other rewrite.
"""

from typing import override

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.cacher import ResourceCache
from minik8s.apiserver.cacher.interface import CacherWrapper, EndpointCacher
from minik8s.apiserver.extensions.codec import CustomCodec
from minik8s.apiserver.storage import KeyValue, Page
from minik8s.apiserver.storage.interface import EndpointStore


def removed_version_error(api_version: str) -> StatusError:
    return StatusError(500, "", f"request to convert CR from an invalid group/version: {api_version}")


class CheckedCacher(CacherWrapper):
    """Wraps the server's ``Cacher`` for one custom kind. It is incomplete while ``cache`` has an object of a removed
    version: gets, lists and writes then read the store, and new watches fail.
    """

    def __init__(self, cacher: EndpointCacher, cache: ResourceCache, codec: CustomCodec) -> None:
        super().__init__(cacher)
        self._cache = cache
        self._seen = codec.in_removed_versions

    @property
    @override
    def is_incomplete(self) -> bool:
        return bool(self._seen) and self._removed_version() is not None

    @override
    async def consistent(self) -> int:
        revision = await self._cacher.consistent()
        self._check()
        return revision

    @override
    async def wait_for(self, revision: int) -> None:
        await self._cacher.wait_for(revision)
        self._check()

    def _check(self) -> None:
        if self._seen and (api_version := self._removed_version()) is not None:
            raise removed_version_error(api_version)

    def _removed_version(self) -> str | None:
        """Return the removed version of some cached object. The codec has also seen earlier states of objects."""
        for (key, revision), api_version in list(self._seen.items()):
            entry = self._cache.get(key)
            if entry is not None and entry.revision == revision:
                return api_version
            if revision <= self._cacher.revision:
                del self._seen[key, revision]
        return None


class CheckedStore:
    """Wraps a custom kind's ``Store``, and raises 500 for each object that it reads in a removed version."""

    def __init__(self, store: EndpointStore, codec: CustomCodec) -> None:
        self._store = store
        self._codec = codec
        self.prefix = store.prefix
        self.create = store.create
        self.replace = store.replace
        self.delete = store.delete
        self.is_stale = store.is_stale
        self.holds = store.holds

    async def get(self, key: str) -> KeyValue | None:
        item = await self._store.get(key)
        if item is not None:
            self._check(item)
        return item

    async def range(self, prefix: str, *, start: str = "", revision: int = 0, limit: int = 0) -> Page:
        page = await self._store.range(prefix, start=start, revision=revision, limit=limit)
        for item in page.items:
            self._check(item)
        return page

    def _check(self, item: KeyValue) -> None:
        if (api_version := self._codec.removed_version(item.value)) is not None:
            raise removed_version_error(api_version)
