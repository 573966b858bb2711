"""Pruning and defaulting of custom resources: removes unknown fields and disallowed nulls, and sets defaults."""

from typing import Any, Final

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema.path import Path
from minik8s.apiserver.extensions.schema.node import FREE, Node
from minik8s.util.preemption import checkpoint

#: The fields that every resource has, whether or not its schema declares them.
META: Final = frozenset(("apiVersion", "kind", "metadata"))


def prune(node: Node, value: Any, resource: bool = False) -> list[Path]:
    """Remove the fields unknown to the schema, in place, and return their paths.

    ``resource`` treats the value as a resource even if its schema does not say so. Disallowed nulls are removed too,
    unless they will be defaulted; their paths are not returned.
    """
    unknown: list[Path] = []
    _prune(node, value, Path(), unknown, resource or node.embedded, node.preserve)
    return unknown


def _prune(node: Node, value: Any, path: Path, unknown: list[Path], resource: bool, preserve: bool) -> None:
    checkpoint()
    if type(value) is dict:
        _prune_fields(node, value, path, unknown, resource, preserve)
    elif type(value) is list:
        items = node.items or FREE
        if preserve and items is FREE:
            return
        for i, item in enumerate(value):
            if type(item) is dict or type(item) is list:
                # The items of a list that preserves unknown fields preserve them too.
                _prune(items, item, path.item(i), unknown, items.embedded, preserve or items.preserve)


def _prune_fields(node: Node, value: Object, path: Path, unknown: list[Path], resource: bool, preserve: bool) -> None:
    fields = node.fields
    extra = node.extra
    to_remove: list[str] = []
    for name, item in value.items():
        child = fields.get(name, extra)
        if child is None:
            if not preserve and not (resource and name in META):
                to_remove.append(name)
                unknown.append(path.field(name))
        elif item is None:
            if not child.nullable and child.own_default is None:
                to_remove.append(name)
        elif (type(item) is dict or type(item) is list) and not (resource and name in META):
            _prune(child, item, path.field(name), unknown, child.embedded, child.preserve)
    for name in to_remove:
        del value[name]


def fill(node: Node, value: Any) -> None:
    """Set defaults, in place and recursively, for fields that are missing or null without being nullable."""
    if not node.with_defaults:
        return
    if type(value) is dict:
        for name, child in node.fields.items():
            make_default = child.own_default
            if make_default is not None and (name not in value or (value[name] is None and not child.nullable)):
                value[name] = make_default()
            if child.with_defaults and name in value:
                fill(child, value[name])
        if node.extra is not None and (node.extra.with_defaults or node.extra.own_default is not None):
            for name, item in value.items():
                if name not in node.fields:
                    value[name] = _with_defaults(node.extra, item)
    elif type(value) is list and node.items is not None:
        value[:] = [_with_defaults(node.items, item) for item in value]


def _with_defaults(node: Node, value: Any) -> Any:
    checkpoint()
    if value is None and not node.nullable and node.own_default is not None:
        value = node.own_default()
    fill(node, value)
    return value
