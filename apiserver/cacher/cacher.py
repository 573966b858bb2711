"""The watch cache of all resources: lists the store once, then follows one watch on the whole prefix.

One watch gives one progress counter: every change up to ``revision`` has been applied, whatever its resource. A
consistent read fetches the store's revision with a linearizable read, shared by concurrent requests, and waits until
the cache reaches it; usually it already has.
"""

import asyncio
import heapq
import itertools
import logging
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterable
from typing import Any, NamedTuple

from minik8s.apimachinery import stringcache
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.cacher.backfill import Backfill
from minik8s.apiserver.cacher.contents import Contents
from minik8s.apiserver.cacher.entry import Fields
from minik8s.apiserver.cacher.resource_cache import ResourceCache
from minik8s.apiserver.cacher.watcher import Outbox
from minik8s.apiserver.storage.store import KeyValue, Page, Store
from minik8s.apiserver.storage.undecryptable import ENCRYPTED, Undecryptable, unconfigured
from minik8s.componentbase import handlererrors
from minik8s.etcd_raft.client import Compacted, EtcdError, WatchBatch
from minik8s.util.retrylog import RetryLog

log = logging.getLogger(__name__)

#: How long a read waits for the cache to reach a revision, as upstream.
WAIT_SECONDS = 3.0
#: How often a waiting read requests a progress notification.
NUDGE_SECONDS = 0.05
_PAGE = 2000
_EXPIRE_SECONDS = 30.0
#: The changes applied before other tasks get a turn.
_SLICE = 200


class _WaitingRead(NamedTuple):
    revision: int
    order: int  # breaks ties in the heap, since futures cannot be compared
    reached: asyncio.Future[None]


