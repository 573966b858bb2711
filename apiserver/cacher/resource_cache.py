"""The watch cache of one resource: its objects in key order, and a window of recent changes for watches that resume.

Everything here runs synchronously on the event loop: a change is applied and handed to every watcher in one step, so
no lock is needed and a watch that starts between two changes misses none.

An ``Entry`` is one object as JSON bytes (``body``), decoded only on demand. A ``Change`` says that ``entry`` replaced
``previous``, and one of them is None for a creation or a deletion. A ``Term`` is an index's name and a value, such as
``("spec.nodeName", "node-1")``. A ``Snapshot`` lets the pages of one list share a revision.
"""

import sys
from collections import Counter, defaultdict
from collections.abc import Callable
from typing import Any

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.cacher.contents import Contents
from minik8s.apiserver.cacher.encodings import Encodings
from minik8s.apiserver.cacher.entry import Attributes, Change, Entry, Fields
from minik8s.apiserver.cacher.history import History
from minik8s.apiserver.cacher.index import LABELS, NODE_NAME, Term, node_names
from minik8s.apiserver.cacher.snapshot import Snapshot
from minik8s.apiserver.cacher.sortedkeys import SortedKeys, scope_range
from minik8s.apiserver.cacher.watcher import Matches, Outbox, Representation, Watcher
from minik8s.apiserver.storage.codec import Codec
from minik8s.componentbase import handlererrors
from minik8s.util.world import current_world

#: The history keeps between this many changes and that many.
WINDOW_MIN = 512
WINDOW_MAX = 20_000
#: The age up to which more than the minimum are kept.
WINDOW_SECONDS = 75.0
#: The history's size limit in bytes; a client may update a one-megabyte object many times a second.
WINDOW_BYTES = 64 << 20
#: The history of a large resource may exceed those limits, up to one change and this many bytes for each object: it
#: must outlast a client's relist.
_WINDOW_BYTES_AN_OBJECT = 2048
#: The age at which any change leaves the history, and an unused index is dropped. The store may compact it by then.
_IDLE_SECONDS = 300.0
_SNAPSHOTS = 32
_NAME = "metadata.name"


