"""A lister for admission plugins: reads objects of one kind from the watch cache, decoding each at most once.

A lookup never calls the store, and is nearly free in a namespace without such objects. Returned objects are shared
and must not be modified.
"""

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.cacher import Change, Entry, ResourceCache


class Lister:
    def __init__(self, cache: ResourceCache) -> None:
        self._cache = cache
        self._decoded: dict[str, tuple[Entry, Object]] = {}
        cache.listeners.append(self._changed)

    def get(self, key: str) -> Object | None:
        """Return the object with the key ``namespace/name`` or ``name``, or None."""
        entry = self._cache.get(key)
        return None if entry is None else self._decode(entry)

    def body(self, key: str) -> bytes | None:
        """Return the encoded object, so that a caller can rule out a substring without decoding."""
        entry = self._cache.get(key)
        return None if entry is None else entry.body

    def list(self, namespace: str = "") -> list[Object]:
        """Return the objects of a namespace, or of all namespaces, sorted by name."""
        if not len(self._cache):
            return []
        return [self._decode(entry) for entry in self._cache.entries(f"{namespace}/" if namespace else "")]

    def _decode(self, entry: Entry) -> Object:
        cached = self._decoded.get(entry.key)
        if cached is not None and cached[0] is entry:
            return cached[1]
        obj = self._cache.codec.decode_body(entry.body)
        self._decoded[entry.key] = (entry, obj)
        return obj

    def _changed(self, change: Change | None) -> None:
        if change is None:
            self._decoded.clear()
        elif change.entry is None:
            self._decoded.pop(change.key, None)
