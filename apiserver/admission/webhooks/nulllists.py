"""Gives admission the null lists that a built-in object has upstream, such as the ``rules`` of a Role that has none.

Our objects have ``[]`` there. Upstream's storage has no empty lists, so only a request can have one.
"""

from collections.abc import Hashable
from operator import is_not
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema import Schema
from minik8s.util.formats import jsonvalue


def as_upstream_holds(obj: Object, schema: Schema, sent: Object | None, old: Object | None) -> Object:
    """Return the object with null for each empty list that the request's document ``sent`` does not have.

    A document with a ``uid`` comes from our response. Its ``[]`` stands for null wherever ``old`` has one too.
    """
    owned = [entry.get("fieldsV1") or {} for entry in obj["metadata"].get("managedFields") or ()]
    is_echo = "uid" in _part(sent or {}, "metadata")
    return _with_nulls(obj, schema, owned, sent, old if old is not None and is_echo else {})


def _with_nulls(obj: Object, schema: Schema, owned: list[Object] | None, sent: Object | None, echoed: Object) -> Object:
    """A list that was sent is in one of the field sets ``owned``. Those are None within an item of another list, where
    they do not tell.
    """
    changed: Object = {}
    for name, value in obj.items():
        if type(value) not in (list, dict) or (field := schema.fields.get(name)) is None:
            continue
        step = f"f:{name}"
        element = field.schema.element
        if value == []:
            is_sent = sent is None or sent.get(name) is not None
            is_meant = echoed.get(name) != [] if owned is None else any(step in fields for fields in owned)
            if field in schema.always and not (is_sent and is_meant):
                changed[name] = None
        elif type(value) is dict and field.schema.kind == "object":
            inner_owned = owned and [fields[step] for fields in owned if step in fields]
            inner = _with_nulls(value, field.schema, inner_owned, sent and _part(sent, name), _part(echoed, name))
            if inner is not value:
                changed[name] = inner
        elif field.schema.kind == "list" and element is not None and element.kind == "object":
            sent_items = _counterparts(value, (sent or {}).get(name), field.merge_key)
            echoed_items = _counterparts(value, echoed.get(name), field.merge_key)
            items = [
                _with_nulls(item, element, None, sent_item, echoed_item)
                for item, sent_item, echoed_item in zip(value, sent_items, echoed_items, strict=True)
            ]
            if any(map(is_not, items, value, strict=True)):
                changed[name] = items
    return obj | changed if changed else obj


def _part(document: Object, name: str) -> Object:
    part = document.get(name)
    return part if isinstance(part, dict) else {}


def _counterparts(items: list[Object], others: Any, merge_key: str) -> list[Object]:
    """Return for each item the one of ``others`` with the same key, or else place. An empty map stands for none."""
    if not isinstance(others, list):
        return [{}] * len(items)

    def identity(index: int, item: Object) -> Hashable:
        return jsonvalue.key(item.get(merge_key)) if merge_key else index

    found = {identity(index, other): other for index, other in enumerate(others) if isinstance(other, dict)}
    return [found.get(identity(index, item), {}) for index, item in enumerate(items)]
