"""Remembering what was computed from a client's text, without letting clients say how much is remembered."""

from collections.abc import Callable
from functools import lru_cache, wraps
from typing import TypeVar

Result = TypeVar("Result")
_LONGEST = 256


def remembered(count: int) -> Callable[[Callable[[str], Result]], Callable[[str], Result]]:
    """``lru_cache`` for a function of one text. Long texts are computed every time: a few thousand of them fill a machine's memory."""

    def decorate(function: Callable[[str], Result]) -> Callable[[str], Result]:
        known = lru_cache(count)(function)

        @wraps(function)
        def remembering(text: str) -> Result:
            return known(text) if len(text) <= _LONGEST else function(text)

        return remembering

    return decorate
