"""Checks which keywords, and which combinations, a CRD's schema uses. Upstream:
``ValidateCustomResourceDefinitionOpenAPISchema``.
"""

from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value, not_supported, required
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema.path import Path
from minik8s.apiserver.extensions.schema.fieldpath import find_field
from minik8s.apiserver.extensions.schema.node import is_plain
from minik8s.apiserver.extensions.schema.pruning import META
from minik8s.apiserver.extensions.schema.reporting import literal

_TYPES: Final = ("array", "boolean", "integer", "number", "object", "string")
_REASONS: Final = ("FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired")
_UNSUPPORTED: Final = ("id", "additionalItems", "patternProperties", "definitions", "dependencies", "$ref")
_PRESERVE, _EMBEDDED, _LIST, _KEYS, _MAP, _RULES = (
    "x-kubernetes-preserve-unknown-fields", "x-kubernetes-embedded-resource", "x-kubernetes-list-type",
    "x-kubernetes-list-map-keys", "x-kubernetes-map-type", "x-kubernetes-validations",
)  # fmt: skip


class SchemaContext(NamedTuple):
    """The restrictions that enclosing schemas place on a nested schema."""

    no_default: str = ""
    """Why defaults are forbidden here; empty if they are allowed."""
    in_metadata: bool = False
    root: bool = False


def validate_keywords(schema: Any, path: Path, place: SchemaContext) -> Iterator[FieldError]:
    """Yield the errors in the keywords of a schema and its children."""
    if not isinstance(schema, dict) or is_plain(schema):
        return
    yield from _keywords(schema, path, place)
    below = place._replace(root=False) if place.root else place
    extra = schema.get("additionalProperties")
    fields = schema.get("properties") or {}
    if extra is not None:
        if fields and extra is not True:
            detail = "additionalProperties and properties are mutual exclusive"
            yield forbidden_field(str(path.field("additionalProperties")), detail)
        inside = "inside additionalProperties applying to object metadata"
        there = below._replace(no_default=inside) if place.in_metadata else below
        yield from validate_keywords(extra, path.field("additionalProperties"), there)
    for name, field in fields.items():
        there = below
        if name in META and (place.root or schema.get(_EMBEDDED)):
            no_default = f"in top-level {name}" if place.root else below.no_default
            there = SchemaContext(no_default, in_metadata=True)
        yield from validate_keywords(field, path.field("properties").key(name), there)
    yield from validate_keywords(schema.get("not"), path.field("not"), below)
    for keyword in ("allOf", "oneOf", "anyOf"):
        for i, other in enumerate(schema.get(keyword) or ()):
            yield from validate_keywords(other, path.field(keyword).item(i), below)
    yield from validate_keywords(schema.get("items"), path.field("items"), below)
    if schema.get(_PRESERVE) is False:
        yield invalid_value(str(path.field(_PRESERVE)), False, "must be true or undefined")
    yield from _map_type(schema, path)
    yield from _list_type(schema, path)
    for i, rule in enumerate(schema.get(_RULES) or ()):
        yield from _rule(schema, rule, path.field(_RULES).item(i))


def _keywords(schema: Object, path: Path, place: SchemaContext) -> Iterator[FieldError]:
    kind = schema.get("type")
    if kind and kind not in _TYPES:
        yield not_supported(str(path.field("type")), kind, _TYPES)
    if schema.get("default") is not None and place.no_default:
        yield forbidden_field(str(path.field("default")), f"must not be set {place.no_default}")
    for name in _UNSUPPORTED:
        if schema.get(name) is not None:
            yield forbidden_field(str(path.field(name)), f"{name} is not supported")
    if kind == "null":
        detail = "type cannot be set to null, use nullable as an alternative"
        yield forbidden_field(str(path.field("type")), detail)
    if isinstance(schema.get("items"), list):
        yield forbidden_field(str(path.field("items")), "items must be a schema object and not an array")
    if place.in_metadata and schema.get(_EMBEDDED):
        yield forbidden_field(str(path.field(_EMBEDDED)), "must not be used inside of resource meta")
    if schema.get("uniqueItems"):
        detail = "uniqueItems cannot be set to true since the runtime complexity becomes quadratic"
        yield forbidden_field(str(path.field("uniqueItems")), detail)


def _topology(schema: Object, path: Path, keyword: str, kind: str) -> Iterator[FieldError]:
    given = schema.get("type")
    if given != kind:
        where = str(path.field("type"))
        detail = f"must be {kind} if {keyword} is specified"
        yield invalid_value(where, given, detail) if given else required(where, detail)


def _map_type(schema: Object, path: Path) -> Iterator[FieldError]:
    topology = schema.get(_MAP)
    if topology is None:
        return
    yield from _topology(schema, path, _MAP, "object")
    if topology not in ("atomic", "granular"):
        yield not_supported(str(path.field(_MAP)), topology, ("atomic", "granular"))


