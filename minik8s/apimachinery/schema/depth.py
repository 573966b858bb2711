"""Limits on the nesting depth and object count of request bodies.

Go allows a depth of 10,000, but Python's stack and orjson's encoder fail far earlier. The limit is enforced once, on
input, where it can be reported as a client error.
"""

from typing import Any

import orjson

from minik8s.util.preemption import checkpoint

MAX_DEPTH = 200
TOO_DEEP = "exceeded max depth"
#: orjson encodes this many levels and no more.
_ENCODABLE = 254


#: As many as fit into the 1.5 MiB that the store takes, at three bytes each. Refusing more saves validating them.
#: Those in ``managedFields`` do not count: the server adds one for every field.
MAX_OBJECTS = 524_288
TOO_MANY = "too many objects"


def too_many(value: Any, text: bytes | None = None) -> bool:
    """Report whether a value has over ``MAX_OBJECTS`` objects. Passing its JSON as ``text`` enables a fast path."""
    if text is not None and text.count(b"{") <= MAX_OBJECTS:
        return False
    count = 0
    pending = [value]
    while pending and count <= MAX_OBJECTS:
        checkpoint()
        item = pending.pop()
        if type(item) is dict:
            count += 1
            item = (child for name, child in item.items() if name != "fieldsV1")
        elif type(item) is not list:
            continue
        pending.extend(child for child in item if type(child) is dict or type(child) is list)
    return count > MAX_OBJECTS


def too_deep(value: Any, text: bytes | None = None) -> bool:
    """Report whether a value is nested deeper than ``MAX_DEPTH``. Passing its JSON as ``text`` enables a fast path."""
    if text is not None and text.count(b"[") + text.count(b"{") <= MAX_DEPTH:
        return False
    # Wrap the value so that orjson reaches its own limit exactly when the value exceeds ours.
    for _ in range(_ENCODABLE - MAX_DEPTH):
        value = [value]
    try:
        orjson.dumps(value)
    except orjson.JSONEncodeError:  # for parsed JSON, depth is the only possible cause
        return True
    return False
