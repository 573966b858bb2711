"""Rate-limits rule syncs: the first change syncs at once, and later ones wait in proportion to a sync's duration.

Upstream: ``BoundedFrequencyRunner``.
"""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable

from minik8s.proxy.program import ProgramError
from minik8s.util.backoff import Backoff

log = logging.getLogger(__name__)

_MIN_PERIOD = 0.05
_MAX_PERIOD = 1.0
#: The pause after a sync, as a multiple of its duration. It is cut to ``_MAX_PERIOD``, but never below that duration.
_PAUSE_FACTOR = 5
MAX_RETRY = 30.0
_BACKOFF = Backoff(1.0, cap=MAX_RETRY)


async def run_bounded_frequency(
    trigger: Callable[[], Awaitable[None]], write: Callable[[], Awaitable[None]], failed: Callable[[], None]
) -> None:
    """Repeatedly await ``trigger()`` and then ``write()``, with a pause between writes, until cancelled.

    If ``write`` raises ProgramError or OSError, ``failed`` is called and the loop backs off. ``failed`` must make
    the next ``trigger()`` return, so that the write is retried.
    """
    delays = _BACKOFF.delays()
    while True:
        await trigger()
        started = time.monotonic()
        try:
            await write()
        except (ProgramError, OSError) as error:
            retry = next(delays)
            log.error("failed to sync rules, retrying in %g s: %s", retry, error)
            failed()
            await asyncio.sleep(retry)
            continue
        delays = _BACKOFF.delays()
        took = time.monotonic() - started
        await asyncio.sleep(max(min(took * _PAUSE_FACTOR, _MAX_PERIOD), _MIN_PERIOD, took))
