"""Measures how work grows with the size of a tenant's input. It counts steps, not seconds, so load does not matter.

A step is an executed line of the project's code, or a comparison of two strings: ``text in texts`` is one line and
many comparisons. With twice the input a line should run twice as often; one that runs four times as often is in a
nested loop over the input.
"""

import functools
import sys
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import Any

from minik8s.apimachinery.schema import Schema

_REPOSITORY = str(Path(__file__).parents[2]) + "/"
_TESTS = _REPOSITORY + "tests/"
type Line = tuple[str, int]

#: String comparisons by calling line, in the current measurement. Global, because a string cannot refer to it.
_comparisons: Counter[Line] = Counter()


class CountingString(str):
    """A string that counts how often it is compared."""

    __slots__ = ()
    __hash__ = str.__hash__

    def __eq__(self, other: object) -> bool:
        caller = sys._getframe(1)
        _comparisons[caller.f_code.co_filename, caller.f_lineno] += 1
        return str.__eq__(self, other)

    def __ne__(self, other: object) -> bool:
        return not self == other


def counted(value: Any) -> Any:
    """Return a copy of the value whose strings count their comparisons."""
    if isinstance(value, dict):
        return {k: counted(v) for k, v in value.items()}
    if isinstance(value, list):
        return [counted(v) for v in value]
    return CountingString(value) if isinstance(value, str) else value


def steps_of(work: Callable[[], object]) -> Counter[Line]:
    """Run ``work``, and return the number of steps at each line of the project's code."""

    lines: dict[str, list[int]] = {}

    @functools.cache
    def tracer_of(name: str) -> Any:
        if not name.startswith(_REPOSITORY) or name.startswith(_TESTS):
            return None
        record = lines.setdefault(name, []).append

        def trace(frame: FrameType, event: str, argument: Any) -> Any:
            if event == "line":
                record(frame.f_lineno)
            return trace

        return trace

    _comparisons.clear()
    previous_tracer = sys.gettrace()
    sys.settrace(lambda frame, event, argument: tracer_of(frame.f_code.co_filename))
    try:
        work()
    finally:
        sys.settrace(previous_tracer)
    return _comparisons + Counter(
        {(name, line): n for name, executed in lines.items() for line, n in Counter(executed).items()}
    )


def superlinear(work: Callable[[int], Callable[[], object]], size: int) -> list[str]:
    """Return the source lines whose run count more than triples when the input doubles, a sign of quadratic work."""
    single = steps_of(work(size))
    double = steps_of(work(2 * size))
    return [
        f"{name.removeprefix(_REPOSITORY)}:{line} ran {single[name, line]} and then {n} times"
        for (name, line), n in double.items()
        if n > 3 * single[name, line] + 4 * size
    ]


# --- whole objects ------------------------------------------------------------------------------------------------


class ObjectGenerator:
    """Generates an object of a schema whose lists and maps have ``size`` elements, and which grows only linearly.

    Only the first elements of a list contain long lists themselves. Every second element has only its required fields.

    - ``split_fields``: each of those first elements gets one of the list, map or object fields, because validation
      reads only the first of a volume's thirty sources. Otherwise the first gets all, so that sibling lists are long.
    - ``identical_strings``: all strings are equal, so that everything is a duplicate.
    - ``first_number``: the number in the first generated string.
    - ``empty_types``: the names of types to leave empty.
    """

    def __init__(
        self,
        size: int,
        *,
        split_fields: bool = False,
        identical_strings: bool = False,
        first_number: int = 0,
        empty_types: frozenset[str] = frozenset(),
    ) -> None:
        self._size = size
        self._empty_types = empty_types
        self._split_fields = split_fields
        self._identical_strings = identical_strings
        self._first_number = first_number
        self._ancestors: list[Schema] = []

    def generate(self, schema: Schema) -> Any:
        return self._value(schema, 0, self._size)

    def _value(self, schema: Schema, index: int, size: int) -> Any:
        if schema.kind == "string":
            return self._string(index)
        if schema.kind == "object":
            return self._object(schema, index, size)
        if schema.element is None:
            return _SCALAR_VALUES[schema.kind]
        if schema.kind == "map":
            return {f"x{i + self._first_number}": self._value(schema.element, i, 1) for i in range(size)}
        if schema.element.kind != "object":
            return [self._value(schema.element, i, 1) for i in range(size)]
        container_fields = [
            name for name, field in schema.element.fields.items() if field.schema.kind in _CONTAINER_KINDS
        ]
        return [self._element(schema.element, i, size, container_fields) for i in range(size)]

    def _string(self, index: int) -> str:
        return "x" if self._identical_strings else f"x{index + self._first_number}"

    def _object(self, schema: Schema, index: int, size: int) -> dict[str, Any]:
        if schema in self._ancestors or schema.name in self._empty_types:
            return {}
        self._ancestors.append(schema)
        obj = {name: self._value(field.schema, index, size) for name, field in schema.fields.items()}
        self._ancestors.pop()
        return obj

    def _element(self, schema: Schema, index: int, size: int, container_fields: list[str]) -> dict[str, Any]:
        if not self._split_fields:
            complete = self._object(schema, index, 1 if index else size)
            return {name: value for name, value in complete.items() if index % 2 == 0 or schema.fields[name].required}
        complete = self._object(schema, index, size if index < len(container_fields) else 1)
        own_fields = container_fields[index % len(container_fields) :: self._size] if container_fields else []
        return {name: value for name, value in complete.items() if name in own_fields or name not in container_fields}


_CONTAINER_KINDS = ("object", "list", "map")
_SCALAR_VALUES = {
    "integer": 1, "number": 1, "boolean": True, "quantity": "1", "time": "2024-01-01T00:00:00Z",
    "microtime": "2024-01-01T00:00:00.000000Z", "intstr": 1, "bytes": "eA==", "any": {},
}  # fmt: skip
