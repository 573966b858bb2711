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
from minik8s.util.preemption import checkpoint

_TYPES: Final = ("array", "boolean", "integer", "number", "object", "string")
_REASONS: Final = ("FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired")
_UNSUPPORTED: Final = ("id", "additionalItems", "patternProperties", "definitions", "dependencies", "$ref")
_PRESERVE: Final = "x-kubernetes-preserve-unknown-fields"
_EMBEDDED: Final = "x-kubernetes-embedded-resource"
_LIST: Final = "x-kubernetes-list-type"
_KEYS: Final = "x-kubernetes-list-map-keys"
_MAP: Final = "x-kubernetes-map-type"
_RULES: Final = "x-kubernetes-validations"


class SchemaContext(NamedTuple):
    """The restrictions that enclosing schemas place on a nested schema."""

    no_default: str = ""
    """Why defaults are forbidden here; empty if they are allowed."""
    in_metadata: bool = False
    root: bool = False


def validate_keywords(schema: Any, path: Path, place: SchemaContext) -> Iterator[FieldError]:
    """Yield the errors in the keywords of a schema and its children."""
    checkpoint()
    if not isinstance(schema, dict) or is_plain(schema):
        return
    yield from _validate_own_keywords(schema, path, place)
    nested = place._replace(root=False) if place.root else place
    extra = schema.get("additionalProperties")
    fields = schema.get("properties") or {}
    if extra is not None:
        if fields and extra is not True:
            detail = "additionalProperties and properties are mutual exclusive"
            yield forbidden_field(str(path.field("additionalProperties")), detail)
        reason = "inside additionalProperties applying to object metadata"
        child_context = nested._replace(no_default=reason) if place.in_metadata else nested
        yield from validate_keywords(extra, path.field("additionalProperties"), child_context)

    for name, field in fields.items():
        child_context = nested
        if name in META and (place.root or schema.get(_EMBEDDED)):
            no_default = f"in top-level {name}" if place.root else nested.no_default
            child_context = SchemaContext(no_default, in_metadata=True)
        yield from validate_keywords(field, path.field("properties").key(name), child_context)
    yield from validate_keywords(schema.get("not"), path.field("not"), nested)
    for keyword in ("allOf", "oneOf", "anyOf"):
        for i, branch in enumerate(schema.get(keyword) or ()):
            yield from validate_keywords(branch, path.field(keyword).item(i), nested)
    yield from validate_keywords(schema.get("items"), path.field("items"), nested)
    if schema.get(_PRESERVE) is False:
        yield invalid_value(str(path.field(_PRESERVE)), False, "must be true or undefined")
    yield from _validate_map_type(schema, path)
    yield from _validate_list_type(schema, path)
    for i, rule in enumerate(schema.get(_RULES) or ()):
        yield from _validate_rule(schema, rule, path.field(_RULES).item(i))


def _validate_own_keywords(schema: Object, path: Path, place: SchemaContext) -> Iterator[FieldError]:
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


def _require_type(schema: Object, path: Path, keyword: str, kind: str) -> Iterator[FieldError]:
    """Require the schema to be of type ``kind``, because it has the extension ``keyword``."""
    declared = schema.get("type")
    if declared != kind:
        type_path = str(path.field("type"))
        detail = f"must be {kind} if {keyword} is specified"
        yield invalid_value(type_path, declared, detail) if declared else required(type_path, detail)


def _validate_map_type(schema: Object, path: Path) -> Iterator[FieldError]:
    topology = schema.get(_MAP)
    if topology is None:
        return
    yield from _require_type(schema, path, _MAP, "object")
    if topology not in ("atomic", "granular"):
        yield not_supported(str(path.field(_MAP)), topology, ("atomic", "granular"))


def _validate_list_type(schema: Object, path: Path) -> Iterator[FieldError]:
    topology = schema.get(_LIST)
    keys = schema.get(_KEYS) or ()
    items = schema.get("items")
    if topology is None and not keys:
        return
    list_type_path = str(path.field(_LIST))
    items_path = path.field("items")
    if topology is not None:
        yield from _require_type(schema, path, _LIST, "array")
        if topology == "set" and schema.get("type") == "array" and isinstance(items, dict):
            yield from _validate_atomic_items(items, items_path)
        if topology not in ("atomic", "set", "map"):
            yield not_supported(list_type_path, topology, ("atomic", "set", "map"))
    if keys and topology != "map":
        detail = f"must be map if {_KEYS} is non-empty"
        yield required(list_type_path, detail) if topology is None else invalid_value(list_type_path, topology, detail)
    if topology == "map":
        yield from _validate_map_list(keys, items, path)

    if topology in ("set", "map") and isinstance(items, dict):
        if items.get("nullable"):
            yield forbidden_field(str(items_path.field("nullable")), f"cannot be nullable when {_LIST} is {topology}")
        if topology == "map":
            yield from _validate_key_fields(keys, items, items_path.field("properties"))


def _validate_atomic_items(items: Object, path: Path) -> Iterator[FieldError]:
    """Require the items of a set-type list to be atomic, because they are compared and owned as a whole."""
    list_type = items.get(_LIST)
    detail = f"must be atomic as item of a list with {_LIST}=set"
    if items.get("type") == "array" and list_type not in (None, "atomic"):
        yield invalid_value(str(path.field(_LIST)), list_type, detail)
    elif items.get("type") == "object" and items.get(_MAP) != "atomic":
        yield invalid_value(str(path.field(_MAP)), literal(list_type), detail)


def _validate_map_list(keys: Any, items: Any, path: Path) -> Iterator[FieldError]:
    """Validate a map-type list: its items are objects, and its keys name distinct scalar fields of them."""
    keys_path = str(path.field(_KEYS))
    if not keys:
        yield required(keys_path, f"must not be empty if {_LIST} is map")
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
                yield invalid_value(keys_path, keys, "entries must all be names of item properties")
            elif fields[key].get("type") in ("array", "object"):
                type_path = path.field("items").field("properties").key(key).field("type")
                yield invalid_value(str(type_path), "object", f"must be a scalar type if parent array's {_LIST} is map")
            if key in seen:
                yield invalid_value(keys_path, keys, "must not contain duplicate entries")
            seen.add(key)


def _validate_key_fields(keys: Any, items: Object, path: Path) -> Iterator[FieldError]:
    """Require each key of a map-type list to be required or to have a default."""
    fields = items.get("properties") or {}
    required_names = items.get("required") or ()
    for key in keys:
        if key not in fields:
            continue
        prefix = f"this property is in {_KEYS}, so it"
        if key not in required_names and fields[key].get("default") is None:
            yield required(
                str(path.key(key).field("default")), f"{prefix} must have a default or be a required property"
            )
        if fields[key].get("nullable"):
            yield forbidden_field(str(path.key(key).field("nullable")), f"{prefix} cannot be nullable")


def _has_line_break(text: str) -> bool:
    return "\n" in text or "\r" in text


def _validate_rule(schema: Object, rule: Object, path: Path) -> Iterator[FieldError]:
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

    field_path = str(path.field("fieldPath"))
    if not field.strip():
        yield invalid_value(field_path, field, "must be non-empty if specified")
    if _has_line_break(field):
        yield invalid_value(field_path, field, "must not contain line breaks")
    try:
        find_field(schema, field)
    except ValueError:
        yield invalid_value(field_path, field, "must be a valid path")
