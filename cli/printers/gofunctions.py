"""The built-in functions of Go's ``text/template``, and Go's formatting of JSON values (float64, ``map[a:1]``)."""

import base64
import html
import json
import re
from collections.abc import Callable
from typing import Any
from urllib.parse import quote_plus

from minik8s.apimachinery.jsonpath import go_float


class TemplateError(Exception):
    """The template is malformed, refers to a missing value, or uses an unsupported feature."""

    def __init__(self, text: str, line: int = 0) -> None:
        super().__init__(text)
        self.line = line

    def __str__(self) -> str:
        return f"{self.line or 1}: {self.args[0]}"


class _Missing:
    """The value of a missing map key, which Go prints as ``<no value>``."""

    def __bool__(self) -> bool:
        return False

    def __repr__(self) -> str:
        return "<no value>"


Missing = _Missing()


def truth(value: Any) -> bool:
    """Apply Go's truth rule: empty strings, lists and maps, zero and nil are false."""
    return bool(value)


def children(value: Any) -> list[tuple[Any, Any]] | None:
    """Return the (key, value) pairs that ``range`` visits, with map keys sorted; None if it is not iterable."""
    if value is None or value is Missing:
        return []
    if isinstance(value, dict):
        return sorted(value.items())
    if isinstance(value, list):
        return list(enumerate(value))
    if isinstance(value, int) and not isinstance(value, bool):
        return [(number, number) for number in range(value)]
    return None


def shown(value: Any, *, top: bool = False) -> str:
    """Format a value like Go's ``fmt.Print``. Null is ``<no value>`` at the ``top`` level and ``<nil>`` when nested."""
    if value is None:
        return "<no value>" if top else "<nil>"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, dict):
        return "map[" + " ".join(f"{key}:{shown(inner)}" for key, inner in sorted(value.items())) + "]"
    if isinstance(value, list):
        return "[" + " ".join(map(shown, value)) + "]"
    if isinstance(value, float):
        return go_float(value)
    return str(value)


def _index(value: Any, *keys: Any) -> Any:
    for key in keys:
        if isinstance(value, dict):
            value = value.get(key, Missing)
        elif isinstance(value, list | str):
            if not isinstance(key, int):
                raise TemplateError(f"error calling index: cannot index slice/array with type {type(key).__name__}")
            if not 0 <= key < len(value):
                raise TemplateError(f"error calling index: index out of range: {key}")
            value = value[key]
        else:
            raise TemplateError("error calling index: index of untyped nil")
    return value


def _slice(value: Any, *bounds: int) -> Any:
    if any(not 0 <= bound <= len(value) for bound in bounds):
        raise TemplateError(f"error calling slice: index out of range: {max(bounds)}")
    if len(bounds) == 1:
        return value[bounds[0] :]
    return value[slice(*bounds)] if bounds else value[:]


def _exists(value: Any, *keys: Any) -> bool:
    try:
        return _index(value, *keys) is not Missing
    except TemplateError:
        return False


def _compare(holds: Callable[[Any, Any], bool]) -> Callable[..., bool]:
    def compare(left: Any, right: Any) -> bool:
        if isinstance(left, str) != isinstance(right, str):
            raise TemplateError("error calling comparison: incompatible types for comparison")
        return holds(left, right)

    return compare


def _equal(left: Any, *others: Any) -> bool:
    if not others:
        raise TemplateError("error calling eq: missing argument for comparison")
    return any(left == other for other in others)


def _and(*values: Any) -> Any:
    return next((value for value in values if not truth(value)), values[-1])


def _or(*values: Any) -> Any:
    return next((value for value in values if truth(value)), values[-1])


def _print(*values: Any) -> str:
    """Join values like Go's ``fmt.Sprint``, with a space between two operands if neither is a string."""
    parts: list[str] = []
    for number, value in enumerate(values):
        if number and not isinstance(value, str) and not isinstance(values[number - 1], str):
            parts.append(" ")
        parts.append(shown(value))
    return "".join(parts)


def _printf(form: str, *values: Any) -> str:
    """Format values like Go's ``fmt.Sprintf``, including its markers for a missing or mistyped operand."""
    remaining = iter(values)

    def format_verb(match: re.Match[str]) -> str:
        flags = match[1]
        verb = match[2]
        if verb == "%":
            return "%"
        try:
            value = next(remaining)
        except StopIteration:
            return f"%!{verb}(MISSING)"
        if verb in "vs":
            return f"%{flags}s" % shown(value)
        if verb == "q":
            return f"%{flags}s" % json.dumps(value, ensure_ascii=False)
        if verb in "dxXo" and isinstance(value, int):
            return f"%{flags}{verb}" % value
        if verb in "feEgG" and isinstance(value, int | float):
            return f"%{flags}{verb}" % value
        if verb == "t" and isinstance(value, bool):
            return shown(value)
        return f"%!{verb}({'float64' if isinstance(value, float) else type(value).__name__}={shown(value)})"

    return re.sub(r"%([-+# 0]*\d*(?:\.\d+)?)([a-zA-Z%])", format_verb, form)


def call(name: str, values: list[Any]) -> Any:
    """Call a built-in template function, converting its failures to TemplateError."""
    try:
        return FUNCTIONS[name](*values)
    except (TypeError, ValueError, AttributeError, IndexError) as error:
        raise TemplateError(f"error calling {name}: {error}") from None


FUNCTIONS: dict[str, Callable[..., Any]] = {
    "and": _and,
    "or": _or,
    "not": lambda value: not truth(value),
    "len": len,
    "index": _index,
    "slice": _slice,
    "exists": _exists,
    "base64decode": lambda text: base64.b64decode(text).decode(errors="replace"),
    "print": _print,
    "println": lambda *values: " ".join(map(shown, values)) + "\n",
    "printf": _printf,
    "html": lambda *values: html.escape(_print(*values)).replace("&quot;", "&#34;").replace("&#x27;", "&#39;"),
    "urlquery": lambda *values: quote_plus(_print(*values)),
    "eq": _equal,
    "ne": lambda left, right: left != right,
    "lt": _compare(lambda left, right: left < right),
    "le": _compare(lambda left, right: left <= right),
    "gt": _compare(lambda left, right: left > right),
    "ge": _compare(lambda left, right: left >= right),
}
