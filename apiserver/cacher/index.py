"""Indexes of the watch cache: the keys of the objects that have a given field or label value.

An index only narrows the candidates of a list or watch; its selector still decides. Upstream: the ``Indexers`` of
``k8s.io/apiserver/pkg/storage/cacher``.
"""

from collections.abc import Callable, Collection

from minik8s.apiserver.cacher.entry import Entry
from minik8s.apiserver.cacher.sortedkeys import SortedKeys

#: The field by which every kubelet selects its pods.
NODE_NAME = "spec.nodeName"
#: The name of the index of all labels. Its values are ``key=value``.
LABELS = "metadata.labels"
#: An index name and a value that a selector requires, such as ``("spec.nodeName", "node-1")``.
type Term = tuple[str, str]
_NODE_NAME_KEY = b'"nodeName":"'


class Index:
    """Maps each value that ``values(entry)`` returns to the sorted keys of those entries."""

    __slots__ = ("_keys", "_values", "complete", "used_at")

    def __init__(self, values: Callable[[Entry], Collection[str]]) -> None:
        self._values = values
        self._keys: dict[str, SortedKeys] = {}
        self.complete = False
        self.used_at = 0.0

    def keys(self, value: str) -> SortedKeys:
        """Return the keys of the entries that have ``value``. The result is valid until the next update."""
        return self._keys.get(value) or SortedKeys()

    def update(self, key: str, entry: Entry | None, previous: Entry | None) -> None:
        """Record that ``entry`` replaced ``previous``, either of which may be None."""
        new = self._values(entry) if entry is not None else ()
        old = self._values(previous) if previous is not None else ()
        if new == old and self.complete:
            return
        for value in old:
            keys = self._keys.get(value)
            if keys is not None and value not in new:
                keys.discard(key)
                if not keys:
                    del self._keys[value]
        for value in new:
            keys = self._keys.get(value)
            if keys is None:
                keys = SortedKeys()
                self._keys[value] = keys
            keys.add(key)


def node_names(entry: Entry) -> set[str]:
    """Return the value of every ``nodeName`` key in an object, which includes its ``spec.nodeName`` if that is set.

    Searching the bytes costs a fraction of decoding them, which matters when a large cluster is loaded.
    """
    body = entry.body
    names = set()
    position = body.find(_NODE_NAME_KEY)
    while position >= 0:
        position += len(_NODE_NAME_KEY)
        names.add(body[position : body.find(b'"', position)].decode())
        position = body.find(_NODE_NAME_KEY, position)
    return names
