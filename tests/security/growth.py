"""How work grows with the size of what a tenant sends: steps are counted, not seconds, so that the machine's load means nothing.

A step is a line of our own code that runs, or a comparison of two texts: ``text in texts`` is one line and many comparisons.
Steps are counted line by line. With twice the input a line should run twice as often; one that runs four times as often is
a loop in a loop over what the tenant sent.
"""

import functools
import sys
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import Any

from minik8s.apimachinery.schema import Schema

_OURS = str(Path(__file__).parents[2]) + "/"
_TESTS = _OURS + "tests/"
Line = tuple[str, int]

#: The meter that is running; texts know no other way to it.
_steps: Counter[Line] = Counter()


class Text(str):
    """A text that counts how often it is compared."""

    __slots__ = ()
    __hash__ = str.__hash__

    def __eq__(self, other: object) -> bool:
        caller = sys._getframe(1)
        _steps[caller.f_code.co_filename, caller.f_lineno] += 1
        return str.__eq__(self, other)

    def __ne__(self, other: object) -> bool:
        return not self == other


def counted(value: Any) -> Any:
    """Return a copy of the value whose strings count their comparisons."""
    if isinstance(value, dict):
        return {k: counted(v) for k, v in value.items()}
    if isinstance(value, list):
        return [counted(v) for v in value]
    return Text(value) if isinstance(value, str) else value


def steps_of(work: Callable[[], object]) -> Counter[Line]:
    """Each line of ours that ran, and how often."""

    lines: dict[str, list[int]] = {}

    @functools.cache
    def tracer_of(name: str) -> Any:
        if not name.startswith(_OURS) or name.startswith(_TESTS):
            return None
        note = lines.setdefault(name, []).append

        def trace(frame: FrameType, event: str, argument: Any) -> Any:
            if event == "line":
                note(frame.f_lineno)
            return trace

        return trace

    _steps.clear()
    before = sys.gettrace()
    sys.settrace(lambda frame, event, argument: tracer_of(frame.f_code.co_filename))
    try:
        work()
    finally:
        sys.settrace(before)
    return _steps + Counter({(name, line): n for name, ran in lines.items() for line, n in Counter(ran).items()})


def superlinear(work: Callable[[int], Callable[[], object]], size: int) -> list[str]:
    """Return the source lines whose run count more than triples when the input doubles, a sign of quadratic work."""
    once, twice = steps_of(work(size)), steps_of(work(2 * size))
    return [
        f"{name.removeprefix(_OURS)}:{line} ran {once[name, line]} and then {n} times"
        for (name, line), n in twice.items()
        if n > 3 * once[name, line] + 4 * size
    ]


# --- whole objects ------------------------------------------------------------------------------------------------


class Grown:
    """An object of a schema in which every list and every map has ``size`` elements, and which still grows only linearly.

    The first elements of a list have long lists themselves, all others are short. ``apart``: each of these holds one part of what
    an element can have (of a volume's thirty sources only the first that is there is looked at); otherwise the first has
    them all, so that lists beside each other are both long. ``alike``: all texts are the same, so that everything is there
    twice. Every second element only says what it must. ``first`` numbers the texts, ``without`` names types that stay empty.
    """

    def __init__(
        self,
        size: int,
        *,
        apart: bool = False,
        alike: bool = False,
        first: int = 0,
        without: frozenset[str] = frozenset(),
    ) -> None:
        self._size = size
        self._without = without
        self._apart = apart
        self._alike = alike
        self._first = first
        self._inside: list[Schema] = []

    def of(self, schema: Schema) -> Any:
        return self._value(schema, 0, self._size)

    def _value(self, schema: Schema, index: int, size: int) -> Any:
        if schema.kind == "string":
            return self._text(index)
        if schema.kind == "object":
            return self._object(schema, index, size)
        if schema.element is None:
            return _PLAIN[schema.kind]
        if schema.kind == "map":
            return {f"x{i + self._first}": self._value(schema.element, i, 1) for i in range(size)}
        if schema.element.kind != "object":
            return [self._value(schema.element, i, 1) for i in range(size)]
        parts = [name for name, field in schema.element.fields.items() if field.schema.kind in _LONG]
        return [self._element(schema.element, i, size, parts) for i in range(size)]

    def _text(self, index: int) -> str:
        return "x" if self._alike else f"x{index + self._first}"

    def _object(self, schema: Schema, index: int, size: int) -> dict[str, Any]:
        if schema in self._inside or schema.name in self._without:
            return {}
        self._inside.append(schema)
        found = {name: self._value(field.schema, index, size) for name, field in schema.fields.items()}
        self._inside.pop()
        return found

    def _element(self, schema: Schema, index: int, size: int, parts: list[str]) -> dict[str, Any]:
        if not self._apart:
            whole = self._object(schema, index, 1 if index else size)
            return {name: value for name, value in whole.items() if index % 2 == 0 or schema.fields[name].required}
        whole = self._object(schema, index, size if index < len(parts) else 1)
        own = parts[index % len(parts) :: self._size] if parts else []
        return {name: value for name, value in whole.items() if name in own or name not in parts}


_LONG = ("object", "list", "map")
_PLAIN = {
    "integer": 1, "number": 1, "boolean": True, "quantity": "1", "time": "2024-01-01T00:00:00Z",
    "microtime": "2024-01-01T00:00:00.000000Z", "intstr": 1, "bytes": "eA==", "any": {},
}  # fmt: skip
