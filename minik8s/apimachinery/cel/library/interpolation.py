"""The ``format`` function of CEL's strings extension: ``"%s has %d".format([name, count])``."""

import math
import re
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.library.standard import to_string
from minik8s.apimachinery.cel.values import Duration, Timestamp, Type, type_name
from minik8s.apimachinery.errors import quote

interpolation = Library()

_DEFAULT_PRECISION: Final = 6
_MAX_PRECISION: Final = 999
_PIECE = re.compile(r"(?P<text>[^%]+)|%(?P<percent>%)|%(?:\.(?P<precision>[0-9]*))?(?P<verb>.?)", re.DOTALL).match
_SPECIAL_DOUBLES: Final = ("NaN", "Infinity", "-Infinity")
_SUPERSCRIPTS: Final = str.maketrans("0123456789-", "⁰¹²³⁴⁵⁶⁷⁸⁹⁻", "+")
_TIMES_TEN: Final = "\u00d710"

_INTEGERS: Final = ("int", "uint")
_PRINTABLE: Final = (
    *(*_INTEGERS, "double", "bool", "string", "bytes", "list", "map", "type", "null_type"),
    *("google.protobuf.Timestamp", "google.protobuf.Duration"),
)
_HEX: Final = ((*_INTEGERS, "string", "bytes"), "only integers, byte buffers, and strings can be formatted as hex")
#: Verb -> (the types that it accepts, the error for any other)
_VERBS: Final = {
    "s": (
        _PRINTABLE,
        "string clause can only be used on strings, bools, bytes, ints, doubles, maps, lists, types, durations, "
        "and timestamps",
    ),
    "d": (_INTEGERS, "decimal clause can only be used on integers"),
    "f": (("double", "string"), "fixed-point clause can only be used on doubles"),
    "e": (("double", "string"), "scientific clause can only be used on doubles"),
    "b": ((*_INTEGERS, "bool"), "only integers and bools can be formatted as binary"),
    "o": (_INTEGERS, "octal clause can only be used on integers"),
    "x": _HEX,
    "X": _HEX,
}


class Clause(NamedTuple):
    verb: str
    precision: int


def clauses(pattern: str, count: int) -> Iterator[str | Clause]:
    """Yield the plain texts and the clauses of a format string with ``count`` arguments. Raises Failure."""
    used = 0
    position = 0
    while piece := _PIECE(pattern, position):
        position = piece.end()
        if piece["verb"] is None:
            yield piece["text"] or "%"
            continue
        if piece[0] == "%":
            raise Failure("unexpected end of string")
        if used >= count:
            raise Failure(f"index {used} out of range")
        used += 1
        yield _clause(piece["verb"], piece["precision"])


def _clause(verb: str, digits: str | None) -> Clause:
    if not verb:
        reason = "error while parsing precision: could not find end of precision specifier"
    elif digits == "":
        reason = (
            "error while parsing precision: error while converting precision to integer: "
            'strconv.Atoi: parsing "": invalid syntax'
        )
    elif digits and len(digits) > len(str(_MAX_PRECISION)):
        reason = f"error while parsing precision: it exceeds {_MAX_PRECISION}"
    elif verb not in _VERBS:
        reason = f'unrecognized formatting clause "{verb}"'
    else:
        return Clause(verb, int(digits or _DEFAULT_PRECISION))
    raise Failure(f"could not parse formatting clause: {reason}")


def type_error(verb: str, name: str) -> str:
    """Return the error of formatting a value of the named type with a verb, or "" if the verb accepts it."""
    return "" if name in _VERBS[verb][0] else _refusal(verb, name)


def _refusal(verb: str, name: str) -> str:
    return f"error during formatting: {_VERBS[verb][1]}, was given {name}"


@interpolation("(string).format(list<dyn>) -> string", metered=True)
def format_text(budget: Budget, pattern: str, arguments: list[Any]) -> str:
    budget.spend_scan(len(pattern))
    values = iter(arguments)
    output: list[str] = []
    for piece in clauses(pattern, len(arguments)):
        output.append(piece if isinstance(piece, str) else _format_clause(budget, piece, next(values)))
        budget.count_steps(2 + len(output[-1]) // 10)
    return "".join(output)


def _format_clause(budget: Budget, clause: Clause, value: Any) -> str:
    verb = clause.verb
    if error := type_error(verb, type_name(value)):
        raise Failure(error)
    if verb == "s":
        return _text_of(budget, value)
    if verb in "fe":
        if isinstance(value, str) and value not in _SPECIAL_DOUBLES:
            raise Failure(_refusal(verb, "string"))
        return _localized(clause, float(value))
    if isinstance(value, str | bytes):
        digits = (value.encode() if isinstance(value, str) else value).hex()
        return digits if verb == "x" else digits.upper()
    return format(int(value), verb)


def _localized(clause: Clause, number: float) -> str:
    """Format a double as Go's ``x/text`` does for American English. Upstream passes the precision of ``%e`` as a
    width.
    """
    if math.isnan(number):
        text = "NaN"
    elif math.isinf(number):
        text = "∞" if number > 0 else "-∞"
    elif clause.verb == "f":
        text = f"{number or 0.0:,.{clause.precision}f}"  # a zero has no sign
    else:
        mantissa, _, exponent = f"{number or 0.0:e}".partition("e")
        text = f"{mantissa}{_TIMES_TEN}{exponent.translate(_SUPERSCRIPTS)}"
    return text.rjust(clause.precision) if clause.verb == "e" else text


def _text_of(budget: Budget, value: Any) -> str:
    """Format a value for ``%s``."""
    budget.count_steps(1)
    if value is None:
        return "null"
    if isinstance(value, list):
        return "[" + ", ".join(_nested(budget, item) for item in value) + "]"
    if isinstance(value, dict):
        if others := {type_name(key) for key in value} - {"string", "bool", "int", "uint"}:
            raise Failure(f"error during formatting: no formatting function for map key of type {min(others)}")
        pairs = [(_nested(budget, key), _nested(budget, item)) for key, item in value.items()]
        return "{" + ", ".join(f"{key}:{item}" for key, item in sorted(pairs)) + "}"
    if isinstance(value, Type):
        return value.name
    if type_name(value) not in _PRINTABLE:
        raise Failure(f"error during formatting: no formatting function for {type_name(value)}")
    text: str = to_string(budget, value)
    return text


def _nested(budget: Budget, value: Any) -> str:
    """Format an item of a list or map, in the form of a CEL literal."""
    text = _text_of(budget, value)
    budget.count_steps(len(text) // 10)
    if isinstance(value, float):
        return f"{value:f}" if math.isfinite(value) else quote(text)
    if isinstance(value, Timestamp | Duration):
        return f"{type(value).__name__.lower()}({quote(text)})"
    if isinstance(value, bytes):
        return "b" + quote(text)
    return quote(text) if isinstance(value, str) else text
