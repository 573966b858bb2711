"""Reads a process's output ahead of a slow client when the process has exited.

Docker waits two seconds for the output of a process that has exited, then drops the rest and reports a normal end. The
rest is only what the pipes and sockets hold, so it fits in memory.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable

type _Chunk = tuple[int, bytes]

_MAX_QUEUED = 1 << 20
_MAX_QUEUED_AFTER_EXIT = 16 << 20
_POLL_SECONDS = 0.25


class ReadAhead:
    """Queues ``output``. While the consumer holds it up, polls ``has_exited``, and reads on once that is true."""

    def __init__(self, output: AsyncIterator[_Chunk], has_exited: Callable[[], Awaitable[bool]]) -> None:
        self._has_exited = has_exited
        self._queue: deque[_Chunk] = deque()
        self._size = 0
        self._arrived = asyncio.Event()
        self._consumed = asyncio.Event()
        self._filling = asyncio.create_task(self._fill(output))
        self._filling.add_done_callback(lambda _task: self._arrived.set())

    async def chunks(self) -> AsyncIterator[_Chunk]:
        """Yield the output until it ends or :meth:`close` is called, then raise its error if it had one."""
        while self._queue or not self._filling.done():
            if not self._queue:
                self._arrived.clear()
                await self._arrived.wait()
                continue
            chunk = self._queue.popleft()
            self._size -= len(chunk[1])
            self._consumed.set()
            yield chunk
        if not self._filling.cancelled():
            self._filling.result()

    def close(self) -> None:
        self._filling.cancel()

    async def _fill(self, output: AsyncIterator[_Chunk]) -> None:
        loop = asyncio.get_running_loop()
        limit = _MAX_QUEUED
        next_poll = loop.time() + _POLL_SECONDS
        async for chunk in output:
            self._queue.append(chunk)
            self._size += len(chunk[1])
            self._arrived.set()
            while self._size > limit:
                if loop.time() >= next_poll:
                    limit = _MAX_QUEUED_AFTER_EXIT if await self._has_exited() else _MAX_QUEUED
                    next_poll = loop.time() + _POLL_SECONDS
                    continue
                self._consumed.clear()
                timer = loop.call_later(_POLL_SECONDS, self._consumed.set)
                await self._consumed.wait()
                timer.cancel()
