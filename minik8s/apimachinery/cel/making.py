"""Objects that expressions make: ``Object{spec: Object.spec{replicas: 1}}`` and ``JSONPatch{op: "remove", path: "/spec/x"}``.

Upstream takes any field in any ``Object...``, and any value for it. The type checker only knows messages of protobuf, so an
expression is parsed once without types, and the messages that it names are declared for it. A message cannot be called as a
field of the message around it, so those of each level are in packages of their own: ``_.Object``, ``_._.Object.spec``. The
checker looks for a name in all of them, and nobody else sees them.
"""

import base64
from collections.abc import Iterator
from dataclasses import fields, is_dataclass
from typing import Any, Final

from google.protobuf import descriptor_pb2, struct_pb2

from minik8s.apimachinery.cel.environment import Pool, parse
from minik8s.apimachinery.cel.errors import Budget, CompileError, EvaluationError
from minik8s.apimachinery.cel.schemas import Types
from minik8s.apimachinery.cel.texts import format_duration, format_timestamp
from minik8s.apimachinery.cel.tree import Node, StructOf
from minik8s.apimachinery.cel.values import Duration, Struct, Timestamp, type_name

_Field = descriptor_pb2.FieldDescriptorProto
#: Of the types that one expression may name: how many, and how many steps each may have. It knows no others.
_MOST, _DEEPEST = 500, 50
_ANY: Final = (_Field.TYPE_MESSAGE, ".google.protobuf.Value")
_PATCH: Final = {**dict.fromkeys(("op", "path", "from"), (_Field.TYPE_STRING, "")), "value": _ANY}


def pool_for(expression: str, types: Types) -> Pool:
    """For this expression alone: the ``types``, and those of the objects that it makes. Raises CompileError."""
    try:
        names = _named(parse(expression))
    except RecursionError:
        raise CompileError("expression is nested too deeply") from None
    pool = types.descriptors()
    for name, known in {"JSONPatch": _PATCH, **names}.items():
        pool.AddSerializedFile(_declared(name, known).SerializeToString())
    depth = max((name.count(".") + 1 for name in names), default=1)
    return Pool(pool, making=".".join("_" * depth))


def _named(tree: Node | None) -> dict[str, dict[str, Any]]:
    """The types of objects that are made, each with its fields."""
    names: dict[str, dict[str, Any]] = {}
    for node in _nodes(tree):
        if not isinstance(node, StructOf) or (node.name not in names and len(names) >= _MOST):
            continue
        if f"{node.name}.".startswith("Object.") and node.name.count(".") < _DEEPEST:
            names.setdefault(node.name, {}).update((name, _ANY) for name, _, _ in node.fields)
    return names


def _nodes(part: Any) -> Iterator[Any]:
    """All parts of a tree."""
    if is_dataclass(part):
        yield part
        part = [getattr(part, field.name) for field in fields(part)]
    if isinstance(part, list | tuple):
        for each in part:
            yield from _nodes(each)


def _declared(name: str, known: dict[str, Any]) -> Any:
    outer, _, own = name.rpartition(".")
    package = ".".join(["_"] * (name.count(".") + 1) + ([outer] if outer else []))
    file = descriptor_pb2.FileDescriptorProto(name=f"{name}.made", package=package, syntax="proto2")
    file.dependency.append(struct_pb2.DESCRIPTOR.name)
    message = file.message_type.add(name=own)
    message.options.deprecated_legacy_json_field_conflicts = True
    for number, (field, (kind, type_of)) in enumerate(known.items(), 1):
        added = message.field.add(name=field, json_name=field, number=number, type=kind, label=_Field.LABEL_OPTIONAL)
        if type_of:
            added.type_name = type_of
    return file


# --- what was made ------------------------------------------------------------------------------------------------------


def plain(value: Any, budget: Budget) -> Any:
    """The value as JSON has it. Raises EvaluationError for what has no such form."""
    budget.spend(1)
    if isinstance(value, dict):
        if odd := next((key for key in value if not isinstance(key, str)), None):
            raise EvaluationError(f'map key "{odd}" is of type {type_name(odd)}, not string')
        return {key: plain(item, budget) for key, item in value.items()}
    if isinstance(value, list):
        return [plain(item, budget) for item in value]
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


def misnamed(value: Any, budget: Budget, path: str = "") -> Iterator[str]:
    """Objects below this one that are not called after the fields in which they are."""
    budget.spend(1)
    if isinstance(value, Struct):
        path = path or value.name
        if value.name != path:
            yield f'unexpected type name "{value.name}", expected "{path}", which matches field name path from root Object type'
        for field, item in value.items():
            yield from misnamed(item, budget, f"{path}.{field}")
    elif isinstance(value, list | dict):
        for item in value.values() if isinstance(value, dict) else value:
            yield from misnamed(item, budget, path)
