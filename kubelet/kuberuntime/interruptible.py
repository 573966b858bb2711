"""Cancels slow steps of a pod's start-up when the pod must terminate."""

import asyncio
from collections.abc import Awaitable
from typing import Any


class Interrupted(Exception):
    """A step was cancelled because the pod must terminate."""


class Interruptible:
    """Awaits long steps (a pull, a mount) that must end at once when the pod is to be terminated.

    Like ``asyncio.timeout``, it runs a step in the caller's task and interrupts it by cancelling that task.
    """

    def __init__(self) -> None:
        self._interrupted = False
        self._running: list[asyncio.Task[Any]] = []

    @property
    def interrupted(self) -> bool:
        """Whether :meth:`interrupt` was called."""
        return self._interrupted

    def interrupt(self) -> None:
        """Make the running step, and every later one, raise Interrupted."""
        if not self._interrupted:
            self._interrupted = True
            for task in self._running:
                task.cancel()

    def check(self) -> None:
        """Raise Interrupted if :meth:`interrupt` was called. Any thread may call this."""
        if self._interrupted:
            raise Interrupted

    async def __call__(self, step: Awaitable[Any]) -> Any:
        """Await ``step`` and return its result. Raises Interrupted if :meth:`interrupt` is or was called."""
        if self._interrupted:
            if asyncio.iscoroutine(step):
                step.close()
            raise Interrupted
        task = asyncio.current_task()
        assert task is not None
        self._running.append(task)
        try:
            return await step
        except asyncio.CancelledError:
            if self.interrupted and task.cancelling() == 1:  # otherwise the worker itself is being stopped
                raise Interrupted from None
            raise
        finally:
            self._running.remove(task)
            if self.interrupted:
                task.uncancel()
