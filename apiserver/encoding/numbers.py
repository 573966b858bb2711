"""Writes whole numbers without a fraction, as Go does. Its decoder refuses ``3.0`` for an integer."""

import re

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.util.formats import jsonvalue

#: How a number such as ``3.0`` ends inside an encoded object.
_WHOLE_FLOAT = re.compile(rb"\.0[,\]}]")


def without_whole_floats(obj: Object) -> Object:
    """Like ``jsonvalue.with_integers``, but return the object itself, quickly, if it has no number such as ``3.0``."""
    return jsonvalue.with_integers(obj) if _WHOLE_FLOAT.search(orjson.dumps(obj)) else obj


def has_whole_floats(obj: Object) -> bool:
    """Return whether an object has a number such as ``3.0``."""
    rewritten = without_whole_floats(obj)
    return rewritten is not obj and orjson.dumps(rewritten) != orjson.dumps(obj)  # a string can look like one
