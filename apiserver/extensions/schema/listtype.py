"""Finds duplicates in lists of ``x-kubernetes-list-type`` set (by value) and map (by keys)."""

from collections.abc import Hashable, Iterator
from typing import Any, Final

from minik8s.apimachinery.errors import FieldError, duplicate, invalid_value
from minik8s.apimachinery.schema.path import Path
from minik8s.apiserver.extensions.schema.node import Node
from minik8s.apiserver.extensions.schema.reporting import literal
from minik8s.util.formats import jsonvalue
from minik8s.util.preemption import checkpoint

_NOT_AN_OBJECT: Final = "must be an object for an array of list-type map"


def validate_list_types(node: Node, value: Any, path: Path) -> Iterator[FieldError]:
    """Yield one error for each duplicated list item, at its second occurrence only."""
    checkpoint()
    if not node.with_identity:
        return
    if isinstance(value, dict):
        for name, item in value.items():
            if node.extra is not None and name not in node.fields:
                yield from validate_list_types(node.extra, item, path.key(name))
        for name, child in node.fields.items():
            if name in value:
                yield from validate_list_types(child, value[name], path.field(name))
    elif isinstance(value, list):
        if node.list_type == "set":
            for i in _repeated(value):
                yield duplicate(str(path.item(i)), literal(value[i]))
        elif node.list_type == "map":
            yield from _duplicate_key_errors(node.list_keys, value, path)
        if node.items is not None and node.items.with_identity:
            for i, item in enumerate(value):
                yield from validate_list_types(node.items, item, path.item(i))


def _duplicate_key_errors(keys: tuple[str, ...], value: list[Any], path: Path) -> Iterator[FieldError]:
    for i, item in enumerate(value):
        if item is not None and not isinstance(item, dict):
            yield invalid_value(str(path.item(i)), literal(item), _NOT_AN_OBJECT)
            return
    identities = [{key: item[key] for key in keys if key in item} if item else {} for item in value]
    for i in _repeated(identities):
        yield duplicate(str(path.item(i)), literal(identities[i]))


def _repeated(items: list[Any]) -> Iterator[int]:
    """Yield the index of each item's second occurrence."""
    counts: dict[Hashable, int] = {}
    for i, item in enumerate(items):
        key = jsonvalue.key(item)
        counts[key] = counts.get(key, 0) + 1
        if counts[key] == 2:
            yield i
