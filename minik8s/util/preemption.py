"""Preemption points: the places at which long synchronous code may be suspended so that other requests can run.

Code whose work grows with its input calls ``checkpoint`` as it goes. That does nothing unless the API server runs the
code in time slices (``apiserver.timeslice``). Like an ``await``, it must not be reached while shared state is half
changed, or while a module is being imported.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from time import monotonic

_deadline = 0.0
_suspend: Callable[[], None] | None = None


def checkpoint() -> None:
    """Suspend the caller if it runs in time slices and has used up the current one."""
    suspend = _suspend
    if suspend is not None and monotonic() > _deadline:
        suspend()


def checkpointed[T](items: Iterable[T]) -> Iterator[T]:
    """Yield the items, with a checkpoint before each."""
    for item in items:
        checkpoint()
        yield item


def preempt_at(deadline: float, suspend: Callable[[], None] | None) -> None:
    """Make checkpoints call ``suspend`` from the monotonic time ``deadline`` on. None turns them off."""
    global _deadline, _suspend
    _deadline = deadline
    _suspend = suspend


@contextmanager
def uninterrupted() -> Iterator[None]:
    """Turn checkpoints off inside the block."""
    suspend = _suspend
    preempt_at(_deadline, None)
    try:
        yield
    finally:
        preempt_at(_deadline, suspend)
