"""The watch cache's records: a cached object and a change event."""

from collections.abc import Callable
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.storage.codec import Codec
from minik8s.componentbase import handlererrors

type Fields = Callable[[Object], dict[str, str]]


class Attributes:
    """An object's labels and selectable fields, which selectors match against."""

    __slots__ = ("fields", "labels")

    def __init__(self, labels: dict[str, str], fields: dict[str, str]) -> None:
        self.labels = labels
        self.fields = fields


class Entry:
    """A cached object at one revision, held as bytes (see ``storage.codec``) and decoded only on demand."""

    __slots__ = ("_attributes", "body", "key", "revision")

    def __init__(self, key: str, body: bytes, revision: int) -> None:
        self.key = key
        self.body = body
        self.revision = revision
        self._attributes: Attributes | None = None

    def reread(self, body: bytes) -> None:
        """Replace the bytes after a schema change, keeping the revision."""
        self.body = body
        self._attributes = None

    def attributes(self, codec: Codec, fields: Fields, *, keep: bool = True) -> Attributes:
        """Return the object's labels and selectable fields. Unless ``keep`` is False, they are decoded only once."""
        attributes = self._attributes
        if attributes is None:
            obj = codec.decode_body(self.body)
            attributes = Attributes(obj["metadata"].get("labels") or {}, self._selectable(fields, obj))
            if keep:
                self._attributes = attributes
        return attributes

    def _selectable(self, fields: Fields, obj: Object) -> dict[str, str]:
        """Return ``fields(obj)``; if that raises, only the name and namespace, so that lists and watches go on."""
        try:
            return fields(obj)
        except Exception as error:
            handlererrors.report(obj.get("kind", ""), self.key, "index function", error)
            namespace, _, name = self.key.rpartition("/")
            return {"metadata.name": name, "metadata.namespace": namespace}


class Change:
    """A change event: ``entry`` replaced ``previous`` at ``revision``. One of them is None for a creation or a
    deletion.

    ``type`` is the type of the event for a watcher without a selector. ``encoded`` caches the event's bytes for each
    representation that a watcher needs.
    """

    __slots__ = ("at", "encoded", "entry", "key", "previous", "revision", "size", "type")

    def __init__(self, key: str, entry: Entry | None, previous: Entry | None, revision: int, at: float) -> None:
        self.key = key
        self.entry = entry
        self.previous = previous
        self.revision = revision
        self.at = at
        changed = entry or previous
        assert changed is not None, "a change has an entry or a previous entry"
        self.size = len(changed.body)
        if entry is None:
            self.type = "DELETED"
        else:
            self.type = "ADDED" if previous is None else "MODIFIED"
        self.encoded: dict[Any, bytes] = {}
