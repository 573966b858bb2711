"""Refuses to read custom resources that are stored in a version which has left their CRD, as upstream does.

Such an object is what an incomplete storage migration leaves behind. Every request that meets it fails until the
version is put back. Without a conversion webhook, the watch cache holds all objects as if they were in the storage
version, so the endpoints of such a kind get a ``CheckedCacher`` and a ``CheckedStore``.

Objects stored by <= 0.7.0 are still served, as those releases served them. The revision of one key in the store tells
them from later ones.
"""

import logging
from typing import Any

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.cacher import Cacher, ResourceCache
from minik8s.apiserver.extensions.codec import CustomCodec
from minik8s.apiserver.storage import KeyValue, Page, Store
from minik8s.apiserver.storage.store import KeyExists

log = logging.getLogger(__name__)
_SEGMENT = "minik8s-conversion"
STRICT_SINCE_KEY = f"{_SEGMENT}/strict-since"


def removed_version_error(api_version: str) -> StatusError:
    return StatusError(500, "", f"request to convert CR from an invalid group/version: {api_version}")


async def read_strict_since(cacher: Cacher) -> int:
    """Return the revision from which objects must be in a version of their CRD. The first call on a store fixes it, so
    call before any custom resource is written. Raise StatusError if the store cannot be read.
    """
    # At the start, a wait would let the cacher drop the list from which all custom kinds load.
    for listed in (cacher.unclaimed or {}).get(_SEGMENT, ()):
        return listed.revision
    while (stored := await cacher.store.get(STRICT_SINCE_KEY)) is None:
        try:
            return await cacher.store.create(STRICT_SINCE_KEY, b"{}")
        except KeyExists:
            continue
        except StatusError as error:  # custom resources must be deletable also from a full store
            log.warning("cannot write %s until the next start: %s", STRICT_SINCE_KEY, error.message)
            return cacher.revision + 1
    return stored.revision


class CheckedCacher:
    """Wraps the server's ``Cacher`` for one custom kind. It is incomplete while ``cache`` has an object of a removed
    version: gets, lists and writes then read the store, and new watches fail.
    """

    def __init__(self, cacher: Cacher, cache: ResourceCache, codec: CustomCodec) -> None:
        self._cacher = cacher
        self._cache = cache
        self._seen = codec.in_removed_versions

    def __getattr__(self, name: str) -> Any:
        return getattr(self._cacher, name)

    @property
    def revision(self) -> int:
        return self._cacher.revision

    @property
    def is_incomplete(self) -> bool:
        return bool(self._seen) and self._removed_version() is not None

    async def consistent(self) -> int:
        revision = await self._cacher.consistent()
        self._check()
        return revision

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

    def __init__(self, store: Store, codec: CustomCodec) -> None:
        self._store = store
        self._codec = codec
        # Bound here, to keep ``__getattr__`` off the path of writes.
        self.create = store.create
        self.replace = store.replace
        self.delete = store.delete

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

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
        if (api_version := self._codec.removed_version(item.value, item.revision)) is not None:
            raise removed_version_error(api_version)
