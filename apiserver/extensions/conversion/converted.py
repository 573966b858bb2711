"""A watch cache and a store that present custom resources in a version other than the stored one.

The cache follows the cache of stored objects and converts each change once, in order, for all readers and watchers
of its version. It starts with the first request for that version. A read waits until everything that it must see is
converted. If that fails, the watches end, and gets and lists read the store, so that they fail only for the objects
that they ask for.

The webhook may be upgraded or go down at any time. So while the cache holds objects that it has converted, only watches
and reads with a resourceVersion use it.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any, override

import orjson

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.cacher import Cacher, Change, Entry, ResourceCache, Watcher
from minik8s.apiserver.cacher.backfill import Backfill
from minik8s.apiserver.extensions.codec import load
from minik8s.apiserver.storage import Codec, KeyValue, Page, RevisionConflict
from minik8s.apiserver.storage.interface import EndpointStore

log = logging.getLogger(__name__)
type Convert = Callable[[list[Object], str], Awaitable[list[Object]]]
type Read = Callable[[Object], Object]
#: The most changes that wait for a reader. After that, the next reader converts all objects again.
_MAX_UNREAD = 1000


class RawCodec(Codec):
    """A codec that leaves each object in the version it was stored in; the body carries ``apiVersion`` after the
    metadata.
    """

    __slots__ = ()

    @override
    def encode(self, obj: Object) -> bytes:
        metadata = {k: v for k, v in obj["metadata"].items() if k != "resourceVersion"}
        rest = {k: v for k, v in obj.items() if k not in ("kind", "apiVersion", "metadata")}
        return orjson.dumps({"kind": self.kind, "apiVersion": obj["apiVersion"], "metadata": metadata, **rest})

    @override
    def body(self, value: bytes, revision: int) -> bytes:
        obj = load(value)
        del obj["kind"]
        metadata = {"resourceVersion": str(revision), **obj.pop("metadata")}
        return orjson.dumps({"metadata": metadata, **obj})[1:]

    @override
    def decode_body(self, body: bytes) -> Object:
        return {"kind": self.kind, **orjson.loads(b"{" + body)}


class _Target(ResourceCache):
    """The cache of converted objects. It refuses watches until it is loaded, and reports each new one."""

    loaded = False
    on_watch: Callable[[], None]

    @override
    def watch(self, *args: Any, **kwargs: Any) -> Watcher:
        if not self.loaded:
            raise StatusError(410, "Expired", "too old resource version: nothing has been converted yet")
        watcher = super().watch(*args, **kwargs)
        self.on_watch()
        return watcher


class _ConvertedBackfill(Backfill):
    """Extends a converted cache's history by converting that of ``source``, which ``stored`` extends from the store.

    ``lock`` must be held to change the converted cache.
    """

    def __init__(
        self,
        stored: Backfill,
        source: ResourceCache,
        lock: asyncio.Lock,
        convert: Callable[[list[Object]], Awaitable[list[Object]]],
    ) -> None:
        self._stored = stored
        self._source = source
        self._lock = lock
        self._convert = convert

    @override
    async def extend(self, cache: ResourceCache, since: int) -> None:
        await self._stored.extend(self._source, since)
        async with self._lock:
            start = cache.history.start
            if not self._source.history.start <= since < start:
                return
            changes = [change for change in self._source.history.after(since) if change.revision <= start]
            entries: dict[Entry, None] = {}  # an ordered set
            for change in changes:
                entries |= dict.fromkeys(entry for entry in (change.entry, change.previous) if entry is not None)
            objects = await self._convert([self._source.codec.decode_body(entry.body) for entry in entries])
            if cache.history.start != start:  # it has expired meanwhile
                return
            converted: dict[Entry | None, Entry | None] = {None: None}
            for entry, obj in zip(entries, objects, strict=True):
                converted[entry] = cache.entry(entry.key, cache.codec.encode(obj), entry.revision)
            earlier = [Change(c.key, converted[c.entry], converted[c.previous], c.revision, c.at) for c in changes]
            cache.history.prepend(earlier, since)


class ConvertedCacher(Cacher):
    """A ``Cacher`` that serves one converted version of a custom kind. ``read`` prunes each converted object."""

    def __init__(
        self, cacher: Cacher, source: ResourceCache, row: Resource, fields: Any, convert: Convert, read: Read
    ) -> None:
        self._cacher = cacher
        self._source = source
        self._convert = convert
        self._read = read
        self._api_version = row.api_version
        self.target = _Target(replace(row, storage_version=""), fields)
        self.target.on_watch = self._start_dispatch
        self._changes: deque[Change] = deque()
        self._converted_keys: set[str] = set()  # of the objects that are stored in another version
        self._resets = 0
        self._draining = False
        self._stale = False
        self._following = False
        self._lock = asyncio.Lock()
        self._task: asyncio.Task[None] | None = None
        self._converted_until = 0
        self.backfill = _ConvertedBackfill(cacher.backfill, source, self._lock, self._to_target_version)

    @override
    def cache(self, resource: Resource) -> ResourceCache:
        return self.target

    def needs_conversion(self) -> bool:
        """Return whether some cached object is stored in another version."""
        return bool(self._converted_keys)

    @property  # type: ignore[explicit-override]  # mypy misses it beside a setter
    @override
    def revision(self) -> int:
        is_behind = self._stale or self._changes
        return self._converted_until if is_behind else self._cacher.revision

    @revision.setter
    def revision(self, value: int) -> None:
        raise AttributeError("follows another cache")

    @override
    async def consistent(self) -> int:
        await self._cacher.consistent()
        await self._catch_up()
        return self.revision

    @override
    async def wait_for(self, revision: int) -> None:
        await self._cacher.wait_for(revision)
        await self._catch_up()

    def close(self, *, drain: bool = False) -> None:
        """Stop following the source cache and end the watches; call when the CRD changes or is deleted.

        With ``drain``, the watches first get the pending changes, unless their conversion fails.
        """
        if self._following:
            self._source.listeners.remove(self._changed)
        if drain and self._task is not None:
            self._draining = True
            return
        if self._task is not None:
            self._task.cancel()
        self.target.close_watchers()

    def _changed(self, change: Change | None) -> None:
        has_no_readers = not self.target.watchers and not self._lock.locked()
        if change is None or (has_no_readers and len(self._changes) >= _MAX_UNREAD):
            self._reset()
        else:
            self._changes.append(change)
        self._start_dispatch()

    def _reset(self) -> None:
        """Make the next reader convert all objects again."""
        self._stale = True
        self._resets += 1
        self._changes.clear()

    def _start_dispatch(self) -> None:
        if self._task is None and self.target.watchers:
            self._task = asyncio.create_task(self._dispatch_pending(), name=f"conversion to {self._api_version}")

    async def _dispatch_pending(self) -> None:
        """Convert and deliver pending changes to watchers until none remain. End the watches if that fails."""
        try:
            while self._stale or self._changes:
                await self._catch_up()
        except StatusError as error:
            log.warning("%s", error.message)
            self.target.close_watchers()
        finally:
            self._task = None
            if self._draining:
                self.target.close_watchers()

    async def _catch_up(self) -> None:
        """Convert the changes made so far. Later ones are not awaited: under steady writes there always are some."""
        goal = self._cacher.revision
        if not self._following:
            self._following = True
            self._stale = True
            self._source.listeners.append(self._changed)
        async with self._lock:
            while self._stale or (self._changes and self._converted_until < goal):
                try:
                    await (self._load() if self._stale else self._apply_pending())
                except StatusError:
                    self.is_incomplete = True
                    self._reset()  # the webhook may never accept a pending change, or answer otherwise once repaired
                    raise
            self.is_incomplete = False

    @override
    async def _load(self) -> None:
        """Convert all objects. The target stays stale if this fails or is cancelled, or if the source is reset."""
        entries = self._source.entries()
        revision = self._cacher.revision
        resets = self._resets
        self._changes.clear()  # the entries include them
        objects, converted = await self._convert_entries(entries)
        if self._resets == resets:
            self._converted_keys = {entry.key for entry in converted}
            encode = self.target.codec.encode
            items = [(e.key, encode(obj), e.revision) for e, obj in zip(entries, objects, strict=True)]
            self.target.load(items, revision)
            self.target.loaded = True
            self._stale = False
            self._converted_until = revision

    async def _apply_pending(self) -> None:
        """Convert the pending changes and apply them to the target, in order."""
        changes = list(self._changes)
        revision = self._cacher.revision
        entries = [change.entry for change in changes if change.entry is not None]
        results, converted = await self._convert_entries(entries)
        if self._stale:
            return
        objects = iter(results)
        for change in changes:
            self._changes.popleft()
            if change.entry in converted:
                self._converted_keys.add(change.key)
            else:
                self._converted_keys.discard(change.key)
            if change.entry is None:
                self.target.remove(change.key, change.revision)
            else:
                self.target.put(change.key, self.target.codec.encode(next(objects)), change.revision)
        self._converted_until = revision

    async def _convert_entries(self, entries: list[Entry]) -> tuple[list[Object], set[Entry]]:
        """Return the entries' objects in the target version, and the entries that are in another one."""
        stored = [self._source.codec.decode_body(entry.body) for entry in entries]
        pairs = zip(entries, stored, strict=True)
        converted = {entry for entry, obj in pairs if obj["apiVersion"] != self._api_version}
        return await self._to_target_version(stored), converted

    async def _to_target_version(self, objects: list[Object]) -> list[Object]:
        return [self._read(obj) for obj in await self._convert(objects, self._api_version)]


