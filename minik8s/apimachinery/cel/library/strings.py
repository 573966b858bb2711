"""CEL's strings extension at version 2, which Kubernetes uses. Indexes count characters, not bytes."""

import math
from collections.abc import Callable
from itertools import takewhile
from typing import Any

from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.formatting import quote
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.library.standard import search_cost, to_string
from minik8s.apimachinery.cel.values import Duration, Timestamp, Type, UInt, type_name

strings = Library()

#: The characters of Go's ``unicode.IsSpace``.
_SPACE = (
    " \t\n\v\f\r\x85\xa0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a"
    "\u2028\u2029\u202f\u205f\u3000"
)
_LOWER = {ord(c): c.lower() for c in "ABCDEFGHIJKLMNOPQRSTUVWXYZ"}
_UPPER = {ord(c): c.upper() for c in "abcdefghijklmnopqrstuvwxyz"}


@strings("(string).charAt(int) -> string")
def char_at(text: str, place: int) -> str:
    if not 0 <= place <= len(text):
        raise Failure(f"index out of range: {place}")
    return text[place : place + 1]


@strings("(string).indexOf(string) -> int", metered=True)
def index_of(budget: Budget, text: str, part: str) -> int:
    return index_from(budget, text, part, 0)


@strings("(string).indexOf(string, int) -> int", metered=True)
def index_from(budget: Budget, text: str, part: str, start: int) -> int:
    budget.spend(len(text) // 10)
    budget.count_steps(search_cost(text, part) // 10)
    if not part:
        return start
    if start < 0:
        raise Failure(f"index out of range: {start}")
    return text.find(part, start)


@strings("(string).lastIndexOf(string) -> int", metered=True)
def last_index_of(budget: Budget, text: str, part: str) -> int:
    if not part:
        return len(text)
    return last_index_from(budget, text, part, len(text) - 1) if text else -1


@strings("(string).lastIndexOf(string, int) -> int", metered=True)
def last_index_from(budget: Budget, text: str, part: str, start: int) -> int:
    budget.spend(len(text) // 10)
    budget.count_steps(search_cost(text, part) // 10)
    if not part:
        return start
    if start < 0:
        raise Failure(f"index out of range: {start}")
    return text.rfind(part, 0, start + len(part)) if start < len(text) else -1


@strings("(string).lowerAscii() -> string", metered=True)
def lower(budget: Budget, text: str) -> str:
    budget.spend_scan(len(text))
    return text.translate(_LOWER)


@strings("(string).upperAscii() -> string", metered=True)
def upper(budget: Budget, text: str) -> str:
    budget.spend_scan(len(text))
    return text.translate(_UPPER)


@strings("(string).trim() -> string", metered=True)
def trim(budget: Budget, text: str) -> str:
    budget.spend_scan(len(text))
    return text.strip(_SPACE)


@strings("(string).replace(string, string) -> string", metered=True)
def replace(budget: Budget, text: str, old: str, new: str) -> str:
    return replace_some(budget, text, old, new, -1)


@strings("(string).replace(string, string, int) -> string", metered=True)
def replace_some(budget: Budget, text: str, old: str, new: str, limit: int) -> str:
    """Replace up to ``limit`` occurrences of ``old``, or all if it is negative. The result can be huge, so its size is
    charged to the cost budget before it is built.
    """
    budget.spend_scan(len(text), 2)
    count = text.count(old) if limit < 0 else min(limit, text.count(old))
    budget.count_steps(count * len(new) // 10)
    return text.replace(old, new, limit)


@strings("(string).split(string) -> list<string>", metered=True)
def split(budget: Budget, text: str, separator: str) -> list[str]:
    return split_some(budget, text, separator, -1)


@strings("(string).split(string, int) -> list<string>", metered=True)
def split_some(budget: Budget, text: str, separator: str, limit: int) -> list[str]:
    budget.spend_scan(len(text), 2)
    if limit == 0:
        return []
    budget.count_steps(text.count(separator) if limit < 0 else min(limit, text.count(separator)))
    if separator:
        return text.split(separator, limit - 1 if limit > 0 else -1)
    return list(text) if limit < 0 or limit >= len(text) else [*text[: limit - 1], text[limit - 1 :]]


@strings("(string).substring(int) -> string", metered=True)
def tail(budget: Budget, text: str, start: int) -> str:
    return substring(budget, text, start, len(text))


@strings("(string).substring(int, int) -> string", metered=True)
def substring(budget: Budget, text: str, start: int, end: int) -> str:
    budget.spend_scan(len(text))
    for index in (start, end):
        if not 0 <= index <= len(text):
            raise Failure(f"index out of range: {index}")
    if start > end:
        raise Failure(f"invalid substring range. start: {start}, end: {end}")
    return text[start:end]


@strings("(list<string>).join() -> string", metered=True)
def join(budget: Budget, texts: list[str]) -> str:
    return join_with(budget, texts, "")


@strings("(list<string>).join(string) -> string", metered=True)
def join_with(budget: Budget, texts: list[str], separator: str) -> str:
    budget.count_steps(len(texts))
    if any(type(text) is not str for text in texts):
        raise Failure(f"join: invalid input: {next(text for text in texts if type(text) is not str)}")
    budget.spend_scan(sum(map(len, texts)) + max(len(texts) - 1, 0) * len(separator), 2)
    return separator.join(texts)


@strings("strings.quote(string) -> string", metered=True, base_cost=4)
def quoted(budget: Budget, text: str) -> str:
    budget.spend_scan(len(text))
    return quote(text)


# --- format --------------------------------------------------------------------------------------------------------


@strings("(string).format(list<dyn>) -> string", metered=True)
def format_text(budget: Budget, pattern: str, arguments: list[Any]) -> str:
    """Implement ``format`` with the verbs ``%s %d %f %e %b %x %X %o``, and a precision for ``%f`` and ``%e``."""
    budget.spend_scan(len(pattern))
    output: list[str] = []
    rest = pattern
    used = 0
    while rest:
        budget.count_steps(1 + len(rest) // 1000)  # the rest is copied
        literal, percent, rest = rest.partition("%")
        output.append(literal)
        if rest.startswith("%"):
            output.append("%")
            rest = rest[1:]
        elif percent:
            if not rest:
                raise Failure("unexpected end of string")
            if used >= len(arguments):
                raise Failure(f"index {used} out of range")
            precision, clause, rest = _parse_clause(rest)
            output.append(_format_clause(budget, clause, precision, arguments[used]))
            budget.count_steps(len(output[-1]) // 10)
            used += 1
    return "".join(output)


def _parse_clause(rest: str) -> tuple[int, str, str]:
    """Parse the text after a ``%``, and return the precision, the verb and the remaining text."""
    precision = 6
    if rest.startswith("."):
        digits = "".join(takewhile("0123456789".__contains__, rest[1:4]))
        if not digits:
            raise Failure("could not parse formatting clause: error while parsing precision")
        precision = int(digits)
        rest = rest[1 + len(digits) :]
    if not rest or rest[0] not in _CLAUSES:
        raise Failure(f'could not parse formatting clause: unrecognized formatting clause "{rest[:1]}"')
    return precision, rest[0], rest[1:]


def _format_clause(budget: Budget, clause: str, precision: int, value: Any) -> str:
    accepted_types, write = _CLAUSES[clause]
    if accepted_types and type(value) not in accepted_types:
        raise Failure(f"error during formatting: {_TYPE_ERRORS[clause]}, was given {type_name(value)}")
    return write(budget, value, precision)


def text_of(budget: Budget, value: Any) -> str:
    """Format a value for ``%s``. Strings inside lists and maps are quoted."""
    budget.count_steps(1)
    if value is None:
        return "null"
    if isinstance(value, list):
        return "[" + ", ".join(_format_nested(budget, item) for item in value) + "]"
    if isinstance(value, dict):
        pairs = [(_format_nested(budget, key), _format_nested(budget, item)) for key, item in value.items()]
        return "{" + ", ".join(f"{key}:{item}" for key, item in sorted(pairs)) + "}"
    if isinstance(value, Type):
        return value.name
    if type(value) not in (bool, int, UInt, float, str, bytes, Timestamp, Duration):
        raise Failure(
            "error during formatting: string clause can only be used on strings, bools, bytes, ints, doubles, "
            f"maps, lists, types, durations, and timestamps, was given {type_name(value)}"
        )
    return to_string(budget, value)


def _format_nested(budget: Budget, value: Any) -> str:
    text = text_of(budget, value)
    budget.count_steps(len(text) // 10)
    if isinstance(value, str) or (isinstance(value, float) and not math.isfinite(value)):
        return quote(text)
    return "b" + quote(text) if isinstance(value, bytes) else text


def _hex(value: Any, verb: str) -> str:
    if isinstance(value, str | bytes):
        data = value.encode() if isinstance(value, str) else value
        return data.hex() if verb == "x" else data.hex().upper()
    return format(value, verb)


#: Verb -> (the types that it accepts, or none for all; a formatter that takes budget, value and precision)
_CLAUSES: dict[str, tuple[tuple[type, ...], Callable[[Budget, Any, int], str]]] = {
    "s": ((), lambda budget, value, _: text_of(budget, value)),
    "d": ((int, UInt), lambda _, value, __: str(value)),
    "f": ((float,), lambda _, value, precision: f"{value:,.{precision}f}"),
    "e": ((float,), lambda _, value, precision: f"{value:.{precision}e}"),
    "b": ((int, UInt, bool), lambda _, value, __: format(int(value), "b")),
    "o": ((int, UInt), lambda _, value, __: format(value, "o")),
    "x": ((int, UInt, str, bytes), lambda _, value, __: _hex(value, "x")),
    "X": ((int, UInt, str, bytes), lambda _, value, __: _hex(value, "X")),
}
_TYPE_ERRORS = {
    "d": "decimal clause can only be used on integers",
    "f": "fixed-point clause can only be used on doubles",
    "e": "scientific clause can only be used on doubles",
    "b": "only integers and bools can be formatted as binary",
    "o": "octal clause can only be used on integers",
    "x": "only integers, byte buffers, and strings can be formatted as hex",
    "X": "only integers, byte buffers, and strings can be formatted as hex",
}
