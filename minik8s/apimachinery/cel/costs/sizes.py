"""Derive maximum value sizes from a schema's limits or the request size limit. Upstream: ``cel/common/schemas.go``."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from minik8s.apimachinery.cel.escaping import escape
from minik8s.apimachinery.cel.schemas import as_resource
from minik8s.apimachinery.meta import Object
from minik8s.util.preemption import checkpoint

MAX_REQUEST: Final = 3 * 1024 * 1024
_MAX_STRING_LENGTH: Final = MAX_REQUEST - 2
"""The longest string that fits in a request, without its quotes."""

#: Sizes in bytes of JSON syntax.
_DELIMITERS: Final = 2  # the quotes, brackets or braces of an empty value
_FIELD_OVERHEAD: Final = 4  # a field name's quotes, a colon and a comma
_MIN_MAP_KEY: Final = 6  # a short key, with the same overhead
_MAX_BYTES_PER_CHARACTER: Final = 4


@dataclass(frozen=True, slots=True)
class Shape:
    """The size limits that a schema puts on a value, for CEL cost estimation.

    ``most`` is the maximum length of a string, list or map. ``least`` is the size in bytes of the smallest JSON
    encoding, which limits how many such values fit in a request.
    """

    most: int
    least: int
    fields: Mapping[str, Shape] = field(default_factory=dict)
    items: Shape | None = None
    keys: Shape | None = None
    other_fields: Shape | None = None
    """The limits of a field that is not in ``fields``. A schema gives none, not even to a map's values."""

    def at(self, path: tuple[str, ...]) -> Shape | None:
        """Return the limits at ``path`` (escaped field names, ``@items``, ``@values``, ``@keys``), or None."""
        current: Shape | None = self
        for name in path:
            if current is None:
                return None
            children = {"@items": current.items, "@values": current.items, "@keys": current.keys}
            current = children[name] if name in children else current.fields.get(name, current.other_fields)
        return current


_KEY: Final = Shape(0, _DELIMITERS)
_SCALARS: Final = {"boolean": Shape(0, 4), "number": Shape(0, 1), "integer": Shape(0, 1)}
#: Maximum and minimum sizes of the string formats that CEL sees as other types.
_FORMATS: Final = {"duration": Shape(32, 3), "date": Shape(12, 12), "date-time": Shape(32, 21)}


def shape(schema: Object) -> Shape | None:
    """Compute the size limits of a schema. Return None for types that CEL cannot access."""
    checkpoint()
    if schema.get("x-kubernetes-int-or-string"):
        return Shape(_max_string_length(schema), 1)
    if schema.get("x-kubernetes-embedded-resource"):
        schema = as_resource(schema)

    kind = schema.get("type") or ""
    if kind == "array":
        return _list_shape(schema)
    if kind == "object" and isinstance(schema.get("additionalProperties"), dict):
        return _map_shape(schema)
    if kind == "object":
        return _object_shape(schema)
    if kind == "string":
        return _FORMATS.get(schema.get("format") or "") or Shape(_max_string_length(schema), _DELIMITERS)
    return _SCALARS.get(kind)


def _list_shape(schema: Object) -> Shape | None:
    items = schema.get("items")
    item = shape(items) if isinstance(items, dict) else None
    if item is None:
        return None
    fit_in_request = _MAX_STRING_LENGTH // (item.least + len(","))
    return Shape(_limit(schema, "maxItems", fit_in_request), _DELIMITERS, items=item)


def _map_shape(schema: Object) -> Shape | None:
    value = shape(schema["additionalProperties"])
    if value is None:
        return None
    fit_in_request = _MAX_STRING_LENGTH // (value.least + _MIN_MAP_KEY)
    return Shape(_limit(schema, "maxProperties", fit_in_request), _DELIMITERS, items=value, keys=_KEY)


def _limit(schema: Object, name: str, default: int) -> int:
    return default if schema.get(name) is None else max(int(schema[name]), 0)


def _max_string_length(schema: Object) -> int:
    """Return the maximum length of a string in bytes, at up to four per character."""
    if schema.get("maxLength") is not None:
        return _limit(schema, "maxLength", 0) * (1 if schema.get("format") == "byte" else _MAX_BYTES_PER_CHARACTER)
    choices: list[Any] = schema.get("enum") or []
    if choices and schema.get("type") == "string" and schema.get("format") != "byte":
        return max(len(choice.encode()) if isinstance(choice, str) else 0 for choice in choices)
    return _MAX_STRING_LENGTH


def _object_shape(schema: Object) -> Shape:
    """Compute the size limits of an object. Its minimum size counts the required fields that have no default."""
    fields: dict[str, Shape] = {}
    min_size = _DELIMITERS
    required = schema.get("required") or ()
    for name, field_schema in (schema.get("properties") or {}).items():
        field_shape = shape(field_schema)
        if field_shape is None:
            continue
        if identifier := escape(name):  # so a reserved word has no limits unless it is escaped, as upstream
            fields[identifier] = field_shape
        if name in required and field_schema.get("default") is None:
            min_size += len(name.encode()) + field_shape.least + _FIELD_OVERHEAD
    return Shape(0, min_size, fields)
