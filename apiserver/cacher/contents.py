"""The objects of one resource: by key, in key order, and in indexes. Upstream: the watch cache's ``storeIndexer``."""

from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.cacher.entry import Entry
from minik8s.apiserver.cacher.index import NODE_NAME, Index, node_names
from minik8s.apiserver.cacher.sortedkeys import SortedKeys

#: The storage prefixes of the kinds that kubelets select by ``spec.nodeName``.
_BY_NODE = ("pods", "resourceslices")


class Contents:
    """A set of cache entries. ``by_node`` always exists for kinds that kubelets select; ``indexes`` holds the others,
    which lists create when they need them.
    """

    __slots__ = ("_peak", "by_node", "entries", "indexes", "keys")

    def __init__(self, resource: Resource) -> None:
        self.entries: dict[str, Entry] = {}
        self.keys = SortedKeys()
        self.indexes: dict[str, Index] = {}
        self.by_node: Index | None = None
        self._peak = 0
        if resource.storage_prefix in _BY_NODE:
            self.by_node = Index(node_names)
            self.by_node.complete = True

    def put(self, key: str, entry: Entry | None) -> Entry | None:
        """Store an entry, or remove the key if ``entry`` is None. Return the entry that the key had."""
        if entry is None:
            self._peak = max(self._peak, len(self.entries))
            previous = self.entries.pop(key, None)
            self.keys.discard(key)
        else:
            previous = self.entries.get(key)
            self.entries[key] = entry
            if previous is None:
                self.keys.add(key)
        if self.by_node is not None:
            self.by_node.update(key, entry, previous)
        if self.indexes:
            for index in self.indexes.values():
                index.update(key, entry, previous)
        return previous

    def index(self, name: str, value: str) -> Index | None:
        """Return the index of that name, if it exists and can find ``value``."""
        if name == NODE_NAME and value and self.by_node is not None:
            return self.by_node
        index = self.indexes.get(name)
        return index if index is not None and index.complete else None

    def shrink(self) -> None:
        """Release the hash table's room for removed entries, which a dict otherwise keeps."""
        if len(self.entries) < self._peak // 4:
            self.entries = dict(self.entries)
            self._peak = 0