class ConvertingStore:
    """Wraps a store, and converts objects between the storage version and that of ``codec`` on each read and write."""

    def __init__(
        self, store: EndpointStore, codec: Codec, raw: RawCodec, stored: str, convert: Convert, read: Read
    ) -> None:
        self.prefix = store.prefix
        self._store = store
        self._codec = codec
        self._raw = raw
        self._stored = stored
        self._convert = convert
        self._read = read

    async def get(self, key: str) -> KeyValue | None:
        item = await self._store.get(key)
        return None if item is None else (await self._to_served([item]))[0]

    async def range(self, prefix: str, *, start: str = "", revision: int = 0, limit: int = 0) -> Page:
        page = await self._store.range(prefix, start=start, revision=revision, limit=limit)
        return page._replace(items=await self._to_served(page.items))

    async def create(self, key: str, value: bytes, **more: Any) -> int:
        return await self._store.create(key, await self._to_store(value), **more)

    async def replace(self, key: str, value: bytes, revision: int, **more: Any) -> int:
        try:
            return await self._store.replace(key, await self._to_store(value), revision, **more)
        except RevisionConflict as changed:
            raise await self._convert_conflict(changed) from None

    async def delete(self, key: str, revision: int, **more: Any) -> int:
        try:
            return await self._store.delete(key, revision, **more)
        except RevisionConflict as changed:
            raise await self._convert_conflict(changed) from None

    def is_stale(self, key: str) -> bool:
        return self._store.is_stale(key)

    async def holds(self, key: str, value: bytes) -> bool:
        return await self._store.holds(key, await self._to_store(value))

    async def in_own_version(self, obj: Object) -> Object:
        (converted,) = await self._convert([obj], self._codec.api_version)
        return self._read(converted)

    async def read_back(self, obj: Object) -> Object:
        """Return an object as it is read once it is stored: defaulted, and without what the storage version lacks."""
        (stored,) = await self._convert([obj], self._stored)
        return await self.in_own_version(stored)

    async def _convert_conflict(self, changed: RevisionConflict) -> RevisionConflict:
        return changed if changed.current is None else RevisionConflict((await self._to_served([changed.current]))[0])

    async def _to_store(self, value: bytes) -> bytes:
        (obj,) = await self._convert([orjson.loads(value)], self._stored)
        return self._raw.encode(obj)

    async def _to_served(self, items: list[KeyValue]) -> list[KeyValue]:
        objects = [load(item.value) for item in items]
        for item, obj in zip(items, objects, strict=True):
            obj["metadata"]["resourceVersion"] = str(item.revision)
        objects = await self._convert(objects, self._codec.api_version)
        return [
            stored_item._replace(value=self._codec.encode(self._read(obj)))
            for stored_item, obj in zip(items, objects, strict=True)
        ]
