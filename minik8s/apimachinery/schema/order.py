"""Sorts the messages about unknown and duplicate fields by their place in the body, as Go's JSON decoder finds them."""

import json
import re
from typing import Any

#: Maps each key of a JSON object to the index of its first and last occurrence, and its value.
type _Members = dict[str, tuple[int, int, Any]]
_MAX_INDEX_DIGITS = 9
_SEPARATOR = re.compile(r"[.\[\]]")


def in_body_order(body: bytes, messages: list[str]) -> list[str]:
    """Sort messages such as ``unknown field "spec.a"`` and ``duplicate field "spec.b"`` about a valid JSON body."""
    root = json.loads(body, object_pairs_hook=_members, parse_int=str)
    return sorted(messages, key=lambda message: _position(root, message))


def _members(pairs: list[tuple[str, Any]]) -> _Members:
    members: _Members = {}
    for index, (key, value) in enumerate(pairs):
        first = members[key][0] if key in members else index
        members[key] = first, index, value
    return members


def _position(value: Any, message: str) -> list[int]:
    """Return the indexes that lead to a message's field. A key with a dot in it gets the position of its parent."""
    kind, _, path = message.removesuffix('"').partition(' field "')
    position = []
    steps = _SEPARATOR.split(path)
    for number, step in enumerate(steps, 1):
        if not step:
            continue
        is_index = step.isdecimal() and len(step) <= _MAX_INDEX_DIGITS
        if isinstance(value, list) and is_index and int(step) < len(value):
            position.append(int(step))
            value = value[position[-1]]
        elif isinstance(value, dict) and step in value:
            first, last, value = value[step]
            # An unknown field is reported where it first appears, a duplicate where it is repeated.
            is_unknown_field = kind == "unknown" and number == len(steps)
            position.append(first if is_unknown_field else last)
        else:
            break
    return position
