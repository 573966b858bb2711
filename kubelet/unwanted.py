"""Lets a runtime drop queued work for a pod that has been deleted meanwhile.

Cancelling the call would not do: an engine goes on with a request that it has received, and what it creates would be
left behind. So a runtime with a queue runs the caller's check at the moment when a request's turn comes.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_check: ContextVar[Callable[[], None]] = ContextVar("check", default=lambda: None)


@contextmanager
def dropped_by(check: Callable[[], None]) -> Iterator[None]:
    """Run ``check`` now, and offer it to the runtime in the block. It raises if the work is no longer wanted."""
    check()
    token = _check.set(check)
    try:
        yield
    finally:
        _check.reset(token)


def current_check() -> Callable[[], None]:
    """Return the caller's check, which any thread may run."""
    return _check.get()
