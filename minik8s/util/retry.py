"""The two retry loops: until a call succeeds, and for good. Upstream: ``retry.OnError`` and ``wait.Until``.

``report`` gets each error of the given types. It logs the error, or raises to end the loop::

    kinds = await retry.on_error(discover, TransportError, lambda error: retries.failed("discovery", error), 0.2)
"""

import asyncio
import itertools
from collections.abc import Awaitable, Callable
from typing import NoReturn

from minik8s.util.backoff import Backoff


async def on_error[E: Exception, T](
    work: Callable[[], Awaitable[T]],
    errors: type[E] | tuple[type[E], ...],
    report: Callable[[E], object],
    delay: float | Backoff,
) -> T:
    """Return the first result of ``work``. After each failure, wait for ``delay`` seconds."""
    delays = delay.delays() if isinstance(delay, Backoff) else itertools.repeat(delay)
    while True:
        try:
            return await work()
        except errors as error:
            report(error)
        await asyncio.sleep(next(delays))


async def forever[E: Exception](
    work: Callable[[], Awaitable[object]],
    errors: type[E] | tuple[type[E], ...],
    report: Callable[[E], object],
    period: float,
    *,
    delay: float | Backoff | None = None,
    wait_first: bool = False,
) -> NoReturn:
    """Repeat ``work``, with a pause of ``period`` seconds. A ``delay`` replaces that pause after a failure."""
    if wait_first:
        await asyncio.sleep(period)
    while True:
        await on_error(work, errors, report, period if delay is None else delay)
        await asyncio.sleep(period)
