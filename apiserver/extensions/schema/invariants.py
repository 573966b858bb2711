"""Checks that a schema is structural: every field has its type declared once, outside ``anyOf``, ``allOf``, ``oneOf``
and ``not``.

Violations reject a CRD. A CRD stored before these rules existed reports them in its ``NonStructuralSchema``
condition instead.
"""

from collections.abc import Iterator
from typing import Any, Final

from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value, required
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patterns import PatternError, validate_pattern
from minik8s.apimachinery.schema.path import Path
from minik8s.apiserver.extensions.schema.node import is_plain
from minik8s.apiserver.extensions.schema.reporting import limit_errors
from minik8s.util.preemption import checkpoint

#: Where a schema is nested.
_ROOT: Final = 0
_ITEM: Final = 1
_FIELD: Final = 2
_NEEDS_TYPE: Final = {
    _ROOT: "must not be empty at the root",
    _ITEM: "must not be empty for specified array items",
    _FIELD: "must not be empty for specified object fields",
}
_INT_OR_STRING: Final = [{"type": "integer"}, {"type": "string"}]
_PRESERVE: Final = "x-kubernetes-preserve-unknown-fields"
_EMBEDDED: Final = "x-kubernetes-embedded-resource"
_INT_OR_STRING_KEY: Final = "x-kubernetes-int-or-string"
#: Keywords that are forbidden inside ``anyOf`` and the like, with the word that the error uses for their required
#: value.
_STRUCTURE_KEYWORDS: Final = {
    "default": "undefined",
    "title": "empty",
    "description": "empty",
    "nullable": "false",
    _PRESERVE: "false",
    _EMBEDDED: "false",
    _INT_OR_STRING_KEY: "false",
    "x-kubernetes-list-map-keys": "empty",
    "x-kubernetes-list-type": "undefined",
    "x-kubernetes-map-type": "undefined",
    "x-kubernetes-validations": "empty",
}
#: The keywords allowed in the schema of a resource's own metadata.
_METADATA_KEYWORDS: Final = {"type", "default", "properties"}


def validate_structural(schema: Object, path: str) -> list[FieldError]:
    """Return the reasons why a schema is not structural, sorted by message."""
    root_path = Path().field(path)
    return sorted(limit_errors(_errors(schema, root_path)), key=str)


def _errors(schema: Object, path: Path) -> Iterator[FieldError]:
    yield from _structure_errors(schema, path, _ROOT)
    yield from _completeness_errors(schema, schema, path, path)


def _structure_errors(schema: Object, path: Path, level: int) -> Iterator[FieldError]:
    """Yield the errors in the types and nesting of a schema and its children."""
    checkpoint()
    if level != _ROOT and is_plain(schema):
        return
    kind = schema.get("type") or ""
    fields = schema.get("properties") or {}
    extra = schema.get("additionalProperties")
    if kind == "array" and schema.get("items") is None:
        yield required(str(path.field("items")), "must be specified")
    if schema.get("items") is not None:
        yield from _structure_errors(schema["items"], path.field("items"), _ITEM)

    for name, child in fields.items():
        yield from _structure_errors(child, path.field("properties").key(name), _FIELD)
    if extra is not None:
        if level == _ROOT:
            yield forbidden_field(str(path.field("additionalProperties")), "must not be used at the root")
        if isinstance(extra, dict):
            yield from _structure_errors(extra, path.field("additionalProperties"), _FIELD)

    for name in (_PRESERVE, _EMBEDDED):
        if schema.get(_INT_OR_STRING_KEY) and schema.get(name):
            yield invalid_value(str(path.field(name)), True, f"must be false if {_INT_OR_STRING_KEY} is true")
    yield from _junctor_errors(schema, path, *_int_or_string_patterns(schema))
    yield from _type_errors(schema, path, level)
    if level == _ROOT or schema.get(_EMBEDDED):
        yield from _resource_errors(schema, path, level)


def _resource_errors(schema: Object, path: Path, level: int) -> Iterator[FieldError]:
    """Check the schema of a whole Kubernetes object, top-level or embedded."""
    fields = schema.get("properties") or {}
    yield from _standard_field_errors(fields, path.field("properties"))
    if level == _ROOT and "metadata" in fields:
        yield from _metadata_errors(fields["metadata"], path.field("properties").key("metadata"))
    if schema.get(_EMBEDDED) and not schema.get(_PRESERVE) and not fields:
        detail = f"must not be empty if {_EMBEDDED} is true without {_PRESERVE}"
        yield required(str(path.field("properties")), detail)


def _type_errors(schema: Object, path: Path, level: int) -> Iterator[FieldError]:
    kind = schema.get("type") or ""
    type_path = path.field("type")
    if schema.get(_EMBEDDED) and kind != "object":
        detail = f"must be object if {_EMBEDDED} is true"
        yield invalid_value(str(type_path), kind, detail) if kind else required(str(type_path), detail)
    elif not kind and not schema.get(_INT_OR_STRING_KEY) and not schema.get(_PRESERVE):
        yield required(str(type_path), _NEEDS_TYPE[level])
    if schema.get(_EMBEDDED) and schema.get("additionalProperties") is not None:
        yield forbidden_field(str(path.field("additionalProperties")), f"must not be used if {_EMBEDDED} is set")
    if level == _ROOT and kind and kind != "object":
        yield invalid_value(str(type_path), kind, "must be object at the root")


