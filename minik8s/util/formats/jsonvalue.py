"""The equality of JSON values. Use it instead of ``==``, ``in`` and sets wherever a value's type is not fixed.

Python takes ``1`` for ``True`` and ``0`` for ``False``, at any depth. In JSON a boolean is never a number. Numbers are
compared by value: ``3.0`` equals ``3``, because Go writes both as ``3``. The order of an object's keys does not count.
"""

from collections.abc import Hashable, Iterable
from typing import Any

from minik8s.util.preemption import checkpoint

_MAX_INT64 = (1 << 63) - 1


def equal(a: Any, b: Any) -> bool:
    """Return whether two JSON values are the same. A tuple, such as a record of values, counts like a list."""
    return a is b or (a == b and _booleans_match(a, b))


def _booleans_match(a: Any, b: Any) -> bool:
    """Return whether two values for which ``==`` holds have their booleans in the same places."""
    if isinstance(a, dict):
        checkpoint()
        for name, item in a.items():  # noqa: SIM110 (a generator is slower, and this runs on every write)
            if type(item) is not str and item is not b[name] and not _booleans_match(item, b[name]):
                return False
        return True
    if isinstance(a, (list, tuple)):
        for item, other in zip(a, b, strict=True):
            if type(item) is not str and item is not other and not _booleans_match(item, other):
                return False
        return True
    return (type(a) is bool) is (type(b) is bool)


def contains(values: Iterable[Any], value: Any) -> bool:
    """Return whether one of ``values`` equals ``value``."""
    return any(equal(value, other) for other in values)


def key(value: Any) -> Hashable:
    """Return a key for sets and dicts. Two values have the same key exactly if they are equal."""
    if isinstance(value, dict):
        checkpoint()
        return frozenset((name, key(item)) for name, item in value.items())
    if isinstance(value, list):
        return tuple(map(key, value))
    return (bool, value) if type(value) is bool else value


def with_integers(value: Any) -> Any:
    """Return a copy in which whole numbers are integers, as in what Go writes. Go refuses ``3.0`` for an integer."""
    if isinstance(value, dict):
        checkpoint()
        return {name: with_integers(item) for name, item in value.items()}
    if isinstance(value, list):
        return [with_integers(item) for item in value]
    return int(value) if type(value) is float and value.is_integer() and abs(value) <= _MAX_INT64 else value
