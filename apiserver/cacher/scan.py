"""Reads one page of a list from the watch cache, in slices between which other requests run.

Upstream: ``Cacher.GetList``.
"""

import asyncio
from typing import NamedTuple

from minik8s.apiserver.cacher.entry import Entry
from minik8s.apiserver.cacher.index import LABELS, Index, Term
from minik8s.apiserver.cacher.resource_cache import ResourceCache, index_values
from minik8s.apiserver.cacher.sortedkeys import scope_range
from minik8s.apiserver.cacher.watcher import Matches
from minik8s.componentbase.world import current_world

#: The objects in one slice, if they may have to be decoded and if not.
_DECODED = 250
_PLAIN = 5000
#: A scope with fewer objects than this is scanned without an index.
_INDEXED_FROM = 500


class Query(NamedTuple):
    """A list's selection: the keys in ``scope`` whose objects satisfy ``matches``. ``terms`` are conditions that every
    match meets, for choosing an index.
    """

    scope: str
    matches: Matches | None
    terms: tuple[Term, ...] = ()


class CachedPage(NamedTuple):
    """A page of a list. ``remaining`` counts the objects after it; it is None if that is unknown or there are none."""

    entries: list[Entry]
    more: bool
    remaining: int | None


async def scan(cache: ResourceCache, revision: int, query: Query, start: str, limit: int) -> CachedPage | None:
    """Return up to ``limit`` (0: all) selected objects at ``revision``, from the key ``start`` on.

    Return None if the cache's history no longer reaches that revision.
    """
    first, stop = scope_range(query.scope)
    start = max(start, first)
    matches = query.matches
    snapshot = cache.snapshot(revision)
    step = _DECODED
    if matches is None:
        step = min(_PLAIN, limit + 1) if limit else _PLAIN
    found: list[Entry] = []
    while snapshot.catch_up(cache.history):
        contents = cache.contents
        keys = min(map(cache.candidates, query.terms), key=lambda some: some.count(start, stop), default=contents.keys)
        entries, start = snapshot.read(contents.entries, keys, start, stop, step)
        found += entries if matches is None else [e for e in entries if matches(cache.attributes(e))]
        if limit and len(found) > limit:
            cache.keep_snapshot(snapshot)
            rest = None if matches else snapshot.count(contents.entries, contents.keys, found[limit].key, stop)
            return CachedPage(found[:limit], True, rest)
        if not start:
            return CachedPage(found, False, None)
        await asyncio.sleep(0)
    return None


async def ensure_indexes(cache: ResourceCache, query: Query) -> None:
    """Build the indexes that narrow a query, until few enough candidates remain or each term has one.

    An index follows all changes until it has gone unused for some minutes.
    """
    bounds = scope_range(query.scope)
    for name, value in query.terms:
        if min(cache.candidates(term).count(*bounds) for term in query.terms) < _INDEXED_FROM:
            return
        # A new schema can change a custom resource's fields without an event.
        stable = name == LABELS or cache.resource.definition is None
        if stable and name not in cache.contents.indexes and cache.contents.index(name, value) is None:
            await _build(cache, name)


async def _build(cache: ResourceCache, name: str) -> None:
    def values(entry: Entry) -> list[str]:
        return index_values(name, entry.attributes(cache.codec, cache.fields, keep=False))

    contents = cache.contents
    start = ""
    index = Index(values)
    contents.indexes[name] = index
    try:
        while keys := contents.keys.take(start, "", _DECODED):
            for key in keys:
                index.update(key, contents.entries[key], None)
            index.used_at = current_world().monotonic()
            start = keys[-1] + "\0"
            await asyncio.sleep(0)
        index.complete = True
    finally:
        if not index.complete:
            contents.indexes.pop(name, None)
