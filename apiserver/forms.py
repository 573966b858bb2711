"""Serializes objects, lists and watch events in each negotiated form: plain JSON, Table or PartialObjectMetadata.

The plain form in the storage version joins cached bytes without decoding. The other forms decode each object once
for all watchers whose form has the same ``key``. ``handlers.protobufform`` does the same for protobuf.
"""

from collections.abc import Sequence
from typing import Any, Protocol, override

import orjson

from minik8s.apimachinery.errors import bad_request, quote
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.table import Column, Row
from minik8s.apimachinery.table import table as build_table
from minik8s.apiserver.encoding.negotiation import Form
from minik8s.apiserver.encoding.pieces import Pieces
from minik8s.apiserver.registry import Strategy
from minik8s.apiserver.storage.codec import Codec
from minik8s.util.world import current_world

INITIAL_EVENTS_END = "k8s.io/initial-events-end"
_META = "meta.k8s.io"


class Converter(Protocol):
    """Converts losslessly between a kind's storage version and another served version."""

    def to_served(self, obj: Object) -> Object: ...

    def to_stored(self, obj: Object) -> Object: ...


def list_metadata(revision: int, continue_token: str = "", remaining: int | None = None) -> Object:
    metadata: Object = {"resourceVersion": str(revision)}
    if continue_token:
        metadata["continue"] = continue_token
    if remaining is not None:
        metadata["remainingItemCount"] = remaining
    return metadata


class PlainForm:
    """Serializes objects as they are, as JSON."""

    is_json = True

    def __init__(self, resource: Resource, codec: Codec, converter: Converter | None) -> None:
        self.codec = codec
        self.converter = converter
        self.key: object = resource.api_version
        kind = resource.kind.encode()
        version = resource.api_version.encode()
        list_kind = resource.list_kind.encode()
        self._object_prefix = b'{"kind":"%s","apiVersion":"%s",' % (kind, version)
        self._list_prefix = b'{"kind":"%s","apiVersion":"%s","metadata":' % (list_kind, version)
        # As upstream, the items of a list name their kind and version only if the kind is a custom one.
        self._item_prefix = b"{" if resource.definition is None else self._object_prefix
        # As upstream, a custom list has an empty token on its last page. Clients without types index it.
        self._list_defaults = {} if resource.definition is None else {"continue": ""}
        self._bookmark_prefix = b'{"type":"BOOKMARK","object":%s"metadata":' % self._object_prefix
        self._event_prefixes = {
            name: b'{"type":"%s","object":%s' % (name.encode(), self._object_prefix)
            for name in ("ADDED", "MODIFIED", "DELETED")
        }

    @property
    def following(self) -> PlainForm:
        """The serializer for a watch's events after the first."""
        return self

    def object(self, body: bytes) -> bytes:
        return b"%b%b\n" % (self._object_prefix, self._to_served(body))

    def list(self, bodies: Sequence[bytes], metadata: Object) -> bytes | Pieces:
        if self.converter is not None:
            bodies = [self._to_served(body) for body in bodies]
        start = self._list_prefix + orjson.dumps(self._list_defaults | metadata)
        if not bodies:
            return start + b',"items":[]}\n'
        return Pieces(start + b',"items":[' + self._item_prefix, b"," + self._item_prefix, bodies, b"]}\n")

    def event(self, event_type: str, body: bytes) -> bytes:
        return b"%b%b}\n" % (self._event_prefixes[event_type], self._to_served(body))

    def bookmark(self, revision: int, initial_events_end: bool) -> bytes:
        return self._bookmark_prefix + orjson.dumps(bookmark_metadata(revision, initial_events_end)) + b"}}\n"

    def _to_served(self, body: bytes) -> bytes:
        if self.converter is None:
            return body
        obj = self.converter.to_served(self.codec.decode_body(body))
        rest = {k: v for k, v in obj.items() if k not in ("kind", "apiVersion")}
        return orjson.dumps(rest)[1:]


class _DecodedForm:
    """The base of the forms that must decode objects to serialize them."""

    key: object
    is_json = True

    def __init__(self, codec: Codec, converter: Converter | None) -> None:
        self.codec = codec
        self.converter = converter

    @property
    def following(self) -> _DecodedForm:
        return self

    def decoded(self, body: bytes) -> Object:
        return self.codec.decode_body(body)

    def shaped(self, bodies: Sequence[bytes], metadata: Object) -> Object:
        """Convert cached objects to a list in this form."""
        raise NotImplementedError

    def single(self, body: bytes) -> Object:
        """Convert one cached object to this form."""
        raise NotImplementedError

    def empty(self, metadata: Object) -> Object:
        """Return an object with only this metadata, for a bookmark."""
        raise NotImplementedError

    def object(self, body: bytes) -> bytes:
        return orjson.dumps(self.single(body), option=orjson.OPT_APPEND_NEWLINE)

    def list(self, bodies: Sequence[bytes], metadata: Object) -> bytes:
        return orjson.dumps(self.shaped(bodies, metadata), option=orjson.OPT_APPEND_NEWLINE)

    def event(self, event_type: str, body: bytes) -> bytes:
        return orjson.dumps({"type": event_type, "object": self.single(body)}) + b"\n"

    def bookmark(self, revision: int, initial_events_end: bool) -> bytes:
        obj = self.empty(bookmark_metadata(revision, initial_events_end))
        return orjson.dumps({"type": "BOOKMARK", "object": obj}) + b"\n"


