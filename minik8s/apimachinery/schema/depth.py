"""How deep a value may be nested, and how many objects it may have.

Go's decoder refuses what is deeper than 10,000. Nobody writes that, and Python's stack and orjson's encoder end far earlier,
so the limit is drawn here, once and on the way in, where it is the client's error.
"""

from typing import Any

import orjson

MAX_DEPTH = 200
TOO_DEEP = "exceeded max depth"
#: orjson encodes this many levels and no more.
_ENCODABLE = 254


#: Three bytes of JSON make an object, which then gets its defaults and is judged field by field: a million take half a minute.
MAX_OBJECTS = 50_000
TOO_MANY = "too many objects"


def too_many(value: Any, text: bytes | None = None) -> bool:
    """Whether the value has more objects than that; ``text`` is its JSON, which mostly rules it out at a glance."""
    if text is not None and text.count(b"{") <= MAX_OBJECTS:
        return False
    count, left = 0, [value]
    while left and count <= MAX_OBJECTS:
        item = left.pop()
        if type(item) is dict:
            count += 1
            item = item.values()
        elif type(item) is not list:
            continue
        left.extend(v for v in item if type(v) is dict or type(v) is list)
    return count > MAX_OBJECTS


def too_deep(value: Any, text: bytes | None = None) -> bool:
    """Whether something in the value is deeper than the limit; ``text`` is its JSON, which mostly rules it out at a glance."""
    if text is not None and text.count(b"[") + text.count(b"{") <= MAX_DEPTH:
        return False
    for _ in range(_ENCODABLE - MAX_DEPTH):
        value = [value]
    try:
        orjson.dumps(value)
    except orjson.JSONEncodeError:  # what came out of JSON has no other reason
        return True
    return False
