"""The built-in functions of Go's ``text/template``, and Go's formatting of JSON values (float64, ``map[a:1]``)."""

import base64
import html
import operator
import re
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple, override
from urllib.parse import quote_plus

from minik8s.apimachinery.jsonpath import go_float

_TYPES = {bool: "bool", int: "int64", float: "float64", str: "string", type(None): "<nil>"}
_TYPES |= {list: "[]interface {}", dict: "map[string]interface {}"}
_VERB = re.compile(r"%([-+# 0]*)(\*|\d{0,6})(?:\.(\*|\d{0,6}))?(?:\[(\d+)\])?(.?)", re.DOTALL)
_ESCAPES = dict(zip("\a\b\f\n\r\t\v\\", "abfnrtv\\", strict=True))


class TemplateError(Exception):
    """The template is malformed, refers to a missing value, or uses an unsupported feature."""

    def __init__(self, text: str, line: int = 0) -> None:
        super().__init__(text)
        self.line = line

    @override
    def __str__(self) -> str:
        return f"{self.line or 1}: {self.args[0]}"


class _Missing:
    """The value of a missing map key, which Go prints as ``<no value>``."""

    def __bool__(self) -> bool:
        return False

    @override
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


def _bytes(text: str) -> bytes:
    return text.encode(errors="surrogateescape")


def _elements(value: Any, verb: str) -> Any:
    """Return a list as it is, and a string as the bytes that Go counts."""
    if value is None:
        raise TypeError(f"{verb} of untyped nil")
    if not isinstance(value, str | list):
        raise TypeError(f"{verb} of type {_TYPES[type(value)]}")
    return _bytes(value) if isinstance(value, str) else value


def _length(value: Any) -> int:
    return len(value if isinstance(value, dict) else _elements(value, "len"))


def _position(index: Any, highest: int) -> int:
    if type(index) is not int:
        raise TypeError(f"cannot index slice/array with type {_TYPES[type(index)]}")
    if not 0 <= index <= highest:
        raise IndexError(f"index out of range: {index}")
    return index


def _index(value: Any, *keys: Any) -> Any:
    for key in keys:
        if not isinstance(value, dict):
            elements = _elements(value, "index")
            value = elements[_position(key, len(elements) - 1)]
        elif isinstance(key, str):
            value = value.get(key)
        else:
            raise TypeError(f"value has type {_TYPES[type(key)]}; should be string")
    return value


def _slice(value: Any, *bounds: int) -> Any:
    elements = _elements(value, "slice")
    positions = [_position(bound, len(elements)) for bound in bounds] or [0]
    if positions != sorted(positions) or len(positions) > (2 if isinstance(value, str) else 3):
        raise IndexError(f"invalid slice index: {shown(positions)}")
    part = elements[positions[0] : positions[1] if len(positions) > 1 else None]
    return part.decode(errors="surrogateescape") if isinstance(value, str) else part


def _exists(value: Any, *keys: Any) -> bool:
    try:
        return _index(value, *keys) is not None
    except TypeError, IndexError:
        return False


def _compare(holds: Callable[[Any, Any], bool], left: Any, right: Any) -> bool:
    if not {type(left), type(right)} <= {int, float, str}:
        raise TypeError("invalid type for comparison")
    if type(left) is not type(right):
        raise TypeError("incompatible types for comparison")
    return holds(left, right)


def _unequal(left: Any, right: Any) -> bool:
    return not _equal(left, right)


def _equal(left: Any, *others: Any) -> bool:
    if not others:
        raise TypeError("missing argument for comparison")
    for other in others:
        if left is not None and other is not None:
            if type(left) is not type(other):
                raise TypeError("incompatible types for comparison")
            if isinstance(left, dict | list):
                raise TypeError(f"non-comparable type {_TYPES[type(left)]}")
        if left == other:
            return True
    return False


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
    """Format values like Go's ``fmt.Sprintf``, including its markers for a missing, extra or mistyped operand."""
    position = 0
    is_reordered = False

    def take() -> Any:
        nonlocal position
        position += 1
        return values[position - 1]

    def format_verb(match: re.Match[str]) -> str:
        nonlocal position, is_reordered
        flags, width, precision, index, verb = match.groups()
        if verb in ("%", ""):
            return verb or "%!(NOVERB)"
        width = int(take() if width == "*" else width or 0)
        if precision is not None:
            precision = int(take() if precision == "*" else precision or 0)
        if index:
            is_reordered = True
            position = int(index) - 1
        if not 0 <= position < len(values):
            return f"%!{verb}({'BADINDEX' if index else 'MISSING'})"
        return _Verb(verb, f"{flags}-" if width < 0 else flags, abs(width), precision).format(take())

    text = _VERB.sub(format_verb, form)
    extra = () if is_reordered else values[position:]
    return f"{text}%!(EXTRA {', '.join(map(_with_type, extra))})" if extra else text


def _with_type(value: Any) -> str:
    return "<nil>" if value is None else f"{_TYPES[type(value)]}={shown(value)}"


