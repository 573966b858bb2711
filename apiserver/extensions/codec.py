"""Storage codecs for custom resources, which apply the CRD's current schema when reading.

A *value* is an object's bytes in the store, and a *body* its bytes in the watch cache, with a resourceVersion. The
schema may have changed since a value was written. So, as upstream, ``CustomCodec`` *normalizes* what it reads: it
prunes unknown fields and adds defaults. ``ServedCodec`` then prunes by the version that the client requested.
"""

import re
from collections.abc import Collection
from typing import override

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import DecodeError
from minik8s.apimachinery.stringcache import expiring_cache
from minik8s.apiserver.extensions.version import Version, read_metadata
from minik8s.apiserver.storage import Codec
from minik8s.util.formats import jsonvalue
from minik8s.util.preemption import checkpoint

_LARGE_VALUE_BYTES = 128 * 1024
#: How a number such as ``3.0`` ends in a stored value.
_WHOLE_FLOAT = re.compile(rb"\.0[,\]}]")


def load(value: bytes) -> Object:
    """Parse a stored value. As upstream, ``3.0`` is served as ``3``."""
    obj: Object = orjson.loads(value)
    return jsonvalue.with_integers(obj) if _WHOLE_FLOAT.search(value) else obj


def _header(kind: str, api_version: str) -> bytes:
    return b'{"kind":"%s","apiVersion":"%s",' % (kind.encode(), api_version.encode())


class CustomCodec(Codec):
    """The codec of a custom kind's storage version.

    ``versions`` holds every version that objects may be stored in, by API version. With ``mixed``, such an object keeps
    the fields that the storage version lacks, so every endpoint needs a ``ServedCodec`` that prunes.

    A value in any other version is read like one in the storage version, so that its CRD can still be deleted.
    If that version is among ``removed``, ``in_removed_versions`` notes it by the object's cache key and revision, for
    ``conversion.removed``. ``unlisted_versions`` are all versions that were read although ``listed``, the API versions
    of the CRD's ``status.storedVersions``, lacks them.
    """

    __slots__ = ("_headers", "_mixed", "_removed", "_storage", "_versions", "in_removed_versions", "unlisted_versions")

    def __init__(
        self,
        resource: Resource,
        storage: Version,
        versions: dict[str, Version],
        *,
        mixed: bool = False,
        listed: Collection[str] = (),
        removed: Collection[str] = (),
    ) -> None:
        super().__init__(resource)
        self._mixed = mixed
        self._storage = storage
        self._versions = versions
        self._removed = removed
        self._headers = tuple(
            _header(self.kind, api_version) for api_version in {storage.api_version, *listed} & set(versions)
        )
        self.unlisted_versions: set[str] = set()
        self.in_removed_versions: dict[tuple[str, int], str] = {}

    def removed_version(self, value: bytes) -> str | None:
        """Return the API version of a stored value if it is among the removed ones."""
        if value.startswith(self._headers):
            return None
        api_version: str = orjson.loads(value).get("apiVersion", self.api_version)
        if not _header(self.kind, api_version).startswith(self._headers):  # another server orders fields otherwise
            self.unlisted_versions.add(api_version)
        return api_version if api_version in self._removed else None

    @override
    def body(self, value: bytes, revision: int) -> bytes:
        if (api_version := self.removed_version(value)) is not None:
            metadata = orjson.loads(value)["metadata"]
            key = "/".join(filter(None, (metadata.get("namespace"), metadata["name"])))
            self.in_removed_versions[key, revision] = api_version
        is_large = len(value) >= _LARGE_VALUE_BYTES
        normalized = self._normalize_value_cached(value) if is_large else self._normalize_value(value)
        return super().body(normalized, revision)

    @override
    def encode_for_write(self, obj: Object) -> bytes:
        return self.prepare_body(self.encode(obj))

    def prepare_body(self, value: bytes) -> bytes:
        """Normalize a large value ahead of ``body``, which finds the result cached. Return the value unchanged.

        The writer can do that in time slices. The watch cache cannot, because every consistent read waits for it.
        """
        if len(value) >= _LARGE_VALUE_BYTES:
            checkpoint()
            self._normalize_value_cached(value)
        return value

    @override
    def decode(self, value: bytes, revision: int) -> Object:
        obj = self.normalize(load(value))
        obj["metadata"]["resourceVersion"] = str(revision)
        return obj

    def normalize(self, obj: Object, *, for_write: bool = False) -> Object:
        """Prune and default an object in place, by its own version's schema. Return it in the storage version."""
        kind = obj.pop("kind", self.kind)
        api_version = obj.pop("apiVersion", self.api_version)
        metadata = obj.pop("metadata", None) or {}
        own_version = self._versions.get(api_version, self._storage)
        own_version.structural.prune(obj, stored=True)
        own_version.structural.default(obj)
        keeps_own_fields = self._mixed and not for_write
        if own_version is not self._storage and not keeps_own_fields:
            self._storage.structural.prune(obj, stored=True)
        try:
            metadata, _ = read_metadata(metadata)
        except DecodeError:
            pass  # upstream drops malformed metadata; here it stays, and the next write reports it
        metadata.setdefault("generation", 1)
        return {"kind": kind, "apiVersion": self.api_version, "metadata": metadata, **obj}

    def _normalize_value(self, value: bytes) -> bytes:
        return self.encode(self.normalize(load(value)))

    @expiring_cache(4)
    def _normalize_value_cached(self, value: bytes) -> bytes:
        return self._normalize_value(value)


class ServedCodec(Codec):
    """The codec of a served version that objects may not be stored in, for CRDs without a conversion webhook.

    It wraps ``stored``, the storage version's codec. ``differs`` says whether the schemas differ, so that a conversion
    must prune. Otherwise it changes only the apiVersion.
    """

    __slots__ = ("_stored", "_version", "differs")

    def __init__(self, resource: Resource, stored: CustomCodec, version: Version, *, differs: bool) -> None:
        super().__init__(resource)
        self.api_version = resource.api_version
        self.header = _header(self.kind, self.api_version)
        self._stored = stored
        self._version = version
        self.differs = differs

    @override
    def encode(self, obj: Object) -> bytes:
        """Encode an object in the storage version. As upstream, the response too loses the fields that it lacks."""
        if self.differs:
            obj = self._stored.normalize({**obj, "apiVersion": self.api_version}, for_write=True)
        return self._stored.encode(obj)

    @override
    def encode_for_write(self, obj: Object) -> bytes:
        return self._stored.prepare_body(self.encode(obj))

    @override
    def body(self, value: bytes, revision: int) -> bytes:
        return self._stored.body(value, revision)

    @override
    def decode(self, value: bytes, revision: int) -> Object:
        return self._to_served_version(self._stored.decode(value, revision))

    @override
    def decode_body(self, body: bytes) -> Object:
        return self._to_served_version(super().decode_body(body))

    def _to_served_version(self, obj: Object) -> Object:
        if self.differs:
            metadata = obj.pop("metadata")
            self._version.structural.prune(obj, stored=True)
            obj["metadata"] = metadata
        return {**obj, "apiVersion": self.api_version}
