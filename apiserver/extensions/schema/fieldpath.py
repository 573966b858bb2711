"""Resolves paths into a schema: a CEL rule's ``fieldPath`` and a selectable field's ``jsonPath``."""

import re
from collections.abc import Iterator

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema.path import Path

_TOKEN = re.compile(r"[.\[\]]|'.*?(?:(?<!\\)'|\Z)|[^.\[\]]+", re.DOTALL)
_ESCAPES = {"a": "\a", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v", "\\": "\\", "'": "'"}


def find_field(schema: Object, path: str, *, brackets: bool = True) -> tuple[str, Object]:
    """Resolve a path and return its normal form and schema: ``.spec.limits['cpu']`` gives ``spec.limits[cpu]``.

    ``brackets`` allows names in brackets. Raise ValueError with upstream's message.
    """
    tokens = _tokens(path)
    resolved = Path()
    for token in tokens:
        if token == ".":
            name = _next(tokens)
        elif token == "[":
            if not brackets:
                raise ValueError("array notation is not allowed")
            name = _unquoted(_next(tokens))
        else:
            raise ValueError(f"expected [ or . but got: {token}")

        if "properties" in schema:
            if name not in schema["properties"]:
                raise ValueError("does not refer to a valid field")
            resolved = resolved.field(name)
            schema = schema["properties"][name]
        elif (extra := schema.get("additionalProperties")) is not None:
            resolved = resolved.key(name)
            schema = extra if isinstance(extra, dict) else {}
        else:
            raise ValueError("does not refer to a valid field")
        if token == "[" and (end := _next(tokens)) != "]":
            raise ValueError(f"expected ] but got {end}")
    return str(resolved), schema


def _tokens(path: str) -> Iterator[str]:
    position = 0
    while match := _TOKEN.match(path, position):
        yield match[0]
        position = match.end()


def _next(tokens: Iterator[str]) -> str:
    token = next(tokens, None)
    if token is None:
        raise ValueError("unexpected end of JSON path")
    return token


def _unquoted(token: str) -> str:
    if len(token) < 2 or not (token.startswith("'") and token.endswith("'")):
        raise ValueError(f"expected single quoted string but got {token}")
    return re.sub(r"\\(.)", _unescaped, token[1:-1])


def _unescaped(match: re.Match[str]) -> str:
    if match[1] not in _ESCAPES:
        raise ValueError(f"invalid string literal: invalid escape char {match[0]}")
    return _ESCAPES[match[1]]
