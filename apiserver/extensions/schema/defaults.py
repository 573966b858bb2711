"""Validates a schema's default values: each must satisfy its schema and contain no unknown fields."""

from collections.abc import Iterator
from typing import Any

import orjson

from minik8s.apimachinery.errors import FieldError, aggregate, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema import DecodeError
from minik8s.apimachinery.schema.path import Path
from minik8s.apiserver.extensions.schema.embedded import decode_embedded, validate_embedded
from minik8s.apiserver.extensions.schema.node import Node
from minik8s.apiserver.extensions.schema.pruning import META, prune
from minik8s.apiserver.extensions.schema.reporting import literal
from minik8s.apiserver.extensions.schema.validation import violations


def validate_defaults(
    schema: Object, node: Node, path: Path, around: "SurroundingObject | None" = None
) -> Iterator[FieldError]:
    """Yield the errors in the defaults of a schema and its children. ``node`` is the compiled ``schema``.

    ``around`` is set inside an embedded resource's metadata, where a default is validated as part of the whole
    resource.
    """
    if node.own_default is None and not node.with_defaults:
        return
    if node.own_default is not None:
        where = path.field("default")
        yield from _in_metadata(node, where, around) if around else _default_errors(node, where)
    if isinstance(schema.get("items"), dict) and node.items is not None:
        yield from validate_defaults(schema["items"], node.items, path.field("items"), around and around.item())
    for name, below in (schema.get("properties") or {}).items():
        if node.embedded and name in META:
            inner: SurroundingObject | None = SurroundingObject(node).field(name)
        else:
            inner = (around and not node.embedded and around.field(name)) or None
        yield from validate_defaults(below, node.fields[name], path.field("properties").key(name), inner)


def _default_errors(node: Node, where: Path) -> Iterator[FieldError]:
    assert node.own_default is not None
    value = node.own_default()
    pruned = node.own_default()
    prune(node, pruned)
    if _text(pruned) != _text(value):
        yield invalid_value(str(where), literal(value), "must not have unknown fields")
    try:
        decode_embedded(node, value, where)
    except DecodeError as e:
        yield invalid_value(str(where), literal(value), str(e))
        return
    found = list(validate_embedded(node, value, where)) or violations(node, value, under=str(where))
    yield from found


def _text(value: Any) -> bytes:
    return orjson.dumps(value, option=orjson.OPT_SORT_KEYS)


class SurroundingObject:
    """Validates a default inside an embedded resource's metadata by building a minimal resource around it."""

    def __init__(self, root: Node, steps: tuple[str | None, ...] = ()) -> None:
        self._root = root
        self._steps = steps

    def field(self, name: str) -> "SurroundingObject":
        return SurroundingObject(self._root, (*self._steps, name))

    def item(self) -> "SurroundingObject":
        return SurroundingObject(self._root, (*self._steps, None))

    def problem(self, value: Any) -> str:
        """Return the error of a resource that holds ``value`` at this path, or an empty string."""
        for step in reversed(self._steps):
            value = [value] if step is None else {step: value}
        resource = {"apiVersion": "validation/v1", "kind": "Validation", **value}
        try:
            decode_embedded(self._root, resource, Path())
        except DecodeError as e:
            return str(e)
        return aggregate(map(str, validate_embedded(self._root, resource, Path()))) if self._wrong(resource) else ""

    def _wrong(self, resource: Object) -> bool:
        return any(validate_embedded(self._root, resource, Path()))


def _in_metadata(node: Node, where: Path, around: SurroundingObject) -> Iterator[FieldError]:
    assert node.own_default is not None
    value = node.own_default()
    if problem := around.problem(value):
        yield invalid_value(str(where), literal(value), f"must result in valid metadata: {problem}")
    else:
        yield from violations(node, value, under=str(where))
