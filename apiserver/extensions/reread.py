"""Applies a CRD's changed schema and selectable fields to the custom resources in the watch cache.

Upstream builds a new cache instead, for which reads wait. Here they wait until the objects have been read again.
"""

import asyncio
import logging
from typing import override

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.cacher import Cacher, ResourceCache
from minik8s.apiserver.cacher.interface import CacherWrapper, EndpointCacher
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.extensions.codec import CustomCodec
from minik8s.apiserver.timeslice import sliced

log = logging.getLogger(__name__)
_RETRY_SECONDS = 0.5


def forget_attributes(cache: ResourceCache) -> None:
    """Drop the selectable fields that the cached objects remember, also in the history from which watches resume."""
    past = (entry for change in cache.history.changes for entry in (change.entry, change.previous))
    for entry in (*cache.entries(), *past):
        if entry is not None:
            entry.reread(entry.body)


async def reread(cacher: Cacher, cache: ResourceCache, codec: CustomCodec) -> None:
    """Prune and default all cached objects by a changed schema.

    They are read from the store: the cache has neither their stored version nor the fields that the old schema pruned.
    """
    while len(cache) and cache.codec is codec and cacher.caches.get(cache.resource.storage_prefix) is cache:
        try:
            items, _ = await cacher.listed(cache.prefix)
        except StatusError as error:
            log.warning("cannot apply the new schema of %s yet: %s", cache.resource.group_resource, error.message)
            await asyncio.sleep(_RETRY_SECONDS)
            continue
        for item in items:
            body = await sliced(codec.body, item.value, item.revision)
            if cache.codec is not codec:
                return  # the CRD has changed again
            entry = cache.get(item.key.removeprefix(cache.prefix))
            if entry is not None and entry.revision == item.revision:  # any other revision passes the new codec
                entry.reread(body)
        return


def hold_reads(endpoint: Endpoint, rereading: asyncio.Task[None]) -> None:
    """Make an endpoint's reads from the watch cache wait until ``rereading`` is done."""
    cacher = endpoint.cacher
    endpoint.cacher = _RereadGate(cacher, rereading)

    def release(_: object) -> None:
        endpoint.cacher = cacher

    rereading.add_done_callback(release)


class _RereadGate(CacherWrapper):
    """Wraps a cacher to gate the calls with which a read waits for the cache; all others pass through."""

    def __init__(self, cacher: EndpointCacher, rereading: asyncio.Task[None]) -> None:
        super().__init__(cacher)
        self._rereading = rereading

    @override
    async def consistent(self) -> int:
        await asyncio.wait((self._rereading,))
        return await self._cacher.consistent()

    @override
    async def wait_for(self, revision: int) -> None:
        await asyncio.wait((self._rereading,))
        await self._cacher.wait_for(revision)
