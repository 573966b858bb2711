"""Parse JSON request bodies and detect duplicate fields, which upstream reports."""

import json
from collections.abc import Iterator
from typing import Any

import orjson

from minik8s.apimachinery.schema.decoding import DecodeError
from minik8s.apimachinery.schema.depth import TOO_DEEP, TOO_MANY, too_deep, too_many
from minik8s.apimachinery.schema.path import Path, format_paths
from minik8s.util.preemption import checkpoint


class JSONParseError(DecodeError):
    """A body is not valid JSON. ``detail`` is the message of Go's parser alone."""

    def __init__(self, detail: str) -> None:
        super().__init__(f"json parse error: {detail}")
        self.detail = detail


def parse_json(body: bytes) -> tuple[Any, list[str]]:
    """Parse JSON and return the value and the paths of duplicate fields. Raises JSONParseError."""
    try:
        value = orjson.loads(body)
    except orjson.JSONDecodeError as decode_error:
        raise JSONParseError(_error_message(body, decode_error)) from None
    checkpoint()
    if too_deep(value, body):
        raise JSONParseError(TOO_DEEP)
    if too_many(value, body):
        raise JSONParseError(TOO_MANY)
    return value, duplicate_fields(body)


def _error_message(body: bytes, error: orjson.JSONDecodeError) -> str:
    """Translate orjson's syntax error to Go's."""
    text = body.decode("utf-8", "replace")
    if error.pos >= len(text.rstrip()):
        return "unexpected end of JSON input"
    character = chr(body[len(text[: error.pos].encode())])  # Go reports the byte, not the character
    context = "after top-level value" if "after document" in error.msg else "looking for beginning of value"
    return f"invalid character {character!r} {context}"


class _WithDuplicates(dict[str, Any]):
    """A JSON object that had duplicate keys."""

    def __init__(self, pairs: list[tuple[str, Any]]) -> None:
        super().__init__()
        self.duplicate_keys: list[str] = []
        for key, value in pairs:
            if key in self:
                self.duplicate_keys.append(key)
            self[key] = value


def duplicate_fields(body: bytes) -> list[str]:
    """Return the paths of the duplicate fields in a JSON body."""
    has_duplicates = False

    def to_object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        nonlocal has_duplicates
        checkpoint()
        plain = dict(pairs)
        if len(plain) == len(pairs):
            return plain
        has_duplicates = True
        return _WithDuplicates(pairs)

    # Leave integers as strings: they are unused, and Python refuses to parse thousands of digits.
    value = json.loads(body, object_pairs_hook=to_object, parse_int=str)
    return format_paths(_duplicate_paths(value, Path())) if has_duplicates else []


def _duplicate_paths(value: Any, path: Path) -> Iterator[Path]:
    checkpoint()
    if isinstance(value, _WithDuplicates):
        yield from map(path.field, value.duplicate_keys)
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _duplicate_paths(item, path.field(key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _duplicate_paths(item, path.item(index))
