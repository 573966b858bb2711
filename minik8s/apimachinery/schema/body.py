"""Parse JSON request bodies and detect duplicate fields, which upstream reports.

The common case is cheap: if re-encoding the value gives the same bytes, there are no duplicates.
"""

from collections.abc import Iterator
from typing import Any

import orjson

from minik8s.apimachinery.schema.decoding import DecodeError
from minik8s.apimachinery.schema.depth import TOO_DEEP, TOO_MANY, too_deep, too_many
from minik8s.apimachinery.schema.path import Path, format_paths


def parse_json(body: bytes) -> tuple[Any, list[str]]:
    """Parse JSON and return the value and the paths of duplicate fields. Raises DecodeError with Go's message."""
    try:
        value = orjson.loads(body)
    except orjson.JSONDecodeError as e:
        raise DecodeError(f"json parse error: {_error_message(body, e)}") from None
    if too_deep(value, body):
        raise DecodeError(f"json parse error: {TOO_DEEP}")
    if too_many(value, body):
        raise DecodeError(f"json parse error: {TOO_MANY}")
    if _matches_encoding(orjson.dumps(value), body.strip()):
        return value, []
    return value, duplicate_fields(body)


_BLANKS = b" \t\r\n"


def _matches_encoding(encoded: bytes, body: bytes) -> bool:
    """Report whether a request ``body`` equals ``encoded``, the JSON of its parsed value, apart from whitespace and
    Go's HTML escapes. If so, the body has no duplicate fields.

    Whitespace inside strings is stripped on both sides, which cannot hide a duplicate.
    """
    if encoded == body:
        return True
    body, encoded = body.translate(None, _BLANKS), encoded.translate(None, _BLANKS)
    if len(encoded) == len(body):
        return encoded == body
    for character in (b"<", b">", b"&"):
        encoded = encoded.replace(character, b"\\u%04x" % character[0])
    return encoded == body


def _error_message(body: bytes, error: orjson.JSONDecodeError) -> str:
    text = body.decode("utf-8", "replace")
    if error.pos >= len(text.rstrip()):
        return "unexpected end of JSON input"
    c = chr(body[len(text[: error.pos].encode())])  # Go reports the byte, not the character
    where = "after top-level value" if "after document" in error.msg else "looking for beginning of value"
    return f"invalid character {c!r} {where}"


class _WithDuplicates(dict[str, Any]):
    """A JSON object that had duplicate keys."""

    keys_given_twice: list[str]


def _pairs(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    plain = dict(pairs)
    if len(plain) == len(pairs):
        return plain
    marked, seen = _WithDuplicates(plain), set()
    marked.keys_given_twice = []
    for key, _ in pairs:
        if key in seen:
            marked.keys_given_twice.append(key)
        seen.add(key)
    return marked


def duplicate_fields(body: bytes) -> list[str]:
    """Return the paths of the duplicate fields in a JSON body."""
    import json  # slower than orjson, and only needed if there may be duplicates

    # Leave integers as strings: they are unused, and Python refuses to parse thousands of digits.
    return format_paths(_duplicate_paths(json.loads(body, object_pairs_hook=_pairs, parse_int=str), Path()))


def _duplicate_paths(value: Any, path: Path) -> Iterator[Path]:
    if isinstance(value, _WithDuplicates):
        yield from map(path.field, value.keys_given_twice)
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _duplicate_paths(item, path.field(key))
    elif isinstance(value, list):
        for i, item in enumerate(value):
            yield from _duplicate_paths(item, path.item(i))
