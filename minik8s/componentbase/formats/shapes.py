"""Type-checks parsed JSON or YAML against a *shape*, a small schema of the expected field types. It rejects the wrong
types that unmarshalling into a Go struct would reject.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

#: A type; ``[shape]`` for a list; ``{name: shape}`` for a struct, whose other fields are free; ``{"*": shape}`` for a map.
Shape = type | list[Any] | Mapping[str, Any]
_NAMES = {str: "a string", bool: "a boolean", int: "a number", float: "a number", list: "a list", dict: "a mapping"}


class Mismatch(NamedTuple):
    path: tuple[str | int, ...]
    expected: type
    found: Any

    def __str__(self) -> str:
        """Describe the mismatch by field and types, never by value, which may be a secret."""
        field = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in self.path).removeprefix(".")
        hint = "; put it in quotes" if self.expected is str and not isinstance(self.found, dict | list) else ""
        found = _NAMES.get(type(self.found), "null")
        return f"{field or 'the document'} must be {_NAMES[self.expected]}, not {found}{hint}"


def mismatch(value: Any, shape: Shape, path: tuple[str | int, ...] = ()) -> Mismatch | None:
    """Return the first field whose type differs from ``shape``, or None. A null field counts as absent; a null list
    item does not.
    """
    expected = shape if isinstance(shape, type) else list if isinstance(shape, list) else dict
    if not isinstance(value, expected):
        return Mismatch(path, expected, value)
    if isinstance(shape, list):
        for index, item in enumerate(value):  # type: ignore[arg-type,var-annotated]
            if found := mismatch(item, shape[0], (*path, index)):
                return found
    elif not isinstance(shape, type):
        for key, item in value.items():  # type: ignore[attr-defined]
            inner = shape.get(key) or shape.get("*")
            if inner and item is not None and (found := mismatch(item, inner, (*path, key))):
                return found
    return None