def _standard_field_errors(fields: Object, path: Path) -> Iterator[FieldError]:
    """Check that ``kind``, ``apiVersion`` and ``metadata`` are declared with their standard types."""
    for name, kind in (("kind", "string"), ("apiVersion", "string"), ("metadata", "object")):
        if name in fields and fields[name].get("type") != kind:
            yield invalid_value(str(path.key(name).field("type")), fields[name].get("type") or "", f"must be {kind}")


def _metadata_errors(schema: Object, path: Path) -> Iterator[FieldError]:
    fields = schema.get("properties") or {}
    if not schema.keys() <= _METADATA_KEYWORDS or not fields.keys() <= {"name", "generateName"}:
        detail = "must not specify anything other than name and generateName, but metadata is implicitly specified"
        yield forbidden_field(str(path), detail)


def _int_or_string_patterns(schema: Object) -> tuple[bool, bool]:
    """Return two flags: whether the schema's own ``anyOf``, and whether the ``anyOf`` in its first ``allOf`` entry, is
    exactly the int-or-string pattern. Only these two may declare types under ``anyOf``.
    """
    all_of = schema.get("allOf") or [{}]
    return schema.get("anyOf") == _INT_OR_STRING, all_of[0].get("anyOf") == _INT_OR_STRING


def _junctor_errors(
    schema: Object, path: Path, skip_any: bool = False, skip_first: bool = False
) -> Iterator[FieldError]:
    """Check the schemas under ``anyOf``, ``allOf``, ``oneOf`` and ``not``, which may constrain values but not
    structure.
    """
    for name in ("anyOf", "allOf", "oneOf"):
        if name == "anyOf" and skip_any:
            continue
        for i, child in enumerate(schema.get(name) or ()):
            yield from _nested_value_validation(
                child, path.field(name).item(i), skip_first and name == "allOf" and i == 0
            )
    if schema.get("not") is not None:
        yield from _nested_value_validation(schema["not"], path.field("not"))
    if pattern := schema.get("pattern"):
        try:
            validate_pattern(pattern)
        except PatternError as e:
            detail = f"must be a valid regular expression, but isn't: {e}"
            yield invalid_value(str(path.field("pattern")), pattern, detail)


def _nested_value_validation(schema: Object, path: Path, skip_any: bool = False) -> Iterator[FieldError]:
    """Yield errors for keywords that define structure inside ``anyOf``, ``allOf``, ``oneOf`` or ``not``."""
    yield from _junctor_errors(schema, path, skip_any)
    if schema.get("items") is not None:
        yield from _nested_value_validation(schema["items"], path.field("items"))
    for name, child in (schema.get("properties") or {}).items():
        yield from _nested_value_validation(child, path.field("properties").key(name))
    if schema.get("type"):
        yield forbidden_field(str(path.field("type")), "must be empty to be structural")
    if schema.get("additionalProperties") not in (None, False):
        yield forbidden_field(str(path.field("additionalProperties")), "must be undefined to be structural")
    for name, state in _STRUCTURE_KEYWORDS.items():
        value = schema.get(name)
        is_set = value is not None if state == "undefined" else bool(value)
        if is_set:
            yield forbidden_field(str(path.field(name)), f"must be {state} to be structural")
    if "metadata" in (schema.get("properties") or {}):
        yield forbidden_field(
            str(path.field("properties").key("metadata")), "must not be specified in a nested context"
        )


def _completeness_errors(constraints: Object, structure: Any, structure_path: Path, path: Path) -> Iterator[FieldError]:
    """Yield an error for each field that ``constraints`` mentions under ``anyOf``, ``allOf``, ``oneOf`` or ``not``
    but that the schema ``structure`` does not declare outside them. ``path`` is the location of ``constraints``.
    """
    checkpoint()
    for name in ("not", "allOf", "anyOf", "oneOf"):
        child = constraints.get(name)
        if isinstance(child, dict):
            yield from _undeclared_errors(child, structure, structure_path, path.field(name))
        for i, item in enumerate(child if isinstance(child, list) else ()):
            yield from _undeclared_errors(item, structure, structure_path, path.field(name).item(i))


def _undeclared_errors(
    constraints: Object, structure: Object | None, structure_path: Path, path: Path
) -> Iterator[FieldError]:
    if structure is None:
        yield required(str(structure_path), f"because it is defined in {path}")
        return
    yield from _completeness_errors(constraints, structure, structure_path, path)
    if constraints.get("items") is not None:
        yield from _undeclared_errors(
            constraints["items"], structure.get("items"), structure_path.field("items"), path.field("items")
        )
    fields = structure.get("properties") or {}
    for name, child in (constraints.get("properties") or {}).items():
        declared_path = structure_path.field("properties").key(name)
        yield from _undeclared_errors(child, fields.get(name), declared_path, path.field("properties").key(name))
