"""Map OpenAPI schemas to CEL types.

Objects are declared to the type checker as protobuf messages; nothing is ever encoded with them. As upstream, fields
with no schema or no valid identifier are omitted. Protobuf has no lists of lists or maps of lists, so their elements
are ``dyn``.
"""

import base64
import binascii
from collections.abc import Callable
from functools import cached_property
from typing import Any, Final

from google.protobuf import descriptor_pb2, descriptor_pool, duration_pb2, struct_pb2, timestamp_pb2

from minik8s.apimachinery.cel.environment import Pool
from minik8s.apimachinery.cel.escaping import RESERVED, escape
from minik8s.apimachinery.cel.formatting import parse_duration, parse_timestamp
from minik8s.apimachinery.cel.values import UnorderedList
from minik8s.apimachinery.meta import Object
from minik8s.util.preemption import checkpoint

_Field = descriptor_pb2.FieldDescriptorProto
_PACKAGE: Final = "schema"
_STRING: Final[Object] = {"type": "string"}
#: Maximum lengths of the metadata fields that every resource exposes. ``generateName`` leaves room for a suffix.
_MAX_NAME_LENGTHS: Final = {"name": 253, "generateName": 252}

#: Maps CEL types to protobuf field types.
_SCALARS: Final = {
    "string": (_Field.TYPE_STRING, ""),
    "int": (_Field.TYPE_INT64, ""),
    "double": (_Field.TYPE_DOUBLE, ""),
    "bool": (_Field.TYPE_BOOL, ""),
    "bytes": (_Field.TYPE_BYTES, ""),
    "timestamp": (_Field.TYPE_MESSAGE, ".google.protobuf.Timestamp"),
    "duration": (_Field.TYPE_MESSAGE, ".google.protobuf.Duration"),
    "dyn": (_Field.TYPE_MESSAGE, ".google.protobuf.Value"),
}
_FORMATS: Final = {"byte": "bytes", "duration": "duration", "date": "timestamp", "date-time": "timestamp"}


def as_resource(schema: Object) -> Object:
    """Add the fields that rules can read on every resource: apiVersion, kind, and the names in metadata."""
    fields = schema.get("properties") or {}
    metadata_schema: Object = fields.get("metadata") or {}
    metadata_fields = metadata_schema.get("properties") or {}
    names = {
        name: {**_STRING, "maxLength": min(limit, (metadata_fields.get(name) or {}).get("maxLength", limit))}
        for name, limit in _MAX_NAME_LENGTHS.items()
    }
    standard_fields = {"apiVersion": _STRING, "kind": _STRING, "metadata": {"type": "object", "properties": names}}
    return {**schema, "properties": {**fields, **standard_fields}}


class Types:
    """Declares OpenAPI schemas as CEL types for the type checker.

    Register every schema with ``of`` before reading ``pool``, which is built only once. The ``name`` function turns
    a field name into a CEL identifier, or returns None to omit the field.
    """

    def __init__(self, name: Callable[[str], str | None] = escape) -> None:
        self._name = name
        self._registered: list[str] = []
        self._file = descriptor_pb2.FileDescriptorProto(name="schema.proto", package=_PACKAGE, syntax="proto2")
        for module in (duration_pb2, struct_pb2, timestamp_pb2):
            self._file.dependency.append(module.DESCRIPTOR.name)

    @cached_property
    def pool(self) -> Pool:
        return Pool(self.descriptors(), self._registered)

    def descriptors(self) -> descriptor_pool.DescriptorPool:
        """Return a new descriptor pool with all registered types, which the caller may extend."""
        pool = descriptor_pool.DescriptorPool()
        for module in (duration_pb2, struct_pb2, timestamp_pb2):
            pool.AddSerializedFile(module.DESCRIPTOR.serialized_pb)
        pool.AddSerializedFile(self._file.SerializeToString())
        return pool

    def register(self, schema: Object) -> str:
        """Register a schema and return its CEL type name, or "" if rules cannot access it."""
        type_name = self._declare(schema)
        if type_name:
            self._registered.append(type_name)
        return type_name

    def _declare(self, schema: Object) -> str:
        if schema.get("x-kubernetes-int-or-string"):
            return "dyn"
        if schema.get("x-kubernetes-embedded-resource"):
            schema = as_resource(schema)
        kind = schema.get("type")
        items = schema.get("items")
        additional = schema.get("additionalProperties")
        if kind == "array":
            inner = self._declare(items) if isinstance(items, dict) else ""
            return f"list<{inner}>" if inner else ""
        if kind == "object" and isinstance(additional, dict):
            inner = self._declare(additional)
            return f"map<string,{inner}>" if inner else ""
        if kind == "object":
            return self._message(schema.get("properties") or {})
        if kind == "string":
            return _FORMATS.get(schema.get("format") or "", "string")
        return {"boolean": "bool", "number": "double", "integer": "int"}.get(kind or "", "")

    def _message(self, properties: Object) -> str:
        checkpoint()
        message = descriptor_pb2.DescriptorProto()
        message.options.deprecated_legacy_json_field_conflicts = True  # see `_add_field`
        for name, schema in properties.items():
            identifier = self._name(name)
            kind = self._declare(schema)
            if identifier and kind:
                _add_property(message, identifier, kind)
                if name in RESERVED and identifier != name:  # a reserved word needs no escape after a dot
                    _add_property(message, name, kind)
        message.name = f"Object{len(self._file.message_type)}"
        self._file.message_type.append(message)
        return f"{_PACKAGE}.{message.name}"


