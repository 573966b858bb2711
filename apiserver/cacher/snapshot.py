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
        self.revision = self._seen = revision
        self.used_at = 0.0
        self._earlier: dict[str, Entry | None] = {}  # of the keys changed since; None if created since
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
        found = keys.take(start, stop, step)
        following = ""
        if len(found) == step:
            stop = found[-1] + "\0"
            following = stop
        changed = self._changed.take(start, stop, step)
        if not changed:
            return [entries[key] for key in found], following
        if len(changed) == step:
            following = changed[-1] + "\0"
            del found[bisect_left(found, following) :]
        earlier = self._earlier
        merged = (earlier[key] if key in earlier else entries[key] for key in sorted({*found, *changed}))
        return [entry for entry in merged if entry is not None], following

    def count(self, entries: Mapping[str, Entry], keys: SortedKeys, start: str, stop: str) -> int:
        """Return the number of entries in the range ``[start, stop)``, given the cache's content and all its keys."""
        changed = self._changed.take(start, stop, sys.maxsize)
        return keys.count(start, stop) + sum((self._earlier[key] is not None) - (key in entries) for key in changed)
