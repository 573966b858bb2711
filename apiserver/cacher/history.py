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
    """Holds every change after revision ``start``, oldest first; ``size`` is their objects' total in bytes.

    ``tags(change)`` returns the names under which ``tagged`` finds a change. ``extensible`` says that no change has
    been evicted, so that earlier ones may be read from the store (see ``backfill``).
    """

    def __init__(self, tags: Callable[[Change], Iterable[str]]) -> None:
        self.changes: deque[Change] = deque()
        self.start = 0
        self.size = 0
        self.extensible = False
        self._tags = tags
        self._tagged: dict[str, list[Change]] = {}
        self._tagged_until = 0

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

        When thousands of kubelets resume at once, each then reads only the changes of its own node.
        """
        newest = list(islice(_newer_than(reversed(self.changes), revision), _MAX_SCANNED))
        if len(newest) < _MAX_SCANNED:
            return newest[::-1]
        if self._tagged_until < self.start:
            self.drop_index()
        for change in self.after(self._tagged_until):
            for name in self._tags(change):
                self._tagged.setdefault(name, []).append(change)
            self._tagged_until = change.revision
        return list(_newer_than(reversed(self._tagged.get(tag, ())), revision))[::-1]

    def drop_index(self) -> None:
        """Release the index behind ``tagged``, which keeps evicted changes alive. It is rebuilt on demand."""
        self._tagged = {}
        self._tagged_until = 0


def _newer_than(newest_first: Iterator[Change], revision: int) -> Iterator[Change]:
    for change in newest_first:
        if change.revision <= revision:
            return
        yield change
