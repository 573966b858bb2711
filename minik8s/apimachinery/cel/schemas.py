"""Derive CEL types from OpenAPI schemas, and convert JSON to values of those types. Upstream: ``cel/common``."""

import base64
from collections.abc import Callable
from typing import Any, Final

from minik8s.apimachinery.cel.errors import Failure
from minik8s.apimachinery.cel.escaping import RESERVED, escape, unescape
from minik8s.apimachinery.cel.formatting import parse_timestamp
from minik8s.apimachinery.cel.types import BOOL, BYTES, DOUBLE, DURATION, DYN, INT, STRING, TIMESTAMP, CelType, generic
from minik8s.apimachinery.cel.values import (
    Duration,
    EscapedFields,
    Invalid,
    PartlyHidden,
    SchemaList,
    SchemaMap,
    UnorderedList,
    duration,
)
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.strfmt import parse_duration
from minik8s.util.preemption import checkpoint

_PRESERVES: Final = "x-kubernetes-preserve-unknown-fields"
_STRING: Final[Object] = {"type": "string"}
#: Maximum lengths of the metadata fields that every resource exposes. ``generateName`` leaves room for a suffix.
_MAX_NAME_LENGTHS: Final = {"name": 253, "generateName": 252}

_SCALARS: Final = {"boolean": BOOL, "number": DOUBLE, "integer": INT}
_FORMATS: Final = {"byte": BYTES, "duration": DURATION, "date": TIMESTAMP, "date-time": TIMESTAMP}


def as_resource(schema: Object) -> Object:
    """Add the fields that rules can read on every resource: apiVersion, kind, and the names in metadata.

    A schema that declares all of them keeps its metadata, so rules can read the other fields that it declares there.
    """
    fields = schema.get("properties") or {}
    metadata_schema: Object = fields.get("metadata") or {}
    metadata_fields = metadata_schema.get("properties") or {}
    names = {
        name: {**_STRING, "maxLength": min(limit, (metadata_fields.get(name) or {}).get("maxLength", limit))}
        for name, limit in _MAX_NAME_LENGTHS.items()
    }
    declared = (fields.get("apiVersion"), fields.get("kind"), *map(metadata_fields.get, names))
    if all(field and field.get("type") == "string" for field in declared):
        metadata = {**metadata_schema, "properties": metadata_fields | names, _PRESERVES: True}
        return {**schema, "properties": {**fields, "metadata": metadata}}
    metadata = {"type": "object", "properties": names, _PRESERVES: True}
    standard_fields = {"apiVersion": _STRING, "kind": _STRING, "metadata": metadata}
    return {**schema, "properties": {**fields, **standard_fields}}


def schema_type(schema: Object, name: str) -> CelType | None:
    """Return the CEL type of a schema's values, or None if expressions cannot access them.

    An object type is called ``name``, and those inside it by their paths. Fields are typed when they are selected.
    """
    if schema.get("x-kubernetes-int-or-string"):
        return DYN
    if schema.get("x-kubernetes-embedded-resource"):
        schema = as_resource(schema)
    kind = schema.get("type")
    items = schema.get("items")
    additional = schema.get("additionalProperties")
    if kind == "array":
        inner = schema_type(items, f"{name}.@idx") if isinstance(items, dict) else None
        return inner and generic("list", inner)
    if kind == "object" and isinstance(additional, dict):
        inner = schema_type(additional, f"{name}.@elem")
        return inner and generic("map", STRING, inner)
    if kind == "object":
        return _object_type(schema.get("properties") or {}, name)
    if kind == "string":
        return _FORMATS.get(schema.get("format") or "", STRING)
    return _SCALARS.get(kind or "")


def _object_type(properties: Object, name: str) -> CelType:
    def field_type(identifier: str) -> CelType | None:
        field = unescape(identifier)
        escaped = escape(field)
        # A reserved word needs no escape after a dot.
        if field not in properties or (identifier != escaped and identifier not in RESERVED):
            return None
        return schema_type(properties[field], f"{name}.{escaped}")

    return CelType(name, field_type=field_type, is_escaped=True)


# --- values --------------------------------------------------------------------------------------------------------

type View = Callable[[Any], Any]


