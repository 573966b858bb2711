"""Encodes objects for storage, and stored values for responses.

A stored value is the whole object as JSON, without ``metadata.resourceVersion``, which is its revision in the store.
Every value starts with kind, apiVersion and metadata, in this order, so a response is built by splicing the revision
into the bytes, without decoding them:

    value  {"kind":"Pod","apiVersion":"v1","metadata":{"name":"a",...},"spec":...}
    body   "metadata":{"resourceVersion":"17","name":"a",...},"spec":...}

A *body* is the part that all representations share: a GET prefixes it with ``{"kind":...,"apiVersion":...,``, a list
with ``{`` (items carry neither kind nor apiVersion), and a watch event wraps it once for all watchers.

A built-in object whose JSON is too large for the store is stored as protobuf, as upstream stores all of them. Escapes
and base64 would otherwise make objects too large that upstream accepts.
"""

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import decode, schema_of_kind
from minik8s.apimachinery.schema.definitions import Schema
from minik8s.apiserver.encoding.gojson import KINDS_WITH_RAW_FIELDS, escape_like_go
from minik8s.apiserver.protobuf.encode import encode_body
from minik8s.util.preemption import uninterrupted

_METADATA = b'"metadata":{'
_PROTOBUF = b"k8s\0"
#: etcd's default limit for a request, less room for the keys and for encryption.
_MAX_JSON_BYTES = 1536 * 1024 - 64 * 1024
#: Templates had this before v1.34. Such objects are decoded like requests; otherwise every update would seem to change
#: the template.
_NULL_CREATION_TIME = b'"creationTimestamp":null'


class Codec:
    """Converts objects of one kind, in its storage version, to and from stored values and response bodies."""

    __slots__ = ("_start", "api_version", "has_raw_fields", "header", "kind")

    def __init__(self, resource: Resource) -> None:
        self.kind = resource.kind
        self.api_version = resource.stored_api_version
        self.header = b'{"kind":"%s","apiVersion":"%s",' % (self.kind.encode(), self.api_version.encode())
        self._start = self.header + _METADATA
        self.has_raw_fields = (self.api_version, self.kind) in KINDS_WITH_RAW_FIELDS

    def encode(self, obj: Object) -> bytes:
        """Encode an object as the value to store, without its resource version."""
        metadata = obj["metadata"]
        if "resourceVersion" in metadata:
            metadata = dict(metadata)
            del metadata["resourceVersion"]
        leading = {"kind": self.kind, "apiVersion": self.api_version, "metadata": metadata}
        return orjson.dumps({**leading, **obj, **leading})  # a key keeps its first place and its last value

    def encode_for_write(self, obj: Object) -> bytes:
        """Encode an object that is about to be stored, and prepare whatever ``body`` will need for it."""
        value = self.encode(obj)
        if len(value) <= _MAX_JSON_BYTES or self._built_in_schema() is None:
            return value
        return encode_body(orjson.loads(value))

    def body(self, value: bytes, revision: int) -> bytes:
        """Convert a stored value to a response body: its JSON from ``"metadata"`` on, with ``revision`` inserted as the
        resourceVersion.
        """
        if not value.startswith(self._start):  # protobuf, or written by another API server
            value = self.encode(self._load(value) if value.startswith(_PROTOBUF) else orjson.loads(value))
        if self.has_raw_fields:
            value = escape_like_go(value)
        return b'"metadata":{"resourceVersion":"%d",%b' % (revision, value[len(self._start) :])

    def rebody(self, body: bytes, revision: int) -> bytes:
        """Return a body with another resource version; a DELETED event carries the revision of the deletion."""
        end = body.index(b",")
        return b'"metadata":{"resourceVersion":"%d"%b' % (revision, body[end:])

    def decode(self, value: bytes, revision: int) -> Object:
        obj = self._load(value)
        obj["metadata"]["resourceVersion"] = str(revision)
        return obj

    def decode_body(self, body: bytes) -> Object:
        return self._load(self.header + body)

    def _load(self, value: bytes) -> Object:
        if value.startswith(_PROTOBUF):
            from minik8s.apiserver.protobuf import decode_body  # noqa: PLC0415

            with uninterrupted():
                return self._normalized(decode_body(value))
        obj: Object = orjson.loads(value)
        return self._normalized(obj) if _NULL_CREATION_TIME in value else obj

    def _normalized(self, obj: Object) -> Object:
        """Return an object decoded as a request's would be."""
        built_in = self._built_in_schema()
        with uninterrupted():  # callers decode while they update indexes
            return obj if built_in is None else decode(built_in, obj)[0]

    def _built_in_schema(self) -> Schema | None:
        group, _, version = self.api_version.rpartition("/")
        return schema_of_kind(group, version, self.kind)
