"""kubectl's JSONPath templates: ``{.items[*].metadata.name}``, filters, ``{range .items[*]}...{end}``, quoted text.

Upstream: ``k8s.io/client-go/util/jsonpath``. Text outside braces is literal, and several results are joined by spaces.
``$`` and ``@`` both mean the current object. ``['a.b']`` is ``.a.b``, so a dot in a key is written ``\\.``.
An expression is parsed into steps, each of which maps a list of values to the next.
"""

import json
import operator
import re
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

_ESCAPES = dict(zip("abfnrtv\\\"'", "\a\b\f\n\r\t\v\\\"'", strict=True))
_OPERATORS: dict[str, Callable[[Any, Any], bool]] = {
    "==": operator.eq,
    "!=": operator.ne,
    "<=": operator.le,
    ">=": operator.ge,
    "<": operator.lt,
    ">": operator.gt,
}
_NAME = r"(?:[^\s.,\[\]$@{}\\]|\\.)"
_QUOTED = r""""(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'"""
_TOKEN = (
    rf"(?P<skip>[ @$])|\[\?\((?P<filter>(?:{_QUOTED}|[^)\"'\n])*)\)\]|\[(?!\?\()(?P<index>[^\]\n]*)\]"
    rf"|(?P<descent>\.\.(?:\w{_NAME}*)?)|\.(?P<field>{_NAME}*)|(?P<quoted>{_QUOTED})"
    rf"|(?P<number>[-+0-9][0-9.]*)|(?P<word>\w{_NAME}*)"
)
_UNCLOSED = {"": "unclosed action", "\n": "unclosed action", "[": "unterminated array or filter"}
_UNCLOSED |= dict.fromkeys("\"'", "unterminated quoted string")
_MAX_NESTING = 50
_MAX_FLOAT_DIGITS = 17
_GO_ESCAPES = {ord(character): f"\\u{ord(character):04x}" for character in "<>&\u2028\u2029"}

#: Maps the current values, and whether missing keys are allowed, to the next values.
type _Step = Callable[[list[Any], bool], list[Any]]


class JSONPathError(Exception):
    """The template is malformed, or does not fit the data."""


class IndexOutOfBounds(JSONPathError):
    """A list index is out of range. Unlike a missing key this is always an error, which scripts that poll rely on."""


class _Piece(NamedTuple):
    """One part of a template: literal text, an expression, or a ``range`` with its ``body``."""

    steps: list[_Step]
    literal: bool = False
    body: list[_Piece] | None = None


class JSONPath:
    """A parsed template; one without braces is a single expression. Every method raises JSONPathError."""

    def __init__(self, template: str) -> None:
        self.template = template if "{" in template else f"{{{template}}}"
        self._pieces = _parse(self.template)

    @classmethod
    def relaxed(cls, expression: str) -> JSONPath:
        """Parse an expression whose braces and leading dot are optional, as in custom columns, ``--sort-by`` and
        ``wait``.
        """
        match = re.fullmatch(r"\{\.?([^{}]+)\}|\.?([^{}]+)", expression)
        if not match:
            raise JSONPathError(
                "unexpected path string, expected a 'name1.name2' or '.name1.name2' "
                "or '{name1.name2}' or '{.name1.name2}'"
            )
        return cls(f"{{.{match[1] or match[2]}}}")

    def results(self, data: Any, *, missing_ok: bool = False) -> list[list[Any]]:
        """Return the matches of each expression and literal text in the template, in output order."""
        return _results(self._pieces, data, missing_ok)

    def values(self, data: Any, *, missing_ok: bool = False) -> list[Any]:
        """Return the matches of all expressions in the template, without literal text."""
        pieces = [piece for piece in self._pieces if not piece.literal]
        return [value for matches in _results(pieces, data, missing_ok) for value in matches]

    def render(self, data: Any, *, missing_ok: bool = False) -> str:
        return "".join(" ".join(map(show, matches)) for matches in self.results(data, missing_ok=missing_ok))


def show(value: Any) -> str:
    """Format a result for output: strings unquoted, everything else as Go's compact JSON."""
    if isinstance(value, str):
        return value
    if isinstance(value, float):
        return go_float(value)
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False, sort_keys=True).translate(_GO_ESCAPES)


def go_float(number: float) -> str:
    """Format a float as Go's ``%v`` does: shortest form, with an exponent below 1e-04 and from 1e+06 upwards."""
    if not number or 1e-4 <= abs(number) < 1e6:
        return repr(number).removesuffix(".0")
    candidates = (f"{number:.{digits}e}" for digits in range(_MAX_FLOAT_DIGITS))
    return next((text for text in candidates if float(text) == number), repr(number))


