"""Tells apart the list elements that share a merge key, such as the ports 53/TCP and 53/UDP, or two variables of one
name. A strategic merge patch cannot: it changes the first of them, and deletes all.

``qualified`` replaces each merge key by ``[its value, the list's other keys..., occurrence]``, which is unique.
Such objects can be diffed and merged like any others. ``unqualified`` restores the result.
"""

from collections import Counter
from collections.abc import Callable, Hashable
from typing import Any

from minik8s.apimachinery.patch import Json
from minik8s.apimachinery.patch.strategic import below, element_schema, field_of
from minik8s.apimachinery.schema.definitions import Field, Schema
from minik8s.util.formats import jsonvalue

type Map = dict[str, Json]

#: What the API server puts in place of an omitted list key.
_DEFAULTS = {"protocol": "TCP"}


def has_repeated_key(value: Json, schema: Schema, merge_key: str = "") -> bool:
    """Return whether any merged list in ``value`` has two elements with the same merge key."""
    if isinstance(value, dict):
        fields = ((item, field_of(schema, name)) for name, item in value.items() if isinstance(item, dict | list))
        return any(has_repeated_key(item, below(schema, f), f.merge_key if f else "") for item, f in fields)
    if not isinstance(value, list) or not merge_key:  # other lists are replaced whole
        return False
    keys = [jsonvalue.key(item[merge_key]) for item in value if _has(item, merge_key)]
    return len(set(keys)) < len(keys) or any(has_repeated_key(item, element_schema(schema)) for item in value)


def qualified(obj: Map, schema: Schema) -> Map:
    """Return a copy of an object in which every merge key is unique within its list."""
    return _with_keys(obj, schema, _unique_keys)


def unqualified(obj: Map, schema: Schema) -> Map:
    """Return a copy of a qualified object with its original merge keys."""
    return _with_keys(obj, schema, lambda items, field: [item[field.merge_key][0] for item in items])


def first_occurrence(key: Json) -> Json:
    """Return the qualified key of the first element that has the same list keys. Other keys are returned unchanged."""
    return [*key[:-1], 1] if isinstance(key, list) else key


def _unique_keys(items: list[Map], field: Field) -> list[Json]:
    others = [name for name in field.schema.list_keys if name != field.merge_key]
    counts: Counter[Hashable] = Counter()
    keys = []
    for item in items:
        identity = [item[field.merge_key], *(item.get(name) or _DEFAULTS.get(name) for name in others)]
        counts[jsonvalue.key(identity)] += 1
        keys.append([*identity, counts[jsonvalue.key(identity)]])
    return keys


def _with_keys(obj: Map, schema: Schema, keys_of: Callable[[list[Map], Field], list[Json]]) -> Map:
    result = dict(obj)
    for name, value in obj.items():
        field = field_of(schema, name)
        if isinstance(value, dict):
            result[name] = _with_keys(value, below(schema, field), keys_of)
        elif field and field.merge_key and isinstance(value, list) and all(_has(v, field.merge_key) for v in value):
            result[name] = [
                {**_with_keys(item, element_schema(field.schema), keys_of), field.merge_key: key}
                for item, key in zip(value, keys_of(value, field), strict=True)
            ]
    return result


def _has(item: Any, merge_key: str) -> bool:
    return isinstance(item, dict) and merge_key in item