def _add_property(message: descriptor_pb2.DescriptorProto, name: str, kind: str) -> None:
    """Add a field of the CEL type ``kind`` to a message, with an entry message if it is a map."""
    outer, _, inner = kind.partition("<")
    # protobuf requires this name
    entry_name = "".join(part[:1].upper() + part[1:] for part in name.split("_")) + "Entry"
    if outer != "map" or any(nested.name == entry_name for nested in message.nested_type):
        _add_field(message, name, inner[:-1] if outer == "list" else kind, repeated=outer == "list")
        return
    entry = message.nested_type.add(name=entry_name)
    entry.options.map_entry = True
    _add_field(entry, "key", "string")
    _add_field(entry, "value", inner[:-1].partition(",")[2])
    field = message.field.add(name=name, json_name=name, number=len(message.field) + 1, type=_Field.TYPE_MESSAGE)
    field.label = _Field.LABEL_REPEATED
    field.type_name = entry_name


def _add_field(message: descriptor_pb2.DescriptorProto, name: str, kind: str, repeated: bool = False) -> None:
    """Add a field to a message. Nested lists and maps fall back to ``ListValue`` and ``Struct``."""
    fallback = {"list": ".google.protobuf.ListValue", "map": ".google.protobuf.Struct"}.get(kind.partition("<")[0])
    field_type, type_name = _SCALARS.get(kind, (_Field.TYPE_MESSAGE, fallback or f".{kind}"))
    label = _Field.LABEL_REPEATED if repeated else _Field.LABEL_OPTIONAL
    # By default protobuf derives the same JSON name for `jwksUri` and `jwks_uri`, and rejects the message.
    field = message.field.add(name=name, json_name=name, type=field_type, label=label, number=len(message.field) + 1)
    if type_name:
        field.type_name = type_name


# --- values --------------------------------------------------------------------------------------------------------

View = Callable[[Any], Any]


def view(schema: Object) -> View | None:
    """Return a function that converts JSON values of this schema to CEL values, or None if no conversion is needed."""
    if schema.get("x-kubernetes-int-or-string"):
        return None
    kind = schema.get("type")
    items = schema.get("items")
    additional = schema.get("additionalProperties")
    if kind == "number":
        return lambda value: float(value) if type(value) is int else value
    if kind == "string":
        return _STRING_VIEWS.get(schema.get("format") or "")
    if kind == "array" and isinstance(items, dict):
        return _with_list_type(schema, _list_view(items))
    if kind == "object" and isinstance(additional, dict):
        return _map_view(additional)
    if kind == "object":
        return _object_view(schema.get("properties") or {})
    return None


def _list_view(item_schema: Object) -> View | None:
    convert = view(item_schema)
    if convert is None:
        return None
    return lambda value: [convert(item) for item in value] if isinstance(value, list) else value


def _map_view(value_schema: Object) -> View | None:
    convert = view(value_schema)
    if convert is None:
        return None
    return lambda value: {key: convert(item) for key, item in value.items()} if isinstance(value, dict) else value


def _object_view(properties: Object) -> View | None:
    checkpoint()
    views = {name: field_view for name, field in properties.items() if (field_view := view(field))}

    def convert(value: Any) -> Any:
        checkpoint()
        if not isinstance(value, dict):
            return value
        return {name: views[name](item) if name in views else item for name, item in value.items()}

    return convert if views else None


def _with_list_type(schema: Object, list_view: View | None) -> View | None:
    """Extend a list's view so that a list of type ``set`` or ``map`` becomes an ``UnorderedList``."""
    if schema.get("x-kubernetes-list-type") not in ("set", "map"):
        return list_view
    keys = tuple(schema.get("x-kubernetes-list-map-keys") or ())
    convert = list_view or (lambda value: value)
    return lambda value: UnorderedList(convert(value), keys) if isinstance(value, list) else value


def _lenient(parse: Callable[[str], Any]) -> View:
    """Wrap a string parser so that invalid input is returned unchanged; schema validation reports it."""

    def run(value: Any) -> Any:
        try:
            parsed = parse(value) if isinstance(value, str) else None
        except ValueError:
            return value
        return value if parsed is None else parsed

    return run


def _bytes(text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except binascii.Error as error:
        raise ValueError from error


_STRING_VIEWS: Final[dict[str, View]] = {
    "byte": _lenient(_bytes),
    "duration": _lenient(parse_duration),
    "date": _lenient(lambda text: parse_timestamp(text + "T00:00:00Z")),
    "date-time": _lenient(parse_timestamp),
}
