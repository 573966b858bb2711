"""Converts kind's ``kubeadmConfigPatchesJSON6902`` to merge patches.

There is no kubeadm configuration to apply them to, so only the operations that set a value have a meaning.
"""

from typing import Any

from minik8s.cluster import ClusterError
from minik8s.componentbase.formats import reader


def to_merge_patch(entry: dict[str, Any], place: str, notes: list[str]) -> dict[str, Any]:
    """Return a patch that sets what the entry adds or replaces, and note the operations that have no effect."""
    try:
        operations = reader.document(entry.get("patch") or "[]", "").value
    except reader.ReadError as error:
        raise ClusterError(f"{place}.patch is not YAML: {error}") from None
    if not isinstance(operations, list):
        raise ClusterError(f"{place}.patch must be a list of operations, each with op and path")
    patch: dict[str, Any] = {"kind": entry.get("kind")}
    for operation in operations:
        path = operation.get("path", "")
        keys = [key.replace("~1", "/").replace("~0", "~") for key in path.split("/")[1:]]
        is_settable = keys and not any(map(_is_index, [keys[0], *keys[:-1]]))
        if operation.get("op") in ("add", "replace") and is_settable:
            _set(patch, keys, operation.get("value"))
        else:
            notes.append(f"{place}: {operation.get('op')} of {path} has no effect: set the value below flags:")
    return patch


def _is_index(key: str) -> bool:
    return key == "-" or key.isdigit()


def _set(section: dict[str, Any], keys: list[str], value: Any) -> None:
    """Set the value at a path, whose parents are created. A list's index appends."""
    key, *rest = keys
    if not rest:
        section[key] = value
    elif _is_index(rest[0]):
        section.setdefault(key, []).append(value)
    else:
        _set(section.setdefault(key, {}), rest, value)
