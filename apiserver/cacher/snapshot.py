"""A resource's objects as of one revision, read piece by piece while the cache goes on changing.

Upstream clones a B-tree for each revision (``ListFromCacheSnapshot``). Here writes pay nothing: a snapshot takes the
earlier versions of changed objects from the history when it is read.
"""

import sys
from bisect import bisect_left
from collections.abc import Mapping

from minik8s.apiserver.cacher.entry import Entry
from minik8s.apiserver.cacher.history import History
from minik8s.apiserver.cacher.sortedkeys import SortedKeys


class Snapshot:
    """The cache's entries at ``revision``. Call ``catch_up`` before reading, and again after every ``await``."""

    __slots__ = ("_changed", "_earlier", "_seen", "revision", "used_at")

    def __init__(self, revision: int) -> None:
        self.revision = revision
        self._seen = revision
        self.used_at = 0.0
        #: The entry at ``revision`` of each key that has changed since; None if the key did not exist then.
        self._earlier: dict[str, Entry | None] = {}
        self._changed = SortedKeys()

    def catch_up(self, history: History) -> bool:
        """Record the changes since the last call. Return False if some have left the history, after which the snapshot
        is unusable.
        """
        if self._seen < history.start:
            return False
        for change in history.after(self._seen):
            if change.key not in self._earlier:
                self._earlier[change.key] = change.previous
                self._changed.add(change.key)
            self._seen = change.revision
        return True

    def read(
        self, entries: Mapping[str, Entry], keys: SortedKeys, start: str, stop: str, step: int
    ) -> tuple[list[Entry], str]:
        """Return about ``step`` entries from the range ``[start, stop)``, and the next ``start`` (empty at the end).

        ``entries`` is the cache's current content, and ``keys`` all its keys or those from an index.
        """
        current = keys.take(start, stop, step)
        next_start = ""
        if len(current) == step:
            stop = current[-1] + "\0"
            next_start = stop
        changed = self._changed.take(start, stop, step)
        if not changed:
            return [entries[key] for key in current], next_start
        if len(changed) == step:
            next_start = changed[-1] + "\0"
            del current[bisect_left(current, next_start) :]
        earlier = self._earlier
        merged = (earlier[key] if key in earlier else entries[key] for key in sorted({*current, *changed}))
        return [entry for entry in merged if entry is not None], next_start

    def count(self, entries: Mapping[str, Entry], keys: SortedKeys, start: str, stop: str) -> int:
        """Return the number of entries in the range ``[start, stop)``, given the cache's content and all its keys."""
        changed = self._changed.take(start, stop, sys.maxsize)
        existed_then = sum(self._earlier[key] is not None for key in changed)
        exist_now = sum(key in entries for key in changed)
        return keys.count(start, stop) + existed_then - exist_now
