"""Reads JSON as Go's ``encoding/json`` reads it into structs, for documents that Go programs read too.

- A struct's field names match in any case. A map's keys are data, and stay as they are.
- Of two spellings the later counts, and two objects are merged. A later ``null`` empties only a list or a map.
- Each invalid byte, and each half of a surrogate pair, becomes U+FFFD.

A *shape* describes the Go type: ``{"Name": shape}`` is a struct, ``{"*": shape}`` a map, ``[shape]`` a list, and None
anything else. Fields that a shape lacks are kept. Checking the values' types is left to the caller.

Kubernetes' own objects are case-sensitive, also in the answers of webhooks and exec plugins.
"""

import json
import re
from collections.abc import Iterable
from typing import Any, NoReturn

_SURROGATE = re.compile("[\ud800-\udfff]")


class _Members(tuple[tuple[str, Any], ...]):
    """The members of a JSON object in their order, with those that are repeated."""

    __slots__ = ()


def fields(*names: str, **shapes: Any) -> dict[str, Any]:
    """Return the shape of a struct. ``names`` are its fields that hold no struct or map."""
    return dict.fromkeys(names) | shapes


def loads(data: bytes, shape: Any) -> Any:
    """Parse JSON, and spell the names of fields as ``shape`` does. Raises ValueError."""
    text = data.decode(errors="surrogateescape")
    try:
        return respelled(
            json.loads(text, object_pairs_hook=_Members, parse_int=_integer, parse_constant=_refuse), shape
        )
    except RecursionError:
        raise ValueError("it is nested too deeply") from None


def respelled(value: Any, shape: Any, earlier: Any = None) -> Any:
    """Return a copy of a parsed value with the field names of ``shape``. ``earlier`` is its field's last value."""
    if isinstance(value, _Members | dict):
        members = value.items() if isinstance(value, dict) else value
        return _object(members, shape if isinstance(shape, dict) else {}, earlier if isinstance(earlier, dict) else {})
    if isinstance(value, list):
        return [respelled(item, shape[0] if isinstance(shape, list) else None) for item in value]
    if value is None:
        is_map = isinstance(shape, dict) and "*" in shape
        return None if is_map or isinstance(earlier, list) else earlier
    return _SURROGATE.sub("\ufffd", value) if isinstance(value, str) else value


def _object(members: Iterable[tuple[str, Any]], shape: dict[str, Any], earlier: dict[str, Any]) -> dict[str, Any]:
    names = {name.casefold(): name for name in shape if name != "*"}
    result = dict(earlier)
    for key, value in members:
        if name := names.get(key.casefold()):
            result[name] = respelled(value, shape[name], result.get(name))
        else:
            result[_SURROGATE.sub("\ufffd", key)] = respelled(value, shape.get("*"))
    return result


def _integer(text: str) -> int | float:
    return int(text) if -(1 << 63) <= int(text) < 1 << 64 else float(text)


def _refuse(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a JSON value")
