"""Finds duplicates in lists that clients send."""

from collections.abc import Hashable, Iterable


def repeated(values: Iterable[Hashable]) -> list[bool]:
    """Return, for each value, whether it occurred earlier. Takes linear time, because the client controls the list's
    length.
    """
    seen: set[Hashable] = set()
    is_duplicate = []
    for value in values:
        is_duplicate.append(value in seen)
        seen.add(value)
    return is_duplicate