def view(schema: Object, *, hides: bool = True, is_dynamic: bool = False) -> View | None:
    """Return a function that converts JSON values of this schema to CEL values, or None if no conversion is needed.

    With ``hides``, fields that the schema keeps but does not declare cannot be selected, even through ``dyn``.
    ``is_dynamic`` converts every list and map, which only a ``Program`` with that attribute needs.
    """
    if schema.get("x-kubernetes-int-or-string"):
        return None
    if schema.get("x-kubernetes-embedded-resource"):
        schema = as_resource(schema)
    kind = schema.get("type")
    items = schema.get("items")
    additional = schema.get("additionalProperties")
    if kind == "number":
        return lambda value: float(value) if type(value) is int else value
    if kind == "string":
        return _STRING_VIEWS.get(schema.get("format") or "")
    if kind == "array" and isinstance(items, dict):
        items = {**items, _PRESERVES: True} if schema.get(_PRESERVES) else items
        return _with_list_type(schema, _list_view(view(items, hides=hides, is_dynamic=is_dynamic), is_dynamic))
    if kind == "object" and isinstance(additional, dict):
        return _map_view(view(additional, hides=hides, is_dynamic=is_dynamic), is_dynamic)
    if kind == "object":
        return _object_view(schema, hides, is_dynamic)
    return None


def _list_view(convert: View | None, is_dynamic: bool) -> View | None:
    if convert is None and not is_dynamic:
        return None
    if convert is None:
        return lambda value: SchemaList(value) if isinstance(value, list) else value
    return lambda value: SchemaList(map(convert, value)) if isinstance(value, list) else value


def _map_view(convert: View | None, is_dynamic: bool) -> View | None:
    if convert is None and not is_dynamic:
        return None
    if convert is None:
        return lambda value: SchemaMap(value) if isinstance(value, dict) else value
    return lambda value: SchemaMap({k: convert(v) for k, v in value.items()}) if isinstance(value, dict) else value


def _object_view(schema: Object, hides: bool, is_dynamic: bool) -> View | None:
    checkpoint()
    properties = schema.get("properties") or {}
    views = {
        name: field_view
        for name, field in properties.items()
        if (field_view := view(field, hides=hides, is_dynamic=is_dynamic))
    }
    has_undeclared = hides and bool(schema.get(_PRESERVES) or schema.get("additionalProperties"))
    may_hide = has_undeclared or any(field.get("nullable") for field in properties.values())

    def is_hidden(name: str, item: Any) -> bool:
        return item is None or (has_undeclared and name not in properties)

    def convert(value: Any) -> Any:
        checkpoint()
        if not isinstance(value, dict):
            return value
        fields = {name: views[name](item) if name in views else item for name, item in value.items()}
        hidden = {name: fields.pop(name) for name, item in value.items() if is_hidden(name, item)} if may_hide else None
        if is_dynamic:
            return EscapedFields(fields, hidden or {})
        return PartlyHidden(fields, hidden) if hidden else fields

    return convert if views or may_hide or is_dynamic else None


def _with_list_type(schema: Object, list_view: View | None) -> View | None:
    """Extend a list's view so that a list of type ``set`` or ``map`` becomes an ``UnorderedList``."""
    if schema.get("x-kubernetes-list-type") not in ("set", "map"):
        return list_view
    keys = tuple(schema.get("x-kubernetes-list-map-keys") or ())
    convert = list_view or (lambda value: value)
    return lambda value: UnorderedList(convert(value), keys) if isinstance(value, list) else value


def _parsed(parse: Callable[[str], Any], what: str) -> View:
    """Return the view of a string format. ``parse`` returns None for invalid text, which fails only when it is used."""

    def run(value: Any) -> Any:
        if not isinstance(value, str):
            return value
        try:
            parsed = parse(value)
        except Failure:
            parsed = None
        return Invalid(f"Invalid {what} {value}") if parsed is None else parsed

    return run


def _bytes(text: str) -> bytes | None:
    """Decode base64 in the alphabet for URLs. Upstream does so, although it validates by the standard alphabet."""
    try:
        return None if "+" in text or "/" in text else base64.b64decode(text, b"-_", validate=True)
    except ValueError:
        return None


def _duration(text: str) -> Duration | None:
    nanoseconds = parse_duration(text)
    return None if nanoseconds is None else duration(nanoseconds)


_STRING_VIEWS: Final[dict[str, View]] = {
    "byte": _parsed(_bytes, "byte formatted string"),
    "duration": _parsed(_duration, "duration"),
    "date": _parsed(lambda text: parse_timestamp(text + "T00:00:00Z"), "date formatted string"),
    "date-time": _parsed(parse_timestamp, "date-time formatted string"),
}
