"""Finds the lists of a built-in object that upstream takes for changed each time that they are written.

Upstream compares the request's Go value with one that it has read from protobuf, which has no empty lists and only
canonical quantities. So a write of ``rules: []``, or of an atomic list with ``1024Mi`` in it, takes the list from its
manager although nothing else is stored. Our objects do not show this, so it is read from the document that was sent.
"""

from contextlib import suppress
from typing import Any

from minik8s.apimachinery import quantity
from minik8s.apimachinery.apply import fieldset
from minik8s.apimachinery.apply.element import ElementError
from minik8s.apimachinery.apply.fieldset import FieldSet
from minik8s.apimachinery.apply.shape import KEYED, LEAF, STRUCT, Shape
from minik8s.apimachinery.schema.definitions import Field, Schema
from minik8s.util.preemption import checkpoint

#: A strategic merge patch may drop the map that has this key, with all the lists in it.
_DIRECTIVE = "$patch"


def unstorable_lists(sent: Any, shape: Shape, *, is_echo: bool = False) -> FieldSet:
    """Return the lists in an object or a merge patch that do not survive upstream's storage as they were sent.

    ``is_echo`` says that the document comes from our response, which has ``[]`` where upstream's has null.
    """
    checkpoint()
    found: FieldSet = {}
    if type(sent) is dict and sent.get(_DIRECTIVE) == "delete":
        return found
    if shape.kind == STRUCT and type(sent) is dict and shape.schema is not None:
        for name, value in sent.items():
            if type(value) in (dict, list) and (field := shape.schema.fields.get(name)):
                step, child = shape.fields[name]
                if child.kind == LEAF:
                    is_emptied = value == [] and _is_null_when_empty(field) and not is_echo
                    if is_emptied or _is_unstorable(value, field.schema, is_echo, in_list=False):
                        found[step] = {}
                elif inner := unstorable_lists(value, child, is_echo=is_echo):
                    found[step] = inner
    elif shape.kind == KEYED and type(sent) is list and shape.element is not None:
        for item in sent:
            if inner := unstorable_lists(item, shape.element, is_echo=is_echo):
                with suppress(ElementError):
                    found[shape.identify(item)] = inner
    return {step: found[step] for step in fieldset.in_order(found)} if found else found


def _is_unstorable(value: Any, schema: Schema, is_echo: bool, *, in_list: bool) -> bool:
    """Return whether a part of an atomic value changes in storage. Only in a list does upstream compare Go values."""
    checkpoint()
    if schema.kind == "quantity":
        return in_list and type(value) is str and not _is_canonical(value)
    if schema.kind == "list" and type(value) is list and schema.element is not None:
        return any(_is_unstorable(item, schema.element, is_echo, in_list=True) for item in value)
    if type(value) is not dict or _DIRECTIVE in value:
        return False
    if schema.kind == "map" and schema.element is not None:
        return any(_is_unstorable(item, schema.element, is_echo, in_list=in_list) for item in value.values())
    for name, item in value.items():
        if (field := schema.fields.get(name)) is None:
            continue
        if field.schema.kind in ("list", "map") and item in ([], {}):
            if in_list and not (is_echo and field.keep):
                return True
        elif _is_unstorable(item, field.schema, is_echo, in_list=in_list):
            return True
    return False


def _is_canonical(text: str) -> bool:
    try:
        return quantity.canonical(text) == text
    except ValueError:  # in an element that the patch deletes
        return True


def _is_null_when_empty(field: Field) -> bool:
    return field.schema.kind == "list" and field.keep and not field.pointer


def with_null_lists(live: dict[str, Any], config: dict[str, Any], schema: Schema) -> dict[str, Any]:
    """Return the live object with null for each empty list that a configuration names and upstream stores as null."""
    changed: dict[str, Any] = {}
    for name, value in config.items():
        current = live.get(name)
        if (field := schema.fields.get(name)) is None:
            continue
        if current == [] and _is_null_when_empty(field):
            changed[name] = None
        elif type(current) is dict and type(value) is dict and field.schema.kind == "object":
            inner = with_null_lists(current, value, field.schema)
            if inner is not current:
                changed[name] = inner
    return live | changed if changed else live
