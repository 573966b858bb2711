"""Sorts the messages about unknown and duplicate fields by their place in the body, as Go's JSON decoder finds them."""

import json
import re
from typing import Any

#: Maps each key of a JSON object to the index of its first and last occurrence, and its value.
_Members = dict[str, tuple[int, int, Any]]
_STEP = re.compile(r"[^.\[\]]+")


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
    for step in _STEP.finditer(path):
        if isinstance(value, list) and step[0].isdecimal() and len(step[0]) < 10 and int(step[0]) < len(value):
            position.append(int(step[0]))
            value = value[position[-1]]
        elif isinstance(value, dict) and step[0] in value:
            first, last, value = value[step[0]]
            position.append(first if kind == "unknown" and step.end() == len(path) else last)
        else:
            break
    return position