# --- parsing ------------------------------------------------------------------------------------------------------


def _parse(template: str) -> list[_Piece]:
    """Split a template into pieces, nesting those inside a ``range``."""
    blocks: list[list[_Piece]] = [[]]
    position = 0
    while position < len(template):
        if template[position] != "{":
            text = template[position:].partition("{")[0]
            blocks[-1].append(_Piece([partial(_constant, text)], literal=True))
            position += len(text)
            continue
        keyword = re.compile(rf"\{{ *(range|end)(?!{_NAME})").match(template, position)
        steps, position = _parse_action(template, keyword.end() if keyword else position + 1)
        if not keyword:
            blocks[-1].append(_Piece(steps))
        elif keyword[1] == "range":
            body: list[_Piece] = []
            blocks[-1].append(_Piece(steps, body=body))
            blocks.append(body)
        else:
            blocks.pop()
        if not 0 < len(blocks) <= _MAX_NESTING:
            raise JSONPathError("ranges are nested too deeply" if blocks else "not in range, nothing to end")
    if len(blocks) > 1:  # upstream runs the body of a range without an end once more, on what encloses it
        blocks[0] += blocks[1]
    return blocks[0]


def _parse_action(text: str, position: int) -> tuple[list[_Step], int]:
    """Parse an expression up to its closing brace. Return its steps and the position after the brace."""
    steps: list[_Step] = []
    while (character := text[position : position + 1]) != "}":
        token = re.compile(_TOKEN).match(text, position)
        if token is None:
            raise JSONPathError(_UNCLOSED.get(character) or f"unrecognized character in action: {character!r}")
        kind = token.lastgroup or ""
        if kind == "descent" and steps[-1:] == [_descend]:
            raise JSONPathError("invalid multiple recursive descent")
        steps += _parse_token(kind, token[kind])
        position = token.end()
    return steps, position + 1


def _parse_expression(text: str) -> list[_Step]:
    return _parse_action(f"{text}}}", 0)[0]


def _parse_token(kind: str, text: str) -> list[_Step]:
    match kind:
        case "field":
            return [_wildcard if text == "*" else partial(_field, text.replace("\\", ""))]
        case "descent":
            return [_descend, *(_parse_token("field", text[2:]) if text[2:] else [])]
        case "index":
            return _parse_subscript(text)
        case "filter":
            comparison = re.fullmatch(r"([^!<>=]+)([!<>=]{1,8})(.+)", text)
            if not comparison:
                return [partial(_filter, _parse_expression(text), "", [])]
            left, symbol, right = comparison.groups()
            return [partial(_filter, _parse_expression(left), symbol, _parse_expression(right))]
        case "quoted":
            return [partial(_constant, re.sub(r"\\(x\w\w|u\w{4}|U\w{8}|[0-7]{3}|.)", _unescape, text[1:-1]))]
        case "number":
            return [partial(_repeat, _parse_number(text))]
        case "word" if text in ("true", "false"):
            return [partial(_repeat, text == "true")]
        case "word":
            raise JSONPathError(f"unrecognized identifier {text}")
    return []


def _parse_number(text: str) -> int | float:
    try:
        return float(text) if "." in text else int(text)
    except ValueError:
        raise JSONPathError(f"cannot parse number {text}") from None


def _unescape(escape: re.Match[str]) -> str:
    code = escape[1]
    try:
        if len(code) == 1:
            return _ESCAPES[code]
        character = chr(int(code, 8) if code.isdigit() else int(code[1:], 16))
        return character.encode().decode()  # a surrogate cannot be printed
    except KeyError, ValueError, OverflowError:
        raise JSONPathError(f"invalid escape {escape[0]} in a quoted string") from None


def _parse_subscript(text: str) -> list[_Step]:
    if "," in text:
        return [partial(_union, [_parse_subscript(part.strip(" ")) for part in text.split(",")])]
    if key := re.fullmatch(r"'([^']*)'", text):
        return _parse_expression(f".{key[1]}")
    bounds = re.fullmatch(r"(-?\d{1,18})?(?:(:)(-?\d{1,18})?(?::(-?\d{1,18})?)?)?", ":" if text == "*" else text)
    if not bounds:
        raise JSONPathError(f"invalid array index {text}")
    start_text, colon, stop_text, step_text = bounds.groups()
    start = int(start_text or 0)
    if not colon:
        return [partial(_slice, start, start + 1 or None, 1, True)]  # the slice for index -1 has no end
    return [partial(_slice, start, int(stop_text) if stop_text else None, int(step_text or 1), False)]


