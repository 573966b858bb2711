"""Path elements (steps) in ``fieldsV1`` notation. Upstream: ``fieldpath.PathElement`` in structured-merge-diff.

``f:name`` is a struct field or map entry, ``k:{"name":"web"}`` the list element with these keys, ``v:"x"`` a set
member and ``i:3`` an index. Field sets store steps in this form (see ``fieldset.py``), so each needs one spelling:
sorted keys, compact JSON, Go's escapes. ``canonical`` normalizes client input.
"""

import re
from typing import Any

import orjson

from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.schema.depth import TOO_DEEP, too_deep
from minik8s.apimachinery.stringcache import string_cache
from minik8s.util.preemption import checkpoint

_MAX_INT64_DIGITS = 19
#: From this magnitude on, Go writes a float with an exponent.
_EXPONENT_THRESHOLD = 1e21
_GO_ESCAPES = (("<", "\\u003c"), (">", "\\u003e"), ("&", "\\u0026"), ("\u2028", "\\u2028"), ("\u2029", "\\u2029"))
_GO_ESCAPED = re.compile("[<>&\u2028\u2029]")
_is_plain = re.compile(r"[A-Za-z0-9_./:-]*").fullmatch


class ElementError(ValueError):
    """A path element is malformed, a list element has no key, or a value is not the map or list that it should be."""


def json_text(value: Any) -> str:
    """Encode a value as compact JSON, exactly as Go's encoder does."""
    checkpoint()
    if isinstance(value, float) and value.is_integer() and abs(value) < _EXPONENT_THRESHOLD:
        value = int(value)
    text = orjson.dumps(value, option=orjson.OPT_SORT_KEYS).decode()
    if _GO_ESCAPED.search(text):
        for character, escape in _GO_ESCAPES:
            text = text.replace(character, escape)
    return text


def string_text(value: str) -> str:
    """Encode a string as ``json_text`` does, but sooner if it needs no escapes."""
    return f'"{value}"' if _is_plain(value) else json_text(value)


def field(name: str) -> str:
    """Return the path element for a struct field or map entry."""
    return "f:" + name


def member(value: Any) -> str:
    """Return the path element for a set member, which must be a scalar."""
    if type(value) is str:
        return "v:" + string_text(value)
    if isinstance(value, dict):
        raise ElementError("associative list without keys has an element that's a map type")
    if isinstance(value, list):
        raise ElementError("not supported: associative list with lists as elements")
    if value is None:
        raise ElementError("associative list without keys has an element that's an explicit null")
    return "v:" + json_text(value)


def keyed(pairs: list[tuple[str, Any]]) -> str:
    """Return the path element for an item of a keyed list. ``pairs`` are its key fields and values, sorted by name."""
    parts = [f"{string_text(k)}:{string_text(v) if type(v) is str else json_text(v)}" for k, v in pairs]
    return "k:{" + ",".join(parts) + "}"


@string_cache(4096)
def canonical(step: str) -> str:
    """Return the canonical spelling of a path element, or "" if its type prefix is unknown. Raises ElementError."""
    if len(step) < 2:
        raise ElementError("key must be 2 characters long:")
    if step[1] != ":":
        raise ElementError(f"missing colon: {step}")
    rest = step[2:]
    if step[0] == "f":
        return step
    if step[0] == "v":
        return "v:" + json_text(_parse(rest))
    if step[0] == "k":
        keys = _parse(rest)
        if not isinstance(keys, dict):
            raise ElementError(f"expect an object of keys: {rest}")
        return keyed(sorted(keys.items()))
    if step[0] == "i":
        return f"i:{_parse_index(rest)}"
    return ""


def _parse(text: str) -> Any:
    try:
        value = orjson.loads(text)
    except orjson.JSONDecodeError as error:
        raise ElementError(f"{text}: {error}") from None
    if too_deep(value, text.encode()):
        raise ElementError(TOO_DEEP)
    return value


def _parse_index(text: str) -> int:
    digits = text.lstrip("+-")
    is_number = digits.isascii() and digits.isdigit() and len(digits) <= _MAX_INT64_DIGITS
    sign_count = len(text) - len(digits)
    if not is_number or sign_count > 1:
        raise ElementError(f"strconv.Atoi: parsing {quote(text)}: invalid syntax")
    return int(text)


def order(step: str) -> tuple[Any, ...]:
    """Return the sort key of a path element, in upstream's order: fields by name, then keys, values and indexes."""
    rest = step[2:]
    if step[0] == "f":
        return (0, rest)
    if step[0] == "k":
        key: tuple[Any, ...] = (1,)  # flat, because nested tuples are slow to compare
        for name, value in orjson.loads(rest).items():
            key += (name, 1, value) if type(value) is str else (name, *_value_order(value))
        return key
    if step[0] == "v":
        return (2, *_value_order(orjson.loads(rest)))
    return (3, int(rest)) if step[0] == "i" else (-1,)


def _value_order(value: Any) -> tuple[Any, ...]:
    """Return a sort key that orders JSON values by type: numbers, strings, booleans, lists, maps, null."""
    if isinstance(value, bool):
        return (2, value)
    if isinstance(value, int | float):
        return (0, value)
    if isinstance(value, str):
        return (1, value)
    if isinstance(value, list):
        return (3, tuple(map(_value_order, value)))
    if isinstance(value, dict):
        return (4, tuple((k, _value_order(value[k])) for k in sorted(value)))
    return (5, 0)


def render(step: str) -> str:
    """Format a path element for error messages: ``.spec``, ``[name="web"]``, ``[="x"]``, ``[3]``."""
    rest = step[2:]
    if step[0] == "f":
        return "." + rest
    if step[0] == "k":
        return "[" + ",".join(f"{name}={_render_value(value)}" for name, value in orjson.loads(rest).items()) + "]"
    if step[0] == "v":
        return f"[={_render_value(orjson.loads(rest))}]"
    return f"[{rest}]"


def _render_value(value: Any) -> str:
    if isinstance(value, str):
        return quote(value)
    if isinstance(value, list):
        return "[" + ",".join(map(_render_value, value)) + "]"
    if isinstance(value, dict):
        return "".join(f"{k}={_render_value(v)}" for k, v in value.items())
    return json_text(value)
