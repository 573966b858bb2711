"""Reads one page of a list from the watch cache, in slices between which other requests run.

Upstream: ``Cacher.GetList``.
"""

from typing import NamedTuple

from minik8s.apiserver.cacher.entry import Entry
from minik8s.apiserver.cacher.index import LABELS, Index, Term
from minik8s.apiserver.cacher.resource_cache import ResourceCache, index_values
from minik8s.apiserver.cacher.sortedkeys import scope_range
from minik8s.apiserver.cacher.watcher import Matches
from minik8s.apiserver.timeslice import sliced
from minik8s.util.preemption import checkpoint, checkpointed
from minik8s.util.world import current_world

#: How many objects are read from the snapshot at once, with and without decoding.
_DECODED_SLICE = 250
_PLAIN_SLICE = 5000
#: A scope with fewer objects than this is scanned without an index.
_INDEX_THRESHOLD = 500


class Query(NamedTuple):
    """A list's selection: the keys in ``scope`` whose objects satisfy ``matches``. ``terms`` are conditions that every
    match meets, for choosing an index.
    """

    scope: str
    matches: Matches | None
    terms: tuple[Term, ...] = ()


class CachedPage(NamedTuple):
    """A page of a list. ``more`` says whether objects follow it in the scope; as upstream, they may all be unselected.

    ``remaining`` counts them. It is None if there is a selector, or if there are none.
    """

    entries: list[Entry]
    more: bool
    remaining: int | None


async def scan(cache: ResourceCache, revision: int, query: Query, start: str, limit: int) -> CachedPage | None:
    """Return up to ``limit`` (0: all) selected objects at ``revision``, from the key ``start`` on.

    Return None if the cache's history no longer reaches that revision.
    """
    return await sliced(_scan, cache, revision, query, start, limit)


def _scan(cache: ResourceCache, revision: int, query: Query, start: str, limit: int) -> CachedPage | None:
    first, stop = scope_range(query.scope)
    start = max(start, first)
    matches = query.matches
    snapshot = cache.snapshot(revision)
    slice_size = _DECODED_SLICE
    if matches is None:
        slice_size = min(_PLAIN_SLICE, limit) if limit else _PLAIN_SLICE
    selected: list[Entry] = []
    while snapshot.catch_up(cache.history):
        contents = cache.contents
        if limit and len(selected) >= limit:
            rest = snapshot.count(contents.entries, contents.keys, selected[limit - 1].key + "\0", stop)
            if rest:
                cache.keep_snapshot(snapshot)
            return CachedPage(selected[:limit], rest > 0, rest if rest and matches is None else None)
        keys = min(
            map(cache.candidates, query.terms),
            key=lambda candidates: candidates.count(start, stop),
            default=contents.keys,
        )
        entries, start = snapshot.read(contents.entries, keys, start, stop, slice_size)
        selected += entries if matches is None else [e for e in checkpointed(entries) if matches(cache.attributes(e))]
        if not start and (not limit or len(selected) < limit):
            return CachedPage(selected, False, None)
        checkpoint()
    return None


async def ensure_indexes(cache: ResourceCache, query: Query) -> None:
    """Build the indexes that narrow a query, until few enough candidates remain or each term has one.

    An index follows all changes until it has gone unused for some minutes.
    """
    bounds = scope_range(query.scope)
    for name, value in query.terms:
        if min(cache.candidates(term).count(*bounds) for term in query.terms) < _INDEX_THRESHOLD:
            return
        # A new schema can change a custom resource's fields without an event.
        is_stable = name == LABELS or cache.resource.definition is None
        has_index = name in cache.contents.indexes or cache.contents.index(name, value) is not None
        if is_stable and not has_index:
            await sliced(_build_index, cache, name)


def _build_index(cache: ResourceCache, name: str) -> None:
    def values(entry: Entry) -> list[str]:
        return index_values(name, entry.attributes(cache.codec, cache.fields, keep=False))

    contents = cache.contents
    start = ""
    index = Index(values)
    contents.indexes[name] = index
    try:
        while keys := contents.keys.take(start, "", _DECODED_SLICE):
            for key in checkpointed(keys):
                if entry := contents.entries.get(key):
                    index.update(key, entry, None)
            index.used_at = current_world().monotonic()
            start = keys[-1] + "\0"
        index.complete = True
    finally:
        if not index.complete:
            contents.indexes.pop(name, None)