class Cacher:
    """Holds the watch caches of all resources and feeds them from the store. ``run`` continues until cancelled."""

    #: Whether some object cannot be brought into the cache, so that gets and lists must read the store.
    is_incomplete = False

    def __init__(self, store: Store, resources: Iterable[tuple[Resource, Fields]]) -> None:
        self.store = store
        self.revision = 0
        self.ready = asyncio.Event()
        self.behind: str | None = "waiting for the first list"
        """Why the cache may be stale, or None while the watch on the store is healthy."""
        self.undecryptable: str | None = None
        """The store key of an object that stops the list, because this server lacks its encryption key."""
        self.caches: dict[str, ResourceCache] = {}
        self._nested: Counter[str] = Counter()  # first segment -> number of two-segment prefixes that start with it
        self.outbox = Outbox()
        # Reads older changes from the store for a watch that starts before the cache's history does.
        self.backfill = Backfill(store, self.caches, self._locate)
        self.listing = asyncio.Lock()
        self.unclaimed: dict[str, list[KeyValue]] | None = None
        """The items of the last full list whose prefix has no cache yet, by first key segment. Custom resources load
        from here instead of listing again. Reset to None at the next change.
        """
        for resource, fields in resources:
            if resource.stored and resource.storage_prefix not in self.caches:
                self.keep(ResourceCache(resource, fields, self.outbox))
        self._waiting: list[_WaitingRead] = []
        self._order = itertools.count()
        self._revision_requests: list[asyncio.Future[int]] = []
        self._fetching: asyncio.Task[None] | None = None
        self._watch: Any = None
        self._nudging: asyncio.Task[None] | None = None
        self._marked = 0  # the revision of the last Store.mark_progress
        self.on_change: list[Callable[[str], None]] = []
        """Called with the key of each change outside all resources' prefixes, such as other API servers' leases."""
        self.on_expiry: list[Callable[[], None]] = [stringcache.clear]
        """Called twice a minute to clear memos, whose entries would otherwise outlive their namespaces and users."""
        self.on_other_key: list[Callable[[KeyValue], None]] = []
        """Called with each listed or changed key that has no cache; a deletion has an empty value."""

    def cache(self, resource: Resource) -> ResourceCache:
        """Return the watch cache of a resource."""
        return self.caches[resource.storage_prefix]

    def keep(self, cache: ResourceCache) -> None:
        """Feed a loaded cache with the changes of its resource from now on."""
        prefix = cache.resource.storage_prefix
        self.caches[prefix] = cache
        if "/" in prefix:
            self._nested[prefix.partition("/")[0]] += 1

    def drop(self, cache: ResourceCache) -> None:
        """Remove a resource's cache and end its watches."""
        prefix = cache.resource.storage_prefix
        del self.caches[prefix]
        self._nested -= Counter([prefix.partition("/")[0]])
        cache.close_watchers()

    # --- following the store

    async def run(self) -> None:
        """Keep the caches current until cancelled."""
        expiring = asyncio.create_task(self._expire(), name="watch cache expiry")
        try:
            await self._load_and_follow()
        finally:
            expiring.cancel()

    async def _expire(self) -> None:
        while True:
            await asyncio.sleep(_EXPIRE_SECONDS)
            for cache in self.caches.values():
                cache.expire()
            # A read that has given up on a revision in the far future would stay in the heap for ever.
            self._waiting = sorted(read for read in self._waiting if not read.reached.done())
            for clear in self.on_expiry:
                clear()

    async def _load_and_follow(self) -> None:
        retries = RetryLog(log)
        while True:
            try:
                await self._load()
                await self._follow()
            except Compacted:
                log.warning("the watch cache's revision was compacted; relisting")
            except (EtcdError, StatusError) as error:
                if isinstance(error, Undecryptable):
                    self.undecryptable = error.key
                self.behind = f"the store does not answer: {error}"
                retries.failed("the store does not answer", error, logging.WARNING)
                await asyncio.sleep(0.2)

    async def _load(self) -> None:
        """List the store into new contents, and swap them in without a wait, so that no read sees half a list."""
        async with self.listing:
            loaded = {cache: Contents(cache.resource) for cache in self.caches.values()}
            unclaimed: dict[str, list[KeyValue]] = {}
            async for page in self._pages(""):
                for item in page.items:
                    cache, key = self._locate(item.key)
                    if cache is not None:
                        if item.value.startswith(ENCRYPTED):
                            raise unconfigured(self.store.prefix + item.key)
                        loaded[cache].put(key, cache.entry(key, item.value, item.revision))
                    else:
                        unclaimed.setdefault(item.key.partition("/")[0], []).append(item)
                        for on_other_key in self.on_other_key:
                            _notify(on_other_key, item.key, item)
            self.unclaimed = unclaimed
            self.undecryptable = None
            self._advance(page.revision)
            self.backfill.loaded(page.revision)
            for cache, contents in loaded.items():
                cache.replace(contents, page.revision)
                cache.history.extensible = True  # backfill may now add older changes

    async def listed(self, prefix: str) -> tuple[list[KeyValue], int]:
        """List all keys below a prefix, page by page, at one revision; return them and that revision."""
        pages = [page async for page in self._pages(prefix)]
        return [item for page in pages for item in page.items], pages[0].revision

    async def _pages(self, prefix: str) -> AsyncIterator[Page]:
        """Yield the pages of a list, all with the revision of the first. The store reads one page ahead."""
        page = await self.store.range(prefix, limit=_PAGE)
        revision = page.revision
        while page.more:
            start = page.items[-1].key + "\0"
            next_page = asyncio.ensure_future(self.store.range(prefix, start=start, revision=revision, limit=_PAGE))
            try:
                await asyncio.sleep(0)  # start the call
                await asyncio.sleep(0)  # write it to the socket
                yield page
                page = (await next_page)._replace(revision=revision)
            finally:
                next_page.cancel()
        yield page

    async def _follow(self) -> None:
        # The list was the state at one revision, say 100. A watch from 101 neither misses a change nor repeats one,
        # however long the list took.
        async with self.store.watch(self.revision + 1) as watch:
            self._watch = watch
            self.behind = None
            self.ready.set()
            try:
                applied = 0
                async for batch in watch:
                    self._apply(batch)
                    applied += len(batch.events)
                    if applied >= _SLICE:  # queued batches arrive without a wait
                        applied = 0
                        await asyncio.sleep(0)
            finally:
                self._watch = None

    def _apply(self, batch: WatchBatch) -> None:
        self.unclaimed = None
        for event in batch.events:
            kv = event.kv
            store_key = self.store.relative(kv.key)
            cache, key = self._locate(store_key)
            if cache is None:
                for listener in self.on_change:
                    _notify(listener, store_key, store_key)
                for on_other_key in self.on_other_key:
                    _notify(on_other_key, store_key, KeyValue(store_key, kv.value, kv.mod_revision))
            elif event.type == "PUT":
                cache.put(key, kv.value, kv.mod_revision)
            else:
                cache.remove(key, kv.mod_revision)
        self._advance(batch.revision)  # only now: the events of a transaction share one revision

    def _locate(self, key: str) -> tuple[ResourceCache | None, str]:
        """Return a store key's cache, if any, and its key there: ``default/web`` for ``services/specs/default/web``."""
        prefix, _, rest = key.partition("/")
        if prefix in self._nested:
            second, _, rest = rest.partition("/")
            prefix = f"{prefix}/{second}"
        return self.caches.get(prefix), rest

    def _advance(self, revision: int) -> None:
        if revision <= self.revision:
            return
        self.revision = revision
        waiting = self._waiting
        while waiting and waiting[0].revision <= revision:
            future = heapq.heappop(waiting).reached
            if not future.done():
                future.set_result(None)

    # --- consistency

    async def consistent(self) -> int:
        """Wait until the cache holds everything committed before this call, and return the cache's revision.

        A client creates a pod at revision 105, perhaps through another API server, and lists pods while this cache is
        at 103. The store reports 105 or more, so the list waits for the two missing events, and has the pod.
        """
        confirmed = await self._store_revision()
        if self.revision < confirmed:
            await self.wait_for(confirmed)
        return self.revision

    async def wait_for(self, revision: int) -> None:
        """Wait until the cache has reached ``revision``. Raise 504, as upstream, after a few seconds."""
        if self.revision >= revision:
            return
        loop = asyncio.get_running_loop()
        future: asyncio.Future[None] = loop.create_future()
        heapq.heappush(self._waiting, _WaitingRead(revision, next(self._order), future))
        deadline = loop.time() + WAIT_SECONDS
        while self.revision < revision:
            await asyncio.wait((future,), timeout=NUDGE_SECONDS)
            if future.done():
                return
            if loop.time() > deadline:
                future.cancel()
                raise too_large_resource_version(revision, self.revision)
            if self._nudging is None or self._nudging.done():
                self._nudging = asyncio.create_task(self._nudge(), name="watch progress")

    async def _nudge(self) -> None:
        """Have the watch deliver the store's revision, which no event brings if the last write was outside the prefix.

        An old etcd can answer a progress request ahead of the events. There, a write inside the prefix takes its place.
        """
        if self._watch is None or await self._watch.request_progress():
            return
        try:
            if self._marked <= self.revision and await self.store.revision() > self.revision:
                self._marked = await self.store.mark_progress()
        except StatusError as error:
            log.info("cannot advance the watch cache: %s", error)

    async def _store_revision(self) -> int:
        """Return the store's revision, read after this call began. Concurrent callers share one read."""
        future: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._revision_requests.append(future)
        if self._fetching is None:
            self._fetching = asyncio.create_task(self._fetch_revisions(), name="read index")
        return await future

    async def _fetch_revisions(self) -> None:
        try:
            while self._revision_requests:
                # Later callers wait for the next read. This one may see 104 just before their own write makes it 105.
                requests = self._revision_requests
                self._revision_requests = []
                try:
                    revision = await self.store.revision()
                except StatusError as error:
                    for future in requests:
                        if not future.done():
                            future.set_exception(StatusError(error.code, error.reason, error.message, error.details))
                else:
                    for future in requests:
                        if not future.done():
                            future.set_result(revision)
        finally:
            self._fetching = None


def _notify(listener: Callable[[Any], None], key: str, change: object) -> None:
    """Call a listener of the keys that have no cache."""
    try:
        listener(change)
    except Exception as error:
        handlererrors.report(key.partition("/")[0], key, "cache listener", error)


def too_large_resource_version(requested: int, current: int) -> StatusError:
    text = f"Timeout: Too large resource version: {requested}, current: {current}"
    details = {
        "causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}],
        "retryAfterSeconds": 1,
    }
    return StatusError(504, "Timeout", text, details)


__all__ = ["Cacher", "KeyValue", "too_large_resource_version"]