class ResourceCache:
    """The watch cache of the objects below one storage prefix. Keys are ``namespace/name`` or ``name``."""

    def __init__(
        self, resource: Resource, fields: Fields, outbox: Outbox | None = None, codec: Codec | None = None
    ) -> None:
        self.resource = resource
        self.prefix = resource.storage_prefix + "/"
        self.codec = codec or Codec(resource)
        self.fields = fields
        self.contents = Contents(resource)
        self.history = History(self._tags)
        self.encodings: defaultdict[object, Encodings] = defaultdict(Encodings)
        """The objects that clients have recently asked for in protobuf, by the key of the representation."""
        self._snapshots: dict[int, Snapshot] = {}
        self._watchers: dict[str, dict[Watcher, None]] = {}
        self._outbox = outbox or Outbox()
        self._by_term: dict[Term, dict[Watcher, None]] = {}
        self._watched_indexes: Counter[str] = Counter()
        self.listeners: list[Callable[[Change | None], None]] = []
        """Callbacks for in-process indexes: called with each applied change, and with None after a relist."""

    def __len__(self) -> int:
        return len(self.contents.entries)

    @property
    def watchers(self) -> int:
        """The number of open watches."""
        return sum(map(len, self._watchers.values())) + self._watched_indexes.total()

    # --- reading

    def get(self, key: str) -> Entry | None:
        """Return the object with this key, or None."""
        return self.contents.entries.get(key)

    def entries(self, scope: str = "", term: Term | None = None) -> list[Entry]:
        """Return cached objects in key order: all for an empty ``scope``, those of ``namespace/``, or the one with that
        exact key. With ``term``, objects that do not satisfy it may be left out.
        """
        entries = self.contents.entries
        return [entries[key] for key in self.candidates(term).take(*scope_range(scope), sys.maxsize)]

    def candidates(self, term: Term | None) -> SortedKeys:
        """Return the keys of the objects that may satisfy ``term``: from its index if there is one, else all keys."""
        index = term and self.contents.index(*term)
        if term is None or not index:
            return self.contents.keys
        index.used_at = current_world().monotonic()
        _, value = term
        return index.keys(value)

    def attributes(self, entry: Entry) -> Attributes:
        """Return an entry's labels and selectable fields."""
        return entry.attributes(self.codec, self.fields)

    def snapshot(self, revision: int) -> Snapshot:
        """Return the snapshot at ``revision``, which the cache must have reached: a kept one, or a new one."""
        return self._snapshots.get(revision) or Snapshot(revision)

    def keep_snapshot(self, snapshot: Snapshot) -> None:
        """Keep a snapshot for the next page of a list."""
        snapshot.used_at = current_world().monotonic()
        self._snapshots.pop(snapshot.revision, None)
        self._snapshots[snapshot.revision] = snapshot
        if len(self._snapshots) > _SNAPSHOTS:
            del self._snapshots[next(iter(self._snapshots))]

    # --- changes, called by the cacher

    def entry(self, key: str, value: bytes, revision: int) -> Entry:
        """Convert a stored value to a cache entry."""
        return Entry(key, self.codec.body(value, revision), revision)

    def load(self, items: list[tuple[str, bytes, int]], revision: int) -> None:
        """Replace the content by a list of ``(key, value, revision)`` taken at ``revision``; see ``replace``."""
        contents = Contents(self.resource)
        for key, value, mod_revision in items:
            contents.put(key, self.entry(key, value, mod_revision))
        self.replace(contents, revision)

    def replace(self, contents: Contents, revision: int) -> None:
        """Replace the content by that at ``revision``. Open watches are closed, because they may have missed events."""
        self.close_watchers()
        self.contents = contents
        self.history.reset(revision)
        self._snapshots.clear()
        for listener in self.listeners:
            if not self._notify(listener, None):
                # One object may have kept the listener from all that follow it.
                now = current_world().monotonic()
                for entry in self.entries():
                    self._notify(listener, Change(entry.key, entry, None, entry.revision, now))

    def _notify(self, listener: Callable[[Change | None], None], change: Change | None) -> bool:
        """Call a listener, and return whether it succeeded."""
        try:
            listener(change)
        except Exception as error:
            handlererrors.report(self.resource.plural, change.key if change else "(all)", "cache listener", error)
            return False
        return True

    def put(self, key: str, value: bytes, revision: int) -> None:
        """Apply the creation or update of an object, given its stored value."""
        entry = self.entry(key, value, revision)
        previous = self.contents.put(key, entry)
        self._dispatch(Change(key, entry, previous, revision, current_world().monotonic()))

    def remove(self, key: str, revision: int) -> None:
        """Apply the deletion of an object."""
        previous = self.contents.put(key, None)
        if previous is not None:
            self._dispatch(Change(key, None, previous, revision, current_world().monotonic()))

    def expire(self) -> None:
        """Release old changes and unused snapshots and indexes. Call periodically, since no further write may come."""
        now = current_world().monotonic()
        history = self.history
        contents = self.contents
        self._trim(now)
        while history.changes and history.changes[0].at < now - _IDLE_SECONDS:
            history.evict()
        history.drop_index()
        self._snapshots = {
            revision: snapshot
            for revision, snapshot in self._snapshots.items()
            if snapshot.used_at >= now - WINDOW_SECONDS
        }
        contents.indexes = {
            name: index for name, index in contents.indexes.items() if index.used_at >= now - _IDLE_SECONDS
        }
        contents.shrink()

    def _trim(self, now: float) -> None:
        while self._history_too_long(now):
            self.history.evict()

    def _history_too_long(self, now: float) -> bool:
        changes = self.history.changes
        objects = len(self.contents.entries)
        if self.history.size > max(WINDOW_BYTES, objects * _WINDOW_BYTES_AN_OBJECT):
            return True
        if len(changes) <= WINDOW_MIN:
            return False
        return changes[0].at < now - WINDOW_SECONDS or len(changes) > max(WINDOW_MAX, objects)

    def _dispatch(self, change: Change) -> None:
        """Pass an applied change to the listeners, the history and the watchers."""
        if change.previous is not None:
            for encodings in self.encodings.values():
                encodings.discard(change.previous.body)
        for listener in self.listeners:
            self._notify(listener, change)
        self.history.changes.append(change)
        self.history.size += change.size
        self._trim(change.at)
        attributes = self.attributes
        rebody = self._rebody
        for watcher in self._interested(change):
            try:
                watcher.offer(change, attributes, rebody)
            except Exception as error:
                handlererrors.report(self.resource.plural, change.key, "watch", error)
                watcher.close()  # its client must not go on without the event
        change.encoded.clear()  # a watch that resumes later encodes again; the window stays small

    def _rebody(self, entry: Entry, revision: int) -> bytes:
        """Return an entry's body with another resourceVersion: a DELETED event carries that of the deletion.

        A client resumes from its last event. If a pod written at 40 is deleted at 90, then 40 would send it back.
        """
        return self.codec.rebody(entry.body, revision)

    def _interested(self, change: Change) -> list[Watcher]:
        """Return the watchers whose scope and index include the changed object."""
        key = change.key
        namespace, slash, name = key.rpartition("/")
        watchers: list[Watcher] = []
        for scope in ("", namespace + "/", key) if slash else ("", key):
            watchers += self._watchers.get(scope, ())
        if self._by_term:
            for term in self._terms(change, name):
                if term in self._by_term:
                    watchers += [watcher for watcher in self._by_term[term] if key.startswith(watcher.scope)]
        return watchers

    def _terms(self, change: Change, name: str) -> dict[Term, None]:
        """Return the terms that the old or the new object satisfies, for the indexes that watchers use.

        If a pod's label changes from ``app=a`` to ``app=b``, the watchers of the first need a DELETED event, and those
        of the second an ADDED.
        """
        terms: dict[Term, None] = {}
        for index in self._watched_indexes:
            if index == _NAME:
                terms[index, name] = None  # the key has it, so the object is not decoded
                continue
            for entry in filter(None, (change.entry, change.previous)):
                for value in index_values(index, self.attributes(entry)):
                    terms[index, value] = None
        return terms

    def _tags(self, change: Change) -> set[str]:
        """Return the history's tags for a change: its key, its namespace's scope, and its nodes."""
        tags = {change.key, change.key.rpartition("/")[0] + "/"}
        if self.contents.by_node is not None:
            for entry in (change.entry, change.previous):
                tags.update(node_names(entry) if entry is not None else ())
        return tags

    # --- watching

    def watch(
        self,
        scope: str,
        matches: Matches | None,
        representation: Representation,
        since: int | None,
        index: Term | None = None,
    ) -> Watcher:
        """Start a watch: register and return a watcher that begins with the events after revision ``since``.

        - ``scope``: empty for all objects, ``namespace/`` for one namespace, or one object's key.
        - ``matches``: the label and field selector as a predicate, or None.
        - ``since``: if None, the watcher first gets every object as ADDED; if in the future, earlier events are
          skipped.
        - ``index``: a field or label value that ``matches`` always requires. The watcher then costs nothing while
          other objects change, which keeps one watch per kubelet cheap.

        Raise 410 if the event history does not reach back to ``since``.
        """
        # Nothing waits between taking the backlog and registering, so each change is in exactly one of the two.
        watcher = Watcher(scope, matches, representation, self._forget, self._outbox, since or 0)
        if since is None:
            watcher.begin_with_objects(self.entries(scope, index), self.attributes)
        else:
            watcher.begin_with_changes(self._missed(scope, since, index), self.attributes, self._rebody)
        if index is not None and (not scope or scope.endswith("/")):
            watcher.index = index
            self._by_term.setdefault(index, {})[watcher] = None
            index_name, _ = index
            self._watched_indexes[index_name] += 1
        else:
            self._watchers.setdefault(scope, {})[watcher] = None
        return watcher

    def _missed(self, scope: str, since: int, index: Term | None) -> list[Change]:
        """Return the changes in a watch's scope after revision ``since``. Raise 410 if the history starts later."""
        history = self.history
        if since < history.start:
            raise StatusError(410, "Expired", f"too old resource version: {since} ({history.start})")
        index_name, value = index or ("", "")
        node = value if index_name == NODE_NAME and self.contents.by_node is not None else ""
        tag = node or scope
        changes = history.tagged(tag, since) if tag else history.after(since)
        return [change for change in changes if _in_scope(change.key, scope)] if scope else changes

    def _forget(self, watcher: Watcher) -> None:
        if watcher.index is not None:
            _unregister(self._by_term, watcher.index, watcher)
            index_name, _ = watcher.index
            self._watched_indexes -= Counter([index_name])
        else:
            _unregister(self._watchers, watcher.scope, watcher)

    def close_watchers(self) -> None:
        """End all open watches."""
        for watchers in [*self._watchers.values(), *self._by_term.values()]:
            for watcher in list(watchers):
                watcher.close()


def index_values(name: str, attributes: Attributes) -> list[str]:
    """Return an object's values in the index ``name``, which is a selectable field or ``LABELS``."""
    if name == LABELS:
        return [f"{key}={value}" for key, value in attributes.labels.items()]
    return [attributes.fields.get(name, "")]


def _in_scope(key: str, scope: str) -> bool:
    return key.startswith(scope) if scope.endswith("/") else key == scope


def _unregister(registry: dict[Any, dict[Watcher, None]], key: Any, watcher: Watcher) -> None:
    watchers = registry.get(key)
    if watchers is not None:
        watchers.pop(watcher, None)
        if not watchers:
            del registry[key]
