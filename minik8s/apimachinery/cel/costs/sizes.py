"""Derive maximum value sizes from a schema's limits or the request size limit. Upstream: ``cel/common/schemas.go``."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from minik8s.apimachinery.cel.schemas import as_resource
from minik8s.apimachinery.meta import Object

MAX_REQUEST: Final = 3 * 1024 * 1024
_LONGEST: Final = MAX_REQUEST - 2
"""The longest string that fits in a request, without its quotes."""


@dataclass(frozen=True, slots=True)
class Shape:
    """The size limits that a schema puts on a value, for CEL cost estimation.

    ``most`` is the maximum length of a string, list or map. ``least`` is the size in bytes of the smallest JSON
    encoding, which limits how many such values fit in a request.
    """

    most: int
    least: int
    fields: Mapping[str, "Shape"] = field(default_factory=dict)
    items: "Shape | None" = None
    keys: "Shape | None" = None

    def at(self, path: tuple[str, ...]) -> "Shape | None":
        """Return the limits of the nested value at ``path`` (field names, ``@items``, ``@values``, ``@keys``), or None."""
        found: Shape | None = self
        for name in path:
            if found is None:
                return None
            inner = {"@items": found.items, "@values": found.items, "@keys": found.keys}
            found = inner[name] if name in inner else found.fields.get(name)
        return found


_KEY: Final = Shape(0, 2)
_SCALARS: Final = {"boolean": Shape(0, 4), "number": Shape(0, 1), "integer": Shape(0, 1)}
#: Maximum and minimum sizes of the string formats that CEL sees as other types.
_FORMATS: Final = {"duration": Shape(32, 3), "date": Shape(12, 12), "date-time": Shape(32, 21)}


def shape(schema: Object) -> Shape | None:
    """Compute the size limits of a schema. Return None for types that CEL cannot access."""
    if schema.get("x-kubernetes-int-or-string"):
        return Shape(_length(schema), 1)
    if schema.get("x-kubernetes-embedded-resource"):
        schema = as_resource(schema)
    kind = schema.get("type") or ""
    items = schema.get("items")
    extra = schema.get("additionalProperties")
    if kind == "array":
        inner = shape(items) if isinstance(items, dict) else None
        return inner and Shape(_limit(schema, "maxItems", _LONGEST // (inner.least + 1)), 2, items=inner)
    if kind == "object" and isinstance(extra, dict):
        inner = shape(extra)
        # A key, its quotes, a colon and a comma take six bytes.
        return inner and Shape(_limit(schema, "maxProperties", _LONGEST // (inner.least + 6)), 2, {}, inner, _KEY)
    if kind == "object":
        return _structure(schema)
    if kind == "string":
        return _FORMATS.get(schema.get("format") or "") or Shape(_length(schema), 2)
    return _SCALARS.get(kind)


def _limit(schema: Object, name: str, otherwise: int) -> int:
    return otherwise if schema.get(name) is None else max(int(schema[name]), 0)


def _length(schema: Object) -> int:
    """Return the maximum length of a string in bytes, at up to four per character."""
    if schema.get("maxLength") is not None:
        return _limit(schema, "maxLength", 0) * (1 if schema.get("format") == "byte" else 4)
    choices: list[Any] = schema.get("enum") or []
    if choices and schema.get("type") == "string" and schema.get("format") != "byte":
        return max(len(choice.encode()) if isinstance(choice, str) else 0 for choice in choices)
    return _LONGEST


def _structure(schema: Object) -> Shape:
    """Compute the size limits of an object. Its minimum size counts the required fields that have no default."""
    fields: dict[str, Shape] = {}
    least = 2
    needed = schema.get("required") or ()
    for name, below in (schema.get("properties") or {}).items():
        found = shape(below)
        if found is None:
            continue
        fields[name] = found
        if name in needed and below.get("default") is None:
            least += len(name.encode()) + found.least + 4
    return Shape(0, least, fields)
