"""A lister for admission plugins: reads objects of one kind from the watch cache, decoding each at most once.

A lookup never calls the store, and is nearly free in a namespace without such objects. Returned objects are shared
and must not be modified.
"""

from typing import Generic, cast

from minik8s.apimachinery.meta import ObjectT
from minik8s.apiserver.cacher import Change, Entry, ResourceCache


class Lister(Generic[ObjectT]):
    def __init__(self, cache: ResourceCache) -> None:
        self._cache = cache
        self._decoded: dict[str, tuple[Entry, ObjectT]] = {}
        cache.listeners.append(self._changed)

    def get(self, key: str) -> ObjectT | None:
        """Return the object with the key ``namespace/name`` or ``name``, or None."""
        entry = self._cache.get(key)
        return None if entry is None else self._decode(entry)

    def body(self, key: str) -> bytes | None:
        """Return the encoded object, so that a caller can rule out a substring without decoding."""
        entry = self._cache.get(key)
        return None if entry is None else entry.body

    def list(self, namespace: str = "") -> list[ObjectT]:
        """Return the objects of a namespace, or of all namespaces, sorted by name."""
        if not len(self._cache):
            return []
        return [self._decode(entry) for entry in self._cache.entries(f"{namespace}/" if namespace else "")]

    def _decode(self, entry: Entry) -> ObjectT:
        cached = self._decoded.get(entry.key)
        if cached is not None and cached[0] is entry:
            return cached[1]
        obj = cast(ObjectT, self._cache.codec.decode_body(entry.body))
        self._decoded[entry.key] = (entry, obj)
        return obj

    def _changed(self, change: Change | None) -> None:
        if change is None:
            self._decoded.clear()
        elif change.entry is None:
            self._decoded.pop(change.key, None)
