"""Validates an extension server's ``APIResourceList`` and converts it to aggregated discovery."""

from typing import Any

from minik8s.apimachinery.meta import Object

#: A group version with more resources is rejected.
_MOST = 2000


def to_aggregated(document: Any) -> list[Object]:
    """Convert an ``APIResourceList`` to aggregated discovery entries with nested subresources. Raises ValueError if it
    is malformed.
    """
    entries = document.get("resources") if isinstance(document, dict) else None
    if not isinstance(entries, list) or len(entries) > _MOST or document.get("kind") != "APIResourceList":
        raise ValueError("not an APIResourceList")
    found: dict[str, Object] = {}
    parts = [(_text(entry, "name").partition("/"), entry) for entry in entries]
    for (name, _, sub), entry in parts:
        if not sub:
            found[name] = _resource(name, entry)
    for (name, _, sub), entry in parts:
        if sub:
            parent = found.setdefault(name, {"resource": name, "responseKind": _kind({}), "scope": _scope(entry)})
            shown = {"subresource": sub, "responseKind": _kind(entry), "verbs": _texts(entry, "verbs")}
            parent.setdefault("subresources", []).append(shown)
    return list(found.values())


def _resource(name: str, entry: Object) -> Object:
    made: Object = {
        "resource": name,
        "responseKind": _kind(entry),
        "scope": _scope(entry),
        "singularResource": _text(entry, "singularName"),
        "verbs": _texts(entry, "verbs"),
    }
    return made | {field: texts for field in ("shortNames", "categories") if (texts := _texts(entry, field))}


def _kind(entry: Object) -> Object:
    return {field: _text(entry, field) for field in ("group", "version", "kind")}


def _scope(entry: Object) -> str:
    return "Namespaced" if entry.get("namespaced") is True else "Cluster"


def _text(entry: Any, field: str) -> str:
    value = entry.get(field, "") if isinstance(entry, dict) else None
    if not isinstance(value, str):
        raise ValueError(f"{field} is not a string")
    return value


def _texts(entry: Object, field: str) -> list[str]:
    values = entry.get(field) or []
    if not isinstance(values, list) or not all(isinstance(value, str) for value in values):
        raise ValueError(f"{field} is not a list of strings")
    return values
