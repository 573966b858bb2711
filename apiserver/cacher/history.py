"""The recent changes of one resource, for watches that resume and lists that continue.

Upstream: the cyclic buffer of ``watchCache``.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from itertools import islice

from minik8s.apiserver.cacher.entry import Change

#: A watcher of few objects scans this many changes at most; beyond that it uses the index.
_MAX_SCANNED = 256


class History:
    """Holds every change after revision ``start`` in ``changes``, oldest first.

    The owning ``ResourceCache`` appends to ``changes`` and adds to ``size`` itself, which saves a call on each write,
    and decides when to :meth:`evict`. The methods here keep ``start`` and ``size`` right for all other updates.

    A *tag* is a string by which a watch can select changes, and ``tags(change)`` returns those of a change. For the pod
    ``default/web`` on ``node-1`` they are its key ``"default/web"``, its namespace ``"default/"`` and ``"node-1"``.
    """

    def __init__(self, tags: Callable[[Change], Iterable[str]]) -> None:
        self.changes: deque[Change] = deque()
        self.start = 0
        self.size = 0
        """The total size of the changes' objects, in bytes."""
        self.extensible = False
        """Whether ``backfill`` may :meth:`prepend` older changes. The cacher sets it after listing the store, and the
        first eviction clears it."""
        self._tags = tags
        self._index: dict[str, list[Change]] = {}
        """The changes with each tag, oldest first. It is filled on demand, so that writes do not pay for it."""
        self._indexed_until = 0
        """The revision of the newest change in the index, or 0 if it is empty."""

    def reset(self, revision: int) -> None:
        """Drop all changes and start again after ``revision``."""
        self.changes.clear()
        self.start = revision
        self.size = 0
        self.extensible = False
        self.drop_index()

    def prepend(self, changes: list[Change], start: int) -> None:
        """Extend the history back to ``start``, given all changes from there to the present ``start``."""
        self.changes.extendleft(reversed(changes))
        self.start = start
        self.size += sum(change.size for change in changes)
        self.drop_index()

    def evict(self) -> None:
        """Drop the oldest change."""
        oldest = self.changes.popleft()
        self.start = oldest.revision
        self.size = self.size - oldest.size
        self.extensible = False

    def after(self, revision: int) -> list[Change]:
        """Return the changes after ``revision``, oldest first."""
        return list(_newer_than(reversed(self.changes), revision))[::-1]

    def tagged(self, tag: str, revision: int) -> list[Change]:
        """Return the changes after ``revision`` that have ``tag``, oldest first; the result may include others.

        If there are only a few changes after ``revision``, all are returned for the caller to filter. Otherwise the
        index is used, so that when thousands of kubelets resume at once, each reads only the changes of its own node.
        """
        newest = list(islice(_newer_than(reversed(self.changes), revision), _MAX_SCANNED))
        if len(newest) < _MAX_SCANNED:
            return newest[::-1]

        self._update_index()
        with_tag = self._index.get(tag, ())
        return list(_newer_than(reversed(with_tag), revision))[::-1]

    def _update_index(self) -> None:
        """Add the changes that have arrived since the index was last used."""
        if self._indexed_until < self.start:  # everything in it has been evicted
            self.drop_index()
        for change in self.after(self._indexed_until):
            for tag in self._tags(change):
                self._index.setdefault(tag, []).append(change)
            self._indexed_until = change.revision

    def drop_index(self) -> None:
        """Release the index behind ``tagged``, which keeps evicted changes alive. It is rebuilt on demand."""
        self._index = {}
        self._indexed_until = 0


def _newer_than(newest_first: Iterator[Change], revision: int) -> Iterator[Change]:
    """Yield changes, newest first, until one is at or before ``revision``."""
    for change in newest_first:
        if change.revision <= revision:
            return
        yield change