class PartialForm(_DecodedForm):
    """Serializes objects as ``PartialObjectMetadata``, for clients that need only names, labels and owners."""

    def __init__(self, codec: Codec, converter: Converter | None, version: str) -> None:
        super().__init__(codec, converter)
        self._api_version = f"{_META}/{version}"
        self.key = ("partial", version)

    @override
    def single(self, body: bytes) -> Object:
        metadata = self.codec.decode_body(body)["metadata"]
        return {"kind": "PartialObjectMetadata", "apiVersion": self._api_version, "metadata": metadata}

    @override
    def shaped(self, bodies: Sequence[bytes], metadata: Object) -> Object:
        return {
            "kind": "PartialObjectMetadataList",
            "apiVersion": self._api_version,
            "metadata": metadata,
            "items": [self.single(body) for body in bodies],
        }

    @override
    def empty(self, metadata: Object) -> Object:
        return {"kind": "PartialObjectMetadata", "apiVersion": self._api_version, "metadata": metadata}


class TableForm(_DecodedForm):
    """Serializes objects as ``Table`` rows. ``include`` (None, Metadata or Object) selects what a row carries besides
    its cells.
    """

    def __init__(
        self,
        strategy: Strategy,
        codec: Codec,
        converter: Converter | None,
        version: str,
        include: str,
        with_columns: bool = True,
    ) -> None:
        super().__init__(codec, converter)
        self._strategy = strategy
        self._version = version
        self._include = include
        self._with_columns = with_columns
        self.key = ("table", version, include, with_columns, strategy.resource)

    @property
    @override
    def following(self) -> TableForm:
        """Return the serializer for a watch's events after the first, which omits the Table's column definitions."""
        if not self._with_columns:
            return self
        return TableForm(self._strategy, self.codec, self.converter, self._version, self._include, False)

    def _row(self, obj: Object, now: float) -> Row:
        strategy = self._strategy
        return Row(strategy.cells(obj, now), self._included(obj), strategy.row_conditions(obj))

    def _included(self, obj: Object) -> Object | None:
        if self._include == "Object":
            return obj if self.converter is None else self.converter.to_served(obj)
        if self._include == "None":
            return None
        return {
            "kind": "PartialObjectMetadata",
            "apiVersion": f"{_META}/{self._version}",
            "metadata": obj["metadata"],
        }

    @override
    def single(self, body: bytes) -> Object:
        obj = self.decoded(body)
        version = obj["metadata"].get("resourceVersion")  # the dry run of a create has none
        metadata = {"resourceVersion": version} if version else {}
        return self._table([self._row(obj, current_world().time())], metadata)

    @override
    def shaped(self, bodies: Sequence[bytes], metadata: Object) -> Object:
        now = current_world().time()
        return self._table([self._row(self.decoded(body), now) for body in bodies], metadata)

    @override
    def empty(self, metadata: Object) -> Object:
        # A client reads the bookmark's version and annotations from the object in its row.
        obj = {"kind": "PartialObjectMetadata", "apiVersion": f"{_META}/{self._version}", "metadata": metadata}
        if self._include == "Object":
            obj |= {"kind": self._strategy.resource.kind, "apiVersion": self._strategy.resource.api_version}
        columns: Sequence[Column] = self._strategy.columns
        empty: list[Any] = ["" if column.type == "string" else 0 for column in columns]
        return self._table([Row(empty, obj)], {"resourceVersion": metadata["resourceVersion"]})

    def _table(self, rows: list[Row], metadata: Object) -> Object:
        table = build_table(self._strategy.columns, rows, metadata, with_columns=self._with_columns)
        table["apiVersion"] = f"{_META}/{self._version}"
        return table


type AnyForm = PlainForm | PartialForm | TableForm


def form_for(
    form: Form, plain: PlainForm, strategy: Strategy, codec: Codec, converter: Converter | None, include: str
) -> AnyForm:
    """Return the serializer for a negotiated form. ``include`` is the ``includeObject`` parameter."""
    if not form.as_kind:
        return plain
    if form.as_kind == "Table":
        return TableForm(strategy, codec, converter, form.version, included_part(include))
    return PartialForm(codec, converter, form.version)


def included_part(include: str) -> str:
    """Return the ``includeObject`` parameter, or its default. Raise 400 if it is invalid."""
    if include not in ("", "None", "Metadata", "Object"):
        raise bad_request(f"unrecognized includeObject value: {quote(include)}")
    return include or "Metadata"


def bookmark_metadata(revision: int, initial_events_end: bool) -> Object:
    """Return the metadata of a BOOKMARK event's object."""
    metadata: Object = {"resourceVersion": str(revision)}
    if initial_events_end:
        metadata["annotations"] = {INITIAL_EVENTS_END: "true"}
    return metadata
