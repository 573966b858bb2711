"""Extends the watch cache's history with changes from before its first list, read from the store.

A restarted API server starts with an empty history. Upstream answers each resuming watch with 410, so all clients
relist at the moment when the server can least afford it. Here they resume, unless the store has compacted that
revision.
"""

import asyncio
import logging
from collections.abc import Callable

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.cacher.entry import Change
from minik8s.apiserver.cacher.resource_cache import ResourceCache
from minik8s.apiserver.storage.store import Store
from minik8s.apiserver.timeslice import next_turn
from minik8s.etcd_raft.client import Compacted, EtcdError
from minik8s.etcd_raft.client.results import Event
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

#: How far back a watch may resume. 5,000 nodes renew their leases this often in two minutes.
_MAX_REVISIONS = 60_000
_TIMEOUT_SECONDS = 20.0
#: Maps a store key to its cache and its key there.
type Locate = Callable[[str], tuple[ResourceCache | None, str]]


class Backfill:
    """Reads old changes for all resources at once, on behalf of the watches that need them."""

    def __init__(self, store: Store, caches: dict[str, ResourceCache], locate: Locate) -> None:
        self._store = store
        self._caches = caches
        self._locate = locate
        self._lock = asyncio.Lock()
        self._requested_revisions: set[int] = set()
        self._floor = 0  # no watch can resume from an earlier revision

    def loaded(self, revision: int) -> None:
        """Note that the caches have been listed at ``revision``."""
        self._floor = revision - _MAX_REVISIONS

    async def extend(self, cache: ResourceCache, since: int) -> None:
        """Make the cache's history reach back to ``since`` if possible. If not, the watch will get 410."""
        if not self._can_extend(cache, since):
            return
        self._requested_revisions.add(since)
        async with self._lock:
            while self._can_extend(cache, since):
                start = min(revision for revision in (since, *self._requested_revisions) if revision >= self._floor)
                self._requested_revisions.clear()
                try:
                    async with asyncio.timeout(_TIMEOUT_SECONDS):
                        await self._read(start, cache.history.start)
                except Compacted as error:
                    self._floor = max(start + 1, error.compact_revision)
                except (EtcdError, StatusError, TimeoutError) as error:
                    log.warning("cannot read the store's history, so clients will relist: %s", str(error) or "timeout")
                    self._floor = cache.history.start

    def _can_extend(self, cache: ResourceCache, since: int) -> bool:
        history = cache.history
        is_served = self._caches.get(cache.resource.storage_prefix) is cache
        oldest = max(self._floor, history.start - _MAX_REVISIONS)
        return history.extensible and is_served and oldest <= since < history.start

    async def _read(self, since: int, until: int) -> None:
        """Prepend the changes after ``since`` to every history that starts between ``since`` and ``until``."""
        starts = {cache: cache.history.start for cache in self._caches.values() if since < cache.history.start <= until}
        changes_by_cache: dict[ResourceCache, list[Change]] = {
            cache: [] for cache in starts if cache.history.extensible
        }
        async with self._store.history(since + 1) as watch:
            # A later change will end this loop, because every API server renews its endpoint lease.
            async for batch in watch:
                for event in batch.events:
                    owner, key = self._locate(self._store.relative(event.kv.key))
                    if owner in changes_by_cache and event.kv.mod_revision <= starts[owner]:
                        changes_by_cache[owner].append(_change(owner, key, event))
                if batch.events and batch.revision >= until:
                    break
                await next_turn()
        for cache, changes in changes_by_cache.items():
            if cache.history.extensible and cache.history.start == starts[cache]:
                cache.history.prepend(changes, since)


def _change(cache: ResourceCache, key: str, event: Event) -> Change:
    new = event.kv
    old = event.prev_kv
    if old is None and new.version != 1:
        raise Compacted("OUT_OF_RANGE", "the previous value has been compacted", compact_revision=new.mod_revision)
    entry = cache.entry(key, new.value, new.mod_revision) if event.type == "PUT" else None
    previous = None if old is None else cache.entry(key, old.value, old.mod_revision)
    return Change(key, entry, previous, new.mod_revision, current_world().monotonic())
