"""A clock that advances only while the event loop is idle, so that machine load cannot delay a test's short timers."""

import asyncio
import functools
import selectors
from collections.abc import Awaitable, Callable
from typing import Any

from minik8s.util.world import World, enter


class _Selector(selectors.DefaultSelector):
    waited = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        ready = super().select(timeout) or super().select(0)  # an interrupted wait may not have polled
        if timeout and not ready:
            self.waited += timeout
        return ready


class _Loop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        self._counting = _Selector()
        super().__init__(self._counting)

    def time(self) -> float:
        return self._counting.waited


class _World(World):
    def monotonic(self) -> float:
        return asyncio.get_running_loop().time()


def steady(test: Callable[..., Awaitable[None]]) -> Callable[..., None]:
    """Run an async test in its own event loop on the idle-time clock. It may not use threads, processes or async fixtures."""

    async def entered(fixtures: dict[str, Any]) -> None:
        enter(_World())
        await test(**fixtures)

    @functools.wraps(test)
    def run(**fixtures: Any) -> None:
        with asyncio.Runner(loop_factory=_Loop) as runner:
            runner.run(entered(fixtures))

    return run
