"""Parses JSON with the number and string semantics of Go's ``encoding/json``."""

import json
import re
from typing import Any

from minik8s.util.formats import jsonvalue
from minik8s.util.formats.reader.scalars import json_number
from minik8s.util.formats.reader.source import (
    MAX_DEPTH,
    MAX_ENTRIES,
    TOO_DEEP,
    ReadError,
    check_entries,
    may_have_too_many_entries,
)

#: The integers that Go keeps exact, as int64 or uint64, and the longest text of one.
_MIN_INTEGER = -(1 << 63)
_MAX_INTEGER = (1 << 64) - 1
_MAX_INTEGER_LENGTH = 20
_SLICE_CHARACTERS = 1 << 20
_NO_BLANKS = str.maketrans("", "", " \t\r\n")
#: What JSON has outside its strings.
_STRUCTURE = re.compile(r"[][{},:0-9eE+.-]*+(?:(?:true|false|null)[][{},:0-9eE+.-]*+)*+")


class _NotJSON(Exception):
    """Raised for ``NaN`` and ``Infinity``, which Python accepts but JSON does not."""


def _constant(name: str) -> None:
    raise _NotJSON(name)


def _float(text: str) -> int | float:
    try:
        return json_number(float(text))
    except ValueError:
        raise ValueError(f"number {text[:40]} is out of range") from None


def _integer(text: str) -> int | float:
    if len(text) <= _MAX_INTEGER_LENGTH and _MIN_INTEGER <= int(text) <= _MAX_INTEGER:
        return int(text)
    return _float(text)


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) < len(pairs):
        for key, value in pairs:
            if not jsonvalue.equal(value, fields[key]):
                raise ValueError(f"duplicate key {key!r} with another value; remove one")
    return fields


_DECODER = json.JSONDecoder(parse_float=_float, parse_int=_integer, parse_constant=_constant, object_pairs_hook=_object)


def check_json_entries(text: str, source: str) -> None:
    """Raise ReadError if the JSON with which ``text`` starts has too many entries, before they take any memory."""
    if not may_have_too_many_entries([text]):
        return
    unescaped = text.replace("\\\\", "").replace('\\"', "")
    outside = []
    quotes = 0
    commas = 0
    for start in range(0, len(unescaped), _SLICE_CHARACTERS):
        pieces = unescaped[start : start + _SLICE_CHARACTERS].split('"')
        outside.append("0" * (quotes % 2) + "0".join(pieces[quotes % 2 :: 2]).translate(_NO_BLANKS))  # 0 for a string
        quotes += len(pieces) - 1
        commas += outside[-1].count(",")
        if commas > MAX_ENTRIES:  # the rest cannot change the outcome
            break
    structure = _STRUCTURE.match("".join(outside))[0]  # type: ignore[index]
    check_entries(sum(map(structure.count, ",[{")) - structure.count("[]") - structure.count("{}"), source)


def value_at(text: str, start: int, source: str, line: int) -> tuple[Any, int]:
    """Parse the JSON value at index ``start`` (on ``line``) and return it with its end index.

    Raises JSONDecodeError if the text is not JSON (it may be YAML), and ReadError for JSON that exceeds a limit, or
    of which Go would lose a part.
    """
    try:
        value, end = _DECODER.raw_decode(text, start)
    except json.JSONDecodeError:
        raise
    except _NotJSON as error:
        raise json.JSONDecodeError(f"{error} is not a JSON value", text, text.index(str(error), start)) from None
    except RecursionError:
        raise ReadError(source, line, TOO_DEEP) from None
    except ValueError as error:
        raise ReadError(source, line, str(error)) from None
    brackets = text.count("[", start, end) + text.count("{", start, end)
    if brackets > MAX_DEPTH and _too_deep(value):
        raise ReadError(source, line, TOO_DEEP)
    may_have_surrogates = text.find("\\ud", start, end) >= 0 or text.find("\\uD", start, end) >= 0
    if may_have_surrogates and (half := re.search("[\ud800-\udfff]", json.dumps(value, ensure_ascii=False))):
        raise ReadError(source, line, f"\\u{ord(half[0]):04x} is half a surrogate pair; write the whole character")
    return value, end


def _too_deep(value: Any) -> bool:
    """Return whether lists and dicts are nested deeper than MAX_DEPTH, without recursion."""
    level = [value] if isinstance(value, dict | list) else []
    for _ in range(MAX_DEPTH):
        children: list[Any] = []
        for collection in level:
            children += collection.values() if type(collection) is dict else collection
        level = [child for child in children if type(child) is dict or type(child) is list]
    return bool(level)