def _list_type(schema: Object, path: Path) -> Iterator[FieldError]:
    topology = schema.get(_LIST)
    keys = schema.get(_KEYS) or ()
    items = schema.get("items")
    if topology is None and not keys:
        return
    where = str(path.field(_LIST))
    item = path.field("items")
    if topology is not None:
        yield from _topology(schema, path, _LIST, "array")
        if topology == "set" and schema.get("type") == "array" and isinstance(items, dict):
            yield from _validate_atomic_items(items, item)
        if topology not in ("atomic", "set", "map"):
            yield not_supported(where, topology, ("atomic", "set", "map"))
    if keys and topology != "map":
        detail = f"must be map if {_KEYS} is non-empty"
        yield required(where, detail) if topology is None else invalid_value(where, topology, detail)
    if topology == "map":
        yield from _keyed(keys, items, path)
    if topology in ("set", "map") and isinstance(items, dict):
        if items.get("nullable"):
            yield forbidden_field(str(item.field("nullable")), f"cannot be nullable when {_LIST} is {topology}")
        if topology == "map":
            yield from _key_fields(keys, items, item.field("properties"))


def _validate_atomic_items(items: Object, path: Path) -> Iterator[FieldError]:
    """Require the items of a set-type list to be atomic, because they are compared and owned as a whole."""
    given = items.get(_LIST)
    detail = f"must be atomic as item of a list with {_LIST}=set"
    if items.get("type") == "array" and given not in (None, "atomic"):
        yield invalid_value(str(path.field(_LIST)), given, detail)
    elif items.get("type") == "object" and items.get(_MAP) != "atomic":
        yield invalid_value(str(path.field(_MAP)), literal(given), detail)


def _keyed(keys: Any, items: Any, path: Path) -> Iterator[FieldError]:
    where = str(path.field(_KEYS))
    if not keys:
        yield required(where, f"must not be empty if {_LIST} is map")
    if items is None:
        yield required(str(path.field("items")), f"must have a schema if {_LIST} is map")
    elif not isinstance(items, dict):
        detail = f"must only have a single schema if {_LIST} is map"
        yield invalid_value(str(path.field("items")), literal(items), detail)
    elif items.get("type") != "object":
        detail = f"must be object if parent array's {_LIST} is map"
        yield invalid_value(str(path.field("items").field("type")), items.get("type") or "", detail)
    else:
        fields = items.get("properties") or {}
        seen = set()
        for key in keys:
            if key not in fields:
                yield invalid_value(where, keys, "entries must all be names of item properties")
            elif fields[key].get("type") in ("array", "object"):
                at = path.field("items").field("properties").key(key).field("type")
                yield invalid_value(str(at), "object", f"must be a scalar type if parent array's {_LIST} is map")
            if key in seen:
                yield invalid_value(where, keys, "must not contain duplicate entries")
            seen.add(key)


def _key_fields(keys: Any, items: Object, path: Path) -> Iterator[FieldError]:
    """Require each key of a map-type list to be required or to have a default."""
    fields = items.get("properties") or {}
    needed = items.get("required") or ()
    for key in keys:
        if key not in fields:
            continue
        start = f"this property is in {_KEYS}, so it"
        if key not in needed and fields[key].get("default") is None:
            yield required(
                str(path.key(key).field("default")), f"{start} must have a default or be a required property"
            )
        if fields[key].get("nullable"):
            yield forbidden_field(str(path.key(key).field("nullable")), f"{start} cannot be nullable")


def _has_line_break(text: str) -> bool:
    return "\n" in text or "\r" in text


def _rule(schema: Object, rule: Object, path: Path) -> Iterator[FieldError]:
    """Validate the fields of one CEL rule, without compiling it."""
    text = (rule.get("rule") or "").strip()
    message = rule.get("message") or ""
    if not text:
        yield required(str(path.field("rule")), "rule is not specified")
    elif message and not message.strip():
        yield invalid_value(str(path.field("message")), message, "must be non-empty if specified")
    elif _has_line_break(message.strip()):
        yield invalid_value(str(path.field("message")), message, "must not contain line breaks")
    elif _has_line_break(text) and not message:
        yield required(str(path.field("message")), "message must be specified if rule contains line breaks")
    expression = rule.get("messageExpression") or ""
    if expression and not expression.strip():
        yield required(str(path.field("messageExpression")), "messageExpression must be non-empty if specified")
    if rule.get("reason") is not None and rule["reason"] not in _REASONS:
        yield not_supported(str(path.field("reason")), rule["reason"], _REASONS)
    field = rule.get("fieldPath") or ""
    if not field:
        return
    where = str(path.field("fieldPath"))
    if not field.strip():
        yield invalid_value(where, field, "must be non-empty if specified")
    if _has_line_break(field):
        yield invalid_value(where, field, "must not contain line breaks")
    try:
        find_field(schema, field)
    except ValueError:
        yield invalid_value(where, field, "must be a valid path")
