"""Adds custom resources to the watch cache while it is running."""

from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.cacher.cacher import Cacher
from minik8s.apiserver.cacher.entry import Fields
from minik8s.apiserver.cacher.resource_cache import ResourceCache
from minik8s.apiserver.storage.codec import Codec
from minik8s.apiserver.storage.store import KeyValue


async def add(cacher: Cacher, resource: Resource, fields: Fields, codec: Codec) -> ResourceCache:
    """Start caching another resource: list its objects once, then apply the changes that arrived meanwhile."""
    cache = ResourceCache(resource, fields, cacher.outbox, codec)
    changes: list[KeyValue] = []

    def collect(change: KeyValue) -> None:
        if change.key.startswith(cache.prefix):
            changes.append(change)

    async with cacher.listing:
        cacher.on_other_key.append(collect)
        try:
            items, revision = await _list(cacher, cache.prefix)
        finally:
            cacher.on_other_key.remove(collect)
        cache.load([(item.key.removeprefix(cache.prefix), item.value, item.revision) for item in items], revision)
        cache.history.extensible = True
        for change in changes:
            if change.revision > revision:
                _apply(cache, change)
        cacher.keep(cache)
    return cache


async def _list(cacher: Cacher, prefix: str) -> tuple[list[KeyValue], int]:
    """Return the keys below ``prefix`` and their revision, once the cacher has reached it."""
    if cacher.unclaimed is not None:
        group = cacher.unclaimed.get(prefix.partition("/")[0], [])
        return [item for item in group if item.key.startswith(prefix)], cacher.revision
    items, revision = await cacher.listed(prefix)
    await cacher.wait_for(revision)
    return items, revision


def _apply(cache: ResourceCache, change: KeyValue) -> None:
    key = change.key.removeprefix(cache.prefix)
    if change.value:
        cache.put(key, change.value, change.revision)
    else:
        cache.remove(key, change.revision)
