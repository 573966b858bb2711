"""Shows what an update changes in an immutable spec.

Upstream compares lines, at quadratic cost. This compares fields, and names each by its path.
"""

from collections.abc import Iterator
from itertools import islice, zip_longest
from typing import Any

import orjson

from minik8s.util.formats import jsonvalue

_MAX_LINES = 40
_MAX_LINE_LENGTH = 300


def diff(old: Any, new: Any, path: str) -> str:
    """Return a ``-`` line with the old value and a ``+`` line with the new one, for each field that differs."""
    lines = list(islice(_lines(old, new, path), _MAX_LINES + 1))
    if len(lines) > _MAX_LINES:
        lines[-1] = "..."
    return "".join(f"{_shortened(line)}\n" for line in lines)


def _lines(old: Any, new: Any, path: str) -> Iterator[str]:
    if jsonvalue.equal(old, new):
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for name in sorted(old.keys() | new.keys()):
            yield from _lines(old.get(name), new.get(name), f"{path}.{name}")
    elif isinstance(old, list) and isinstance(new, list):
        for index, (before, after) in enumerate(zip_longest(old, new)):
            yield from _lines(before, after, f"{path}[{index}]")
    else:
        for sign, value in (("-", old), ("+", new)):
            if value is not None:
                yield f"{sign} {path}: {orjson.dumps(value).decode()}"


def _shortened(line: str) -> str:
    return line if len(line) <= _MAX_LINE_LENGTH else f"{line[:_MAX_LINE_LENGTH]}..."