# --- evaluation ---------------------------------------------------------------------------------------------------


def _results(pieces: list[_Piece], data: Any, missing_ok: bool) -> list[list[Any]]:
    results = []
    for piece in pieces:
        matches = _walk(piece.steps, [data], missing_ok)
        if piece.body is None:
            results.append(matches)
        else:
            results += [inner for item in matches for inner in _results(piece.body, item, missing_ok)]
    return results


def _walk(steps: list[_Step], values: list[Any], missing_ok: bool) -> list[Any]:
    for step in steps:
        values = step(values, missing_ok)
    return values


def _constant(text: str, values: list[Any], missing_ok: bool) -> list[Any]:
    return [text]


def _repeat(constant: Any, values: list[Any], missing_ok: bool) -> list[Any]:
    return [constant] * len(values)


def _field(name: str, values: list[Any], missing_ok: bool) -> list[Any]:
    matches = [value[name] for value in values if isinstance(value, dict) and name in value]
    if values and not matches and not missing_ok:
        raise JSONPathError(f"{name} is not found")
    return matches


def _children(value: Any) -> list[Any]:
    if isinstance(value, dict):
        return list(value.values())
    return value if isinstance(value, list) else []


def _wildcard(values: list[Any], missing_ok: bool) -> list[Any]:
    return [child for value in values for child in _children(value)]


def _descend(values: list[Any], missing_ok: bool) -> list[Any]:
    """Implement ``..``: return all non-empty values recursively, parents before their children."""
    non_empty = (value for value in values if value and isinstance(value, dict | list | str))
    return [node for value in non_empty for node in (value, *_descend(_children(value), missing_ok))]


def _union(branches: list[list[_Step]], values: list[Any], missing_ok: bool) -> list[Any]:
    return [matches for steps in branches for matches in _walk(steps, values, missing_ok)]


def _slice(start: int, stop: int | None, step: int, single: bool, values: list[Any], missing_ok: bool) -> list[Any]:
    """Slice each list. ``single`` says that the subscript was an index, which must exist."""
    matches: list[Any] = []
    for value in values:
        if value is None:
            continue
        if not isinstance(value, list):
            raise JSONPathError(f"{_go_type(value)} is not array or slice")
        length = len(value)
        first = start + length if start < 0 else start
        end = length if stop is None else stop
        if end < 0:
            end += length
        if first == end and not single:
            break  # upstream also skips the lists that follow an empty one
        if not 0 <= first < length or not 0 <= end <= length:
            index = end - 1 if 0 <= first < length else first
            raise IndexOutOfBounds(f"array index out of bounds: index {index}, length {length}")
        if first > end:
            raise JSONPathError(f"starting index {first} is greater than ending index {end}")
        if step <= 0:
            raise JSONPathError("step must be > 0")
        matches += value[first:end:step]
    return matches


def _go_type(value: Any) -> str:
    return {dict: "map[string]interface {}", str: "string", bool: "bool", int: "int64"}.get(type(value), "float64")


def _filter(left: list[_Step], symbol: str, right: list[_Step], values: list[Any], missing_ok: bool) -> list[Any]:
    """Keep the list items for which the comparison holds or, without a ``symbol``, ``left`` exists."""
    matches = []
    for value in values:
        if not isinstance(value, list):
            raise JSONPathError(f"{show(value)[:80]} is not array or slice and cannot be filtered")
        for item in value:
            left_values = _walk(left, [item], missing_ok or not symbol)
            if left_values and (not symbol or _compare(left_values, symbol, _walk(right, [item], missing_ok))):
                matches.append(item)
    return matches


def _compare(left_values: list[Any], symbol: str, right_values: list[Any]) -> bool:
    if len(left_values) > 1 or len(right_values) > 1:
        raise JSONPathError("can only compare one element at a time")
    if not right_values:
        return False
    if symbol not in _OPERATORS:
        raise JSONPathError(f"unrecognized filter operator {symbol}")
    comparable = (str, int, float, bool) if symbol in ("==", "!=") else (str, int, float)
    if type(left_values[0]) not in comparable or type(right_values[0]) not in comparable:
        raise JSONPathError("invalid type for comparison")
    if type(left_values[0]) is not type(right_values[0]):
        raise JSONPathError("incompatible types for comparison")
    return _OPERATORS[symbol](left_values[0], right_values[0])
