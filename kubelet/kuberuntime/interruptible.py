"""Cancels slow steps of a pod's start-up when the pod must terminate."""

import asyncio
from collections.abc import Awaitable
from typing import Any


class Interrupted(Exception):
    """A step was cancelled because the pod must terminate."""


class Interruptible:
    """Awaits long steps (a pull, a hook) that must end at once when the pod is to be terminated."""

    def __init__(self) -> None:
        self._event = asyncio.Event()

    @property
    def interrupted(self) -> bool:
        return self._event.is_set()

    def interrupt(self) -> None:
        self._event.set()

    async def __call__(self, step: Awaitable[Any]) -> Any:
        if self._event.is_set():
            if asyncio.iscoroutine(step):
                step.close()
            raise Interrupted
        work = asyncio.ensure_future(step)
        stop = asyncio.ensure_future(self._event.wait())
        try:
            await asyncio.wait((work, stop), return_when=asyncio.FIRST_COMPLETED)
            if not work.done():
                raise Interrupted
            return work.result()
        finally:
            stop.cancel()
            if not work.done():
                work.cancel()
                await asyncio.gather(work, return_exceptions=True)
