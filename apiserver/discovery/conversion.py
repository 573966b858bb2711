"""Validates an extension server's ``APIResourceList`` and converts it to aggregated discovery."""

from typing import Any

from minik8s.apimachinery.meta import Object

#: A group version with more resources is rejected.
_MAX_RESOURCES = 2000


def to_aggregated(document: Any) -> list[Object]:
    """Convert an ``APIResourceList`` to aggregated discovery entries with nested subresources. Raises ValueError if it
    is malformed.
    """
    entries = document.get("resources") if isinstance(document, dict) else None
    if not isinstance(entries, list) or len(entries) > _MAX_RESOURCES or document.get("kind") != "APIResourceList":
        raise ValueError("not an APIResourceList")
    resources: dict[str, Object] = {}
    parts = [(_string_field(entry, "name").partition("/"), entry) for entry in entries]
    for (name, _, subresource), entry in parts:
        if not subresource:
            resources[name] = _resource(name, entry)
    for (name, _, subresource), entry in parts:
        if subresource:
            parent = resources.setdefault(name, {"resource": name, "responseKind": _kind({}), "scope": _scope(entry)})
            converted = {
                "subresource": subresource,
                "responseKind": _kind(entry),
                "verbs": _string_list_field(entry, "verbs"),
            }
            parent.setdefault("subresources", []).append(converted)
    return list(resources.values())


def _resource(name: str, entry: Object) -> Object:
    resource: Object = {
        "resource": name,
        "responseKind": _kind(entry),
        "scope": _scope(entry),
        "singularResource": _string_field(entry, "singularName"),
        "verbs": _string_list_field(entry, "verbs"),
    }
    return resource | {
        field: texts for field in ("shortNames", "categories") if (texts := _string_list_field(entry, field))
    }


def _kind(entry: Object) -> Object:
    return {field: _string_field(entry, field) for field in ("group", "version", "kind")}


def _scope(entry: Object) -> str:
    return "Namespaced" if entry.get("namespaced") is True else "Cluster"


def _string_field(entry: Any, field: str) -> str:
    value = entry.get(field, "") if isinstance(entry, dict) else None
    if not isinstance(value, str):
        raise ValueError(f"{field} is not a string")
    return value


def _string_list_field(entry: Object, field: str) -> list[str]:
    values = entry.get(field) or []
    if not isinstance(values, list) or not all(isinstance(value, str) for value in values):
        raise ValueError(f"{field} is not a list of strings")
    return values
