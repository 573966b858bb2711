"""Dispatch events to watchers. Upstream: ``mvcc.watchableStore``.

A *synced* watcher has received everything up to the current revision and gets new events immediately. An *unsynced*
one (``behind``) starts in the past or has a full stream; ``catch_up`` reads its events from the store's history. A
slow reader therefore uses no memory and loses nothing.

The guarantees are etcd's: events are ordered by revision, never duplicated or skipped, and delivered in whole
revisions. No event precedes the readability of its revision, and no progress notification precedes the events it
covers.
"""

from collections.abc import Iterable
from typing import Protocol

from minik8s.etcd_raft.mvcc import wire
from minik8s.etcd_raft.mvcc.index import NO_END
from minik8s.etcd_raft.mvcc.store import Change, Store

# Limits on one catch-up batch, so that other work is not starved.
_BATCH_CHANGES = 1000
_BATCH_BYTES = 1 << 20


class Sink(Protocol):
    """The stream that receives a watcher's events. While it is ``full``, delivery pauses."""

    @property
    def full(self) -> bool: ...

    def events(self, watcher: Watcher, revision: int, events: list[bytes]) -> None:
        """Deliver the events of one or more whole revisions, ending at ``revision``."""

    def compacted(self, watcher: Watcher, revision: int) -> None:
        """Report that the watcher was cancelled because its start revision is compacted."""


class Watcher:
    """A watch on a key or range. ``next`` is the first revision not yet delivered."""

    __slots__ = (
        "end",
        "fragment",
        "id",
        "key",
        "next",
        "no_delete",
        "no_put",
        "prev_kv",
        "progress_notify",
        "quiet",
        "sink",
    )

    def __init__(self, sink: Sink, id: int, key: bytes, end: bytes, next: int) -> None:
        self.sink = sink
        self.id = id
        self.key = key
        self.end = end  # empty for a single key, and NO_END for all keys from ``key`` on
        self.next = next
        self.prev_kv = False
        self.no_put = False
        self.no_delete = False
        self.progress_notify = False
        self.fragment = False
        self.quiet = True  # no event since the last periodic progress notice

    def wants(self, change: Change) -> bool:
        key = change.key
        if not self.end:
            if key != self.key:
                return False
        elif key < self.key or (self.end != NO_END and key >= self.end):
            return False
        return not (self.no_delete if change.deleted else self.no_put)


class WatchHub:
    """Tracks all watchers of this member and dispatches events to them."""

    def __init__(self, store: Store) -> None:
        self._store = store
        # Synced watchers: those of one key by that key, the others in order of arrival.
        self._by_key: dict[bytes, dict[Watcher, None]] = {}
        self._ranges: dict[Watcher, None] = {}
        self.behind: dict[Watcher, None] = {}

    def __len__(self) -> int:
        return sum(map(len, self._by_key.values())) + len(self._ranges) + len(self.behind)

    def add(self, watcher: Watcher) -> None:
        if watcher.next > self._store.revision:
            self._sync(watcher)
        else:
            self.behind[watcher] = None

    def remove(self, watcher: Watcher) -> None:
        self.behind.pop(watcher, None)
        self._unsync(watcher)

    def is_synced(self, watcher: Watcher) -> bool:
        return watcher not in self.behind

    def synced(self) -> Iterable[Watcher]:
        yield from self._ranges
        for watchers in self._by_key.values():
            yield from watchers

    def reset(self, previous_revision: int) -> None:
        """Make all synced watchers catch up from the store's history, after a snapshot replaced the state.

        They resume after ``previous_revision``, the store's revision before the snapshot.
        """
        for watcher in list(self.synced()):
            self._unsync(watcher)
            watcher.next = max(watcher.next, previous_revision + 1)
            self.behind[watcher] = None

    def _sync(self, watcher: Watcher) -> None:
        if watcher.end:
            self._ranges[watcher] = None
        else:
            self._by_key.setdefault(watcher.key, {})[watcher] = None

    def _unsync(self, watcher: Watcher) -> None:
        if watcher.end:
            self._ranges.pop(watcher, None)
        elif (group := self._by_key.get(watcher.key)) is not None:
            group.pop(watcher, None)
            if not group:
                del self._by_key[watcher.key]

    # ---- synced watchers

    def notify(self, revision: int, changes: list[Change]) -> None:
        """Deliver the changes of a new revision to the matching synced watchers."""
        if not self._ranges and not self._by_key:
            return
        deliveries: dict[Watcher, list[bytes]] = {}
        for change in changes:
            event = None
            event_with_previous = None
            watchers: Iterable[Watcher] = self._ranges
            if (group := self._by_key.get(change.key)) is not None:
                watchers = (*self._ranges, *group)
            for watcher in watchers:
                if revision < watcher.next or not watcher.wants(change):
                    continue
                if watcher.prev_kv:
                    event_with_previous = event_with_previous or self._event(change, True)
                    deliveries.setdefault(watcher, []).append(event_with_previous)
                else:
                    event = event or self._event(change, False)
                    deliveries.setdefault(watcher, []).append(event)
        for watcher, events in deliveries.items():
            if watcher.sink.full:
                self._unsync(watcher)
                watcher.next = revision
                self.behind[watcher] = None
            else:
                watcher.next = revision + 1
                watcher.quiet = False
                watcher.sink.events(watcher, revision, events)

    def _event(self, change: Change, with_previous: bool) -> bytes:
        previous = self._store.kv_at(change.previous) if with_previous else None
        return wire.event(change.deleted, change.kv, previous)

    # ---- unsynced watchers

    def catch_up(self) -> bool:
        """Deliver one batch of history to each unsynced watcher. Return whether more can be delivered now."""
        more = False
        for watcher in list(self.behind):
            if not watcher.sink.full:
                more = self._deliver_history(watcher) or more
        return more

    def _deliver_history(self, watcher: Watcher) -> bool:
        store = self._store
        if watcher.next < store.compacted:
            del self.behind[watcher]
            watcher.sink.compacted(watcher, store.compacted)
            return False
        events: list[bytes] = []
        size = 0
        last = watcher.next - 1
        is_batch_full = False
        for count, (revision, change) in enumerate(store.changes(watcher.next, store.revision + 1)):
            if revision != last and (count >= _BATCH_CHANGES or size >= _BATCH_BYTES):
                is_batch_full = True  # stop only between revisions: one revision's events stay together
                break
            last = revision
            if watcher.wants(change):
                event = self._event(change, watcher.prev_kv)
                events.append(event)
                size += len(event)
        watcher.next = last + 1 if is_batch_full else store.revision + 1
        if not is_batch_full:
            del self.behind[watcher]
            self._sync(watcher)
        if events:
            watcher.quiet = False
            watcher.sink.events(watcher, watcher.next - 1, events)
        return is_batch_full
