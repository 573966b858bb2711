"""Storage codecs for custom resources, which apply the CRD's current schema when reading.

As upstream, a stored object is pruned and defaulted by the current schema of the version that it is stored in, then
pruned by that of the version that was requested.
"""

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import DecodeError
from minik8s.apimachinery.stringcache import expiring_cache
from minik8s.apiserver.extensions.version import Version, read_metadata
from minik8s.apiserver.storage import Codec
from minik8s.componentbase.preemption import checkpoint

_LARGE_VALUE = 128 * 1024


class CustomCodec(Codec):
    """The codec of a custom kind's storage version. ``versions`` holds every version that objects may be stored in, by
    API version.

    With ``mixed``, objects stored in another version keep the fields that the storage version lacks, so every endpoint
    needs a ``ServedCodec`` that prunes.
    """

    __slots__ = ("_mixed", "_storage", "_versions")

    def __init__(
        self, resource: Resource, storage: Version, versions: dict[str, Version], *, mixed: bool = False
    ) -> None:
        super().__init__(resource)
        self._mixed = mixed
        self._storage = storage
        self._versions = versions

    def body(self, value: bytes, revision: int) -> bytes:
        normalize = _normalized if len(value) < _LARGE_VALUE else _normalized_once
        return super().body(normalize(self, value), revision)

    def encode_for_write(self, obj: Object) -> bytes:
        return _prepared(self, self.encode(obj))

    def decode(self, value: bytes, revision: int) -> Object:
        obj = self._read(orjson.loads(value))
        obj["metadata"]["resourceVersion"] = str(revision)
        return obj

    def reread(self, body: bytes) -> bytes:
        """Return a cached object's bytes pruned and defaulted by the current schema, after the schema changed."""
        obj = self.decode_body(body)
        revision = int(obj["metadata"]["resourceVersion"])
        return super().body(self.encode(self._read(obj)), revision)

    def _encode_from(self, obj: Object, api_version: str) -> bytes:
        """Encode an object of another version, pruning it in place. A read adds the storage version's defaults."""
        return self.encode(self._read({**obj, "apiVersion": api_version}, to_storage=True))

    def _read(self, obj: Object, *, to_storage: bool = False) -> Object:
        """Prune and default a stored object by the schema of the version that it was stored in."""
        kind = obj.pop("kind", self.kind)
        api_version = obj.pop("apiVersion", self.api_version)
        metadata = obj.pop("metadata", None) or {}
        stored_version = self._versions.get(api_version, self._storage)
        stored_version.structural.prune(obj, stored=True)
        stored_version.structural.default(obj)
        if stored_version is not self._storage and (to_storage or not self._mixed):
            self._storage.structural.prune(obj, stored=True)
        # Metadata that was stored before it was validated may be malformed. Upstream drops such fields; here they
        # stay, and the next write reports them.
        try:
            metadata, _ = read_metadata(metadata)
        except DecodeError:
            pass
        metadata.setdefault("generation", 1)
        return {"kind": kind, "apiVersion": self.api_version, "metadata": metadata, **obj}


def _normalized(codec: CustomCodec, value: bytes) -> bytes:
    """Return a stored value pruned and defaulted by the current schema."""
    return codec.encode(codec._read(orjson.loads(value)))


_normalized_once = expiring_cache(4)(_normalized)


def _prepared(codec: CustomCodec, value: bytes) -> bytes:
    """Return a value to store, having normalized it if it is large.

    The writer can do that in time slices. The watch cache cannot, because every consistent read waits for it.
    """
    if len(value) >= _LARGE_VALUE:
        checkpoint()
        _normalized_once(codec, value)
    return value


class ServedCodec(Codec):
    """The codec of a served version that objects may not be stored in, for CRDs without a conversion webhook."""

    __slots__ = ("_stored", "_version", "differs")

    def __init__(self, resource: Resource, stored: CustomCodec, version: Version, *, differs: bool) -> None:
        super().__init__(resource)
        self.api_version = resource.api_version
        self.header = b'{"kind":"%s","apiVersion":"%s",' % (self.kind.encode(), self.api_version.encode())
        self._stored = stored
        self._version = version
        self.differs = differs

    def encode(self, obj: Object) -> bytes:
        """Encode an object in the storage version. As upstream, fields unknown to that version are dropped, also from
        the client's response.
        """
        if self.differs:
            return self._stored._encode_from(obj, self.api_version)
        return self._stored.encode(obj)

    def encode_for_write(self, obj: Object) -> bytes:
        return _prepared(self._stored, self.encode(obj))

    def body(self, value: bytes, revision: int) -> bytes:
        return self._stored.body(value, revision)

    def decode(self, value: bytes, revision: int) -> Object:
        return self._served(self._stored.decode(value, revision))

    def decode_body(self, body: bytes) -> Object:
        return self._served(super().decode_body(body))

    def _served(self, obj: Object) -> Object:
        if self.differs:
            metadata = obj.pop("metadata")
            self._version.structural.prune(obj, stored=True)
            obj["metadata"] = metadata
        return {**obj, "apiVersion": self.api_version}
