"""Waits for a condition, an event or a task. Upstream: ``wait.PollUntilContextTimeout``.

Times are in seconds, and a ``timeout`` of None never expires. The caller says what did not happen::

    if not wait.until(path.exists, 10):
        raise ClusterError(f"{path} was not created")
"""

import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from typing import TYPE_CHECKING, Any, override

from minik8s.util.world import current_world

if TYPE_CHECKING:
    import asyncio  # short commands do without it

_INTERVAL = 0.05
#: Seconds that a cancelled task has to end.
CANCEL_TIMEOUT = 10.0


def attempts(timeout: float | None, interval: float = _INTERVAL) -> Iterator[None]:
    """Yield at once and after each interval, for a loop that retries.

    The last attempt begins after the timeout, so that a process that was paused does not give up on an old result.
    """
    began = time.monotonic()
    while timeout is None or time.monotonic() - began < timeout:
        yield
        time.sleep(interval)
    yield


class AsyncAttempts(AsyncIterator[None]):
    """Like :func:`attempts`, for ``async for``. A command passes its client's ``sleep``, which needs no event loop.

    ``interval`` may be a function of the seconds so far. This is no generator, because leaving one early starts a task
    that closes it.
    """

    def __init__(
        self,
        timeout: float | None,
        interval: float | Callable[[float], float] = _INTERVAL,
        sleep: Callable[[float], Awaitable[None]] | None = None,
    ) -> None:
        if sleep is None:
            import asyncio  # noqa: PLC0415

            sleep = asyncio.sleep
        self._now = current_world().monotonic
        self._began = self._now()
        self._timeout = timeout
        self._interval = interval
        self._sleep = sleep
        self._has_begun = False
        self._has_expired = False

    @override
    async def __anext__(self) -> None:
        if self._has_expired:
            raise StopAsyncIteration
        if self._has_begun:
            interval = self._interval
            await self._sleep(interval(self._now() - self._began) if callable(interval) else interval)
        self._has_begun = True
        self._has_expired = self._timeout is not None and self._now() - self._began >= self._timeout


def until[T](condition: Callable[[], T], timeout: float | None, interval: float = _INTERVAL) -> T | None:
    """Return the condition's first true result, or None after the timeout."""
    for _ in attempts(timeout, interval):
        if result := condition():
            return result
    return None


async def until_async(
    condition: Callable[[], Awaitable[object] | bool], timeout: float | None, interval: float = _INTERVAL
) -> bool:
    """Return whether the condition became true in time. The timeout also cancels a condition that is a coroutine."""
    import asyncio  # noqa: PLC0415

    try:
        async with asyncio.timeout(timeout) as limit:
            while True:
                result = condition()
                if await result if isinstance(result, Awaitable) else result:
                    return True
                await asyncio.sleep(interval)
    except TimeoutError:
        if not limit.expired():
            raise
        return False


async def within[T](work: Awaitable[T], timeout: float | None) -> T:
    """Return the result of ``work``, or cancel it and raise TimeoutError.

    Unlike ``asyncio.wait_for``, this starts the work also if no time is left, and so returns a result that is ready.
    """
    import asyncio  # noqa: PLC0415

    async with asyncio.timeout(timeout):
        return await work


async def for_event(event: asyncio.Event, timeout: float | None) -> bool:
    """Return whether the event was set in time."""
    try:
        return await within(event.wait(), timeout)
    except TimeoutError:
        return False


async def first[T](*work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """Run coroutines until one ends, cancel the others, and return its task. In a tie, the earlier argument wins."""
    import asyncio  # noqa: PLC0415

    tasks = [asyncio.ensure_future(coroutine) for coroutine in work]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return next(task for task in tasks if task in done)
    finally:
        await cancel(*tasks)


async def cancel(*tasks: asyncio.Future[Any]) -> bool:
    """Cancel tasks, discard their results, and return whether all have ended within ``CANCEL_TIMEOUT``.

    A cancellation can be lost: an exception in a ``finally`` replaces it, and a retry loop catches that exception.
    Such a task is logged, cancelled once more, and left behind.
    """
    import asyncio  # noqa: PLC0415

    if not tasks:
        return True
    for task in tasks:
        task.cancel()
        task.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
    try:
        _, pending = await asyncio.wait(tasks, timeout=CANCEL_TIMEOUT)
    except asyncio.CancelledError:
        await cancel(*tasks)
        raise
    for task in pending:
        logging.getLogger(__name__).warning("not ended %g s after its cancellation: %r", CANCEL_TIMEOUT, task)
        task.cancel()
    return not pending
