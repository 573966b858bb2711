"""Object construction in mutating policies: ``Object{spec: Object.spec{replicas: 1}}`` and ``JSONPatch{op: "remove",
...}``.

Upstream accepts any field and value in any ``Object...`` type. The type checker knows only protobuf messages, so
each expression is first parsed untyped, and the messages it names are then declared. A nested message cannot share a
name with a field of its parent, so each level has a synthetic package: ``_.Object``, ``_._.Object.spec``. Only the
checker sees these packages.
"""

import base64
from collections.abc import Iterator
from dataclasses import fields, is_dataclass
from typing import Any, Final

from google.protobuf import descriptor_pb2, struct_pb2

from minik8s.apimachinery.cel.environment import Pool, parse
from minik8s.apimachinery.cel.errors import Budget, CompileError, EvaluationError
from minik8s.apimachinery.cel.formatting import format_duration, format_timestamp
from minik8s.apimachinery.cel.schemas import Types
from minik8s.apimachinery.cel.tree import Node, StructOf
from minik8s.apimachinery.cel.values import Duration, Struct, Timestamp, type_name

_Field = descriptor_pb2.FieldDescriptorProto
#: Limits on the object types in one expression: their number and their depth. Types beyond them stay undeclared.
_MAX_TYPES = 500
_MAX_DEPTH = 50
#: The steps of work for each value of a result, which is copied several times.
_VALUE_STEPS = 10
_DYN_FIELD: Final = (_Field.TYPE_MESSAGE, ".google.protobuf.Value")
_JSON_PATCH_FIELDS: Final = {**dict.fromkeys(("op", "path", "from"), (_Field.TYPE_STRING, "")), "value": _DYN_FIELD}


def pool_for(expression: str, types: Types) -> Pool:
    """Return the type checker's ``Pool`` for one mutating expression: the schema types in ``types``, plus ``JSONPatch``
    and the ``Object...`` types that the expression constructs. Raises CompileError if it is nested too deeply.
    """
    try:
        names = _constructed_types(parse(expression))
    except RecursionError:
        raise CompileError("expression is nested too deeply") from None
    pool = types.descriptors()
    for name, field_types in {"JSONPatch": _JSON_PATCH_FIELDS, **names}.items():
        pool.AddSerializedFile(_file_descriptor(name, field_types).SerializeToString())
    depth = max((name.count(".") + 1 for name in names), default=1)
    return Pool(pool, container=".".join("_" * depth))


def _constructed_types(tree: Node | None) -> dict[str, dict[str, Any]]:
    """Collect the object types that an AST constructs, with the fields it sets on each."""
    names: dict[str, dict[str, Any]] = {}
    for node in _nodes(tree):
        if not isinstance(node, StructOf) or (node.name not in names and len(names) >= _MAX_TYPES):
            continue
        if f"{node.name}.".startswith("Object.") and node.name.count(".") < _MAX_DEPTH:
            names.setdefault(node.name, {}).update((name, _DYN_FIELD) for name, _, _ in node.fields)
    return names


def _nodes(part: Any) -> Iterator[Any]:
    """Yield every node of an AST."""
    if is_dataclass(part):
        yield part
        part = [getattr(part, field.name) for field in fields(part)]
    if isinstance(part, list | tuple):
        for child in part:
            yield from _nodes(child)


def _file_descriptor(name: str, field_types: dict[str, Any]) -> Any:
    """Declare the object type ``name`` as a protobuf message, in a file and synthetic package of its own."""
    outer, _, short_name = name.rpartition(".")
    package = ".".join(["_"] * (name.count(".") + 1) + ([outer] if outer else []))
    file = descriptor_pb2.FileDescriptorProto(name=f"{name}.made", package=package, syntax="proto2")
    file.dependency.append(struct_pb2.DESCRIPTOR.name)
    message = file.message_type.add(name=short_name)
    message.options.deprecated_legacy_json_field_conflicts = True
    for number, (field, (kind, type_of)) in enumerate(field_types.items(), 1):
        added = message.field.add(name=field, json_name=field, number=number, type=kind, label=_Field.LABEL_OPTIONAL)
        if type_of:
            added.type_name = type_of
    return file


# --- results --------------------------------------------------------------------------------------------------------


def to_json(value: Any, budget: Budget) -> Any:
    """Convert a CEL value to JSON. Raises EvaluationError if it has no JSON form."""
    budget.count_steps(_VALUE_STEPS + (len(value) if isinstance(value, str | bytes) else 0))
    if isinstance(value, dict):
        if bad_key := next((key for key in value if not isinstance(key, str)), None):
            raise EvaluationError(f'map key "{bad_key}" is of type {type_name(bad_key)}, not string')
        return {key: to_json(item, budget) for key, item in value.items()}
    if isinstance(value, list):
        return [to_json(item, budget) for item in value]
    if isinstance(value, Timestamp):
        return format_timestamp(value)
    if isinstance(value, Duration):
        return format_duration(value)
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, float):
        return int(value) if value.is_integer() else value
    if value is None or isinstance(value, str | int):
        return value
    raise EvaluationError(f"a value of type {type_name(value)} has no form in JSON")


def type_name_errors(value: Any, budget: Budget, path: str = "") -> Iterator[str]:
    """Yield an error for each nested object whose type name does not match its field path."""
    budget.count_steps(_VALUE_STEPS)
    if isinstance(value, Struct):
        path = path or value.name
        if value.name != path:
            yield (
                f'unexpected type name "{value.name}", expected "{path}", '
                "which matches field name path from root Object type"
            )
        for field, item in value.items():
            yield from type_name_errors(item, budget, f"{path}.{field}")
    elif isinstance(value, list | dict):
        for item in value.values() if isinstance(value, dict) else value:
            yield from type_name_errors(item, budget, path)