class _Verb(NamedTuple):
    """One directive of a format, such as ``%-8.2f``."""

    letter: str
    flags: str
    width: int
    precision: int | None

    def format(self, value: Any) -> str:
        if self.letter == "T":
            return self._pad(_TYPES[type(value)])
        if isinstance(value, list):
            return f"[{' '.join(map(self._element, value))}]"
        if isinstance(value, dict):
            return f"map[{' '.join(f'{self.format(key)}:{self._element(value[key])}' for key in sorted(value))}]"
        if isinstance(value, str) and self.letter in "vsqxX":
            return self._pad(self._string(value[: self.precision]))
        if type(value) is int and self.letter in "cqU":
            return self._pad({"c": chr(value), "q": _quoted(chr(value), "'"), "U": f"U+{value:04X}"}[self.letter])
        if self.letter in {int: "vdboxX", float: "veEfFgG"}.get(type(value), ""):
            return self._number(value)
        if self.letter == "v" or (self.letter == "t" and isinstance(value, bool)):
            return self._pad(shown(value))
        return f"%!{self.letter}({_with_type(value)})"

    def _element(self, value: Any) -> str:
        return "<nil>" if value is None else self.format(value)

    def _string(self, text: str) -> str:
        if self.letter in "xX":
            return (" " if " " in self.flags else "").join(f"{byte:02{self.letter}}" for byte in _bytes(text))
        is_quoted = self.letter == "q" or (self.letter == "v" and "#" in self.flags)
        return _quoted(text, '"') if is_quoted else text

    def _number(self, value: float) -> str:
        if isinstance(value, int):
            prefix = {"b": "0b", "o": "0", "x": "0x", "X": "0X"}.get(self.letter, "") if "#" in self.flags else ""
            digits = prefix + format(abs(value), self.letter.replace("v", "d")).zfill(self.precision or 0)
        elif self.precision is not None:
            digits = format(abs(value), f".{self.precision}{self.letter.replace('v', 'g')}")
        else:
            digits = go_float(abs(value)) if self.letter in "vgG" else format(abs(value), self.letter)
        positive_sign = "+" if "+" in self.flags and self.letter != "v" else " " * (" " in self.flags)
        return self._pad(("-" if value < 0 else positive_sign) + digits)

    def _pad(self, text: str) -> str:
        if "-" in self.flags:
            return text.ljust(self.width)
        return text.zfill(self.width) if "0" in self.flags else text.rjust(self.width)


def _quoted(text: str, quote: str) -> str:
    """Write text as a Go literal."""

    def escape(character: str) -> str:
        if character == quote or character in _ESCAPES:
            return "\\" + _ESCAPES.get(character, quote)
        if character.isprintable():
            return character
        return f"\\x{ord(character):02x}" if character.isascii() else f"\\u{ord(character):04x}"

    return quote + "".join(map(escape, text)) + quote


def _text(values: tuple[Any, ...]) -> str:
    """Join the arguments of an escaping function."""
    return _print(*(shown(value, top=True) if value is None else value for value in values))


def _js(*values: Any) -> str:
    text = re.sub(r"""[\\'"]""", r"\\\g<0>", _text(values))
    return "".join(each if each.isprintable() and each not in "<>&=" else f"\\u{ord(each):04X}" for each in text)


def _base64decode(text: str) -> str:
    """Decode base64, keeping bytes that are not UTF-8, so that a binary secret can be written to a file."""
    return base64.b64decode(re.sub(r"[\r\n]", "", text), validate=True).decode(errors="surrogateescape")


def _call_value(value: Any, *arguments: Any) -> None:
    """Refuse ``call``, as Go does for anything that JSON data can hold."""
    raise TypeError(f"non-function of type {_TYPES[type(value)]}")


def call(name: str, values: list[Any]) -> Any:
    """Call a built-in template function, converting its failures to TemplateError."""
    try:
        return FUNCTIONS[name](*values)
    except (TypeError, ValueError, AttributeError, IndexError, OverflowError) as error:
        raise TemplateError(f"error calling {name}: {error}") from None


FUNCTIONS: dict[str, Callable[..., Any]] = {
    "and": _and,
    "or": _or,
    "not": operator.not_,
    "call": _call_value,
    "len": _length,
    "index": _index,
    "slice": _slice,
    "exists": _exists,
    "base64decode": _base64decode,
    "print": _print,
    "println": lambda *values: " ".join(map(shown, values)) + "\n",
    "printf": _printf,
    "html": lambda *values: html.escape(_text(values)).replace("&quot;", "&#34;").replace("&#x27;", "&#39;"),
    "js": _js,
    "urlquery": lambda *values: quote_plus(_text(values)),
    "eq": _equal,
    "ne": _unequal,
    "lt": partial(_compare, operator.lt),
    "le": partial(_compare, operator.le),
    "gt": partial(_compare, operator.gt),
    "ge": partial(_compare, operator.ge),
}
