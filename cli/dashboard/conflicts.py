"""Finds the changes by others, since an object was opened in the editor, that an edit would overwrite."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.util.formats import jsonvalue

_BOOKKEEPING = ("managedFields", "resourceVersion", "generation", "uid", "creationTimestamp")


class Conflict(NamedTuple):
    """A field that somebody else has changed, and that the edit would change again. None is an absent value."""

    field: str
    opened: Any
    live: Any
    edited: Any


def changed_fields(opened: Object, live: Object) -> list[str]:
    """Return the fields in which two versions differ, apart from the status and the API server's bookkeeping."""
    return [conflict.field for conflict in conflicts(opened, live, opened)]


def conflicts(opened: Object, live: Object, result: Object) -> list[Conflict]:
    """Return the changes from ``opened`` to ``live`` that do not survive in ``result``."""
    return list(_lost("", _editable(opened), _editable(live), _editable(result)))


def _editable(obj: Object) -> Object:
    metadata = {key: value for key, value in obj["metadata"].items() if key not in _BOOKKEEPING}
    return {**obj, "metadata": metadata, "status": None}


def _lost(field: str, opened: Any, live: Any, result: Any) -> Iterator[Conflict]:
    """Yield the conflicts at or below one field, descending into maps and into lists of named items."""
    if jsonvalue.contains((opened, result), live):
        return
    versions = opened, live, result
    if live is not None and all(isinstance(version, dict | None) for version in versions):
        for key, values in _by_key(opened or {}, live, result or {}):
            yield from _lost(f"{field}.{key}" if field else key, *values)
        return

    if live is not None and all(isinstance(version, list | None) for version in versions):
        lists = [version or [] for version in versions]
        if _keeps_items(*lists):
            return
        if all(map(_is_named, lists)):
            opened_items, live_items, result_items = map(_by_name, lists)
            if not jsonvalue.equal(opened_items, live_items):  # otherwise only their order differs
                for name, values in _by_key(opened_items, live_items, result_items):
                    yield from _lost(f"{field}[{name}]", *values)
                return
    yield Conflict(field, opened, live, result)


def _by_key(opened: Object, live: Object, result: Object) -> Iterator[tuple[str, tuple[Any, Any, Any]]]:
    """Yield each key of ``opened`` or ``live``, with its value in the three versions."""
    for key in sorted({*opened, *live}):
        yield key, (opened.get(key), live.get(key), result.get(key))


def _keeps_items(opened: list[Any], live: list[Any], result: list[Any]) -> bool:
    """Return whether ``live`` adds or removes items, and ``result`` does the same."""
    added = [item for item in live if not jsonvalue.contains(opened, item)]
    removed = [item for item in opened if not jsonvalue.contains(live, item)]
    kept = all(jsonvalue.contains(result, item) for item in added) and not any(
        jsonvalue.contains(result, item) for item in removed
    )
    return kept and bool(added or removed)


def _is_named(items: list[Any]) -> bool:
    """Return whether all items have distinct names, as containers do."""
    names = {item["name"] for item in items if isinstance(item, dict) and isinstance(item.get("name"), str)}
    return len(names) == len(items)


def _by_name(items: list[Object]) -> dict[str, Object]:
    return {item["name"]: item for item in items}
