"""The audit webhook backend: buffers events and posts them as ``EventList`` objects (upstream's ``batch`` mode)."""

import asyncio
import logging
from collections import deque

import orjson

from minik8s.apiserver.genericwebhook import GenericWebhook, WebhookError

log = logging.getLogger(__name__)
#: The buffer size in events (upstream's default). Further events are dropped, and that is logged.
MOST_WAITING = 10_000
#: Events may contain whole objects, so the buffer and each batch are also limited in bytes.
_BYTES_WAITING = 64 << 20
_BYTES_POSTED = 10 << 20


class BatchingWebhookBackend:
    """Posts buffered audit events once there are ``size`` of them, or ``seconds`` after the first."""

    def __init__(self, server: GenericWebhook, size: int, seconds: float) -> None:
        self._server = server
        self._size = max(size, 1)
        self._seconds = seconds
        self._waiting: deque[bytes] = deque()
        self._bytes = 0
        self._enough = asyncio.Event()
        self._posting: asyncio.Task[None] | None = None

    def write(self, line: bytes) -> None:
        """Buffer one JSON event. Raises OSError if the buffer is full."""
        if len(self._waiting) >= MOST_WAITING or self._bytes + len(line) > _BYTES_WAITING:
            raise OSError(f"{len(self._waiting)} events are already buffered for the audit webhook")
        self._waiting.append(line)
        self._bytes += len(line)
        if len(self._waiting) >= self._size:
            self._enough.set()
        if self._posting is None or self._posting.done():
            self._posting = asyncio.get_running_loop().create_task(self._post())

    async def _post(self) -> None:
        while self._waiting:
            try:
                async with asyncio.timeout(self._seconds):
                    await self._enough.wait()
            except TimeoutError:
                pass  # send a partial batch
            batch = self._batch()
            if len(self._waiting) < self._size:
                self._enough.clear()
            events = [orjson.Fragment(line) for line in batch]
            try:
                await self._server.post(
                    {"kind": "EventList", "apiVersion": "audit.k8s.io/v1", "metadata": {}, "items": events}
                )
            except WebhookError as error:
                log.error("%d audit events were dropped: %s", len(batch), error)

    def _batch(self) -> list[bytes]:
        """Take the next batch of at least one event from the buffer."""
        batch = list[bytes]()
        size = 0
        while (
            self._waiting and len(batch) < self._size and (not batch or size + len(self._waiting[0]) <= _BYTES_POSTED)
        ):
            batch.append(self._waiting.popleft())
            size += len(batch[-1])
        self._bytes -= size
        return batch
