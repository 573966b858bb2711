"""Type-checks parsed JSON or YAML against a *shape*, a small schema of the expected field types. It rejects the wrong
types that unmarshalling into a Go struct would reject.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple, override

#: A shape is a type, ``[shape]`` for a list, ``{"*": shape}`` for a map, or ``{name: shape}`` for a struct, whose
#: other fields may be anything.
type Shape = type | list[Any] | Mapping[str, Any]
_NAMES = {str: "a string", bool: "a boolean", int: "a number", float: "a number", list: "a list", dict: "a mapping"}


class Mismatch(NamedTuple):
    """A field whose value, ``actual``, is not of the ``expected`` type."""

    path: tuple[str | int, ...]
    expected: type
    actual: Any

    @override
    def __str__(self) -> str:
        """Describe the mismatch by field and types, never by value, which may be a secret."""
        steps = (f"[{step}]" if isinstance(step, int) else f".{step}" for step in self.path)
        field = "".join(steps).removeprefix(".") or "the document"
        is_scalar = not isinstance(self.actual, dict | list)
        hint = "; put it in quotes" if self.expected is str and is_scalar else ""
        actual_type = _NAMES.get(type(self.actual), "null")
        return f"{field} must be {_NAMES[self.expected]}, not {actual_type}{hint}"


def mismatch(value: Any, shape: Shape, path: tuple[str | int, ...] = ()) -> Mismatch | None:
    """Return the first field whose type differs from ``shape``, or None.

    A null field counts as absent; a null list item does not.
    """
    if isinstance(shape, type):
        return None if isinstance(value, shape) else Mismatch(path, shape, value)
    if isinstance(shape, list):
        return _list_mismatch(value, shape[0], path)
    return _mapping_mismatch(value, shape, path)


def _list_mismatch(value: Any, item_shape: Shape, path: tuple[str | int, ...]) -> Mismatch | None:
    if not isinstance(value, list):
        return Mismatch(path, list, value)
    for index, item in enumerate(value):
        if error := mismatch(item, item_shape, (*path, index)):
            return error
    return None


def _mapping_mismatch(value: Any, shapes: Mapping[str, Any], path: tuple[str | int, ...]) -> Mismatch | None:
    if not isinstance(value, dict):
        return Mismatch(path, dict, value)
    for key, item in value.items():
        item_shape = shapes.get(key) or shapes.get("*")
        if not item_shape or item is None:
            continue
        if error := mismatch(item, item_shape, (*path, key)):
            return error
    return None
