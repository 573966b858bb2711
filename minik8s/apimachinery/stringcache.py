"""A cache for functions of client-supplied strings, with a bound on the memory that clients can make it use."""

from collections.abc import Callable
from functools import lru_cache, wraps

_MAX_CACHED_LENGTH = 256
_clears: list[Callable[[], None]] = []


def expiring_cache[Result](count: int) -> Callable[[Callable[..., Result]], Callable[..., Result]]:
    """Return an ``lru_cache`` decorator whose cache is emptied by ``clear``."""

    def decorate(function: Callable[..., Result]) -> Callable[..., Result]:
        cached = lru_cache(count)(function)
        _clears.append(cached.cache_clear)
        return cached

    return decorate


def string_cache[Result](count: int) -> Callable[[Callable[[str], Result]], Callable[[str], Result]]:
    """Return an ``lru_cache`` decorator for a function of one string. Long strings bypass the cache, to bound its
    memory.
    """

    def decorate(function: Callable[[str], Result]) -> Callable[[str], Result]:
        cached = expiring_cache(count)(function)

        @wraps(function)
        def wrapper(text: str) -> Result:
            return cached(text) if len(text) <= _MAX_CACHED_LENGTH else function(text)

        return wrapper

    return decorate


def clear() -> None:
    """Empty all caches of this module."""
    for clear_cache in _clears:
        clear_cache()
