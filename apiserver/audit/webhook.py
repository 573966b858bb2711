"""The audit webhook backend: buffers events and posts them as ``EventList`` objects (upstream's ``batch`` mode)."""

import asyncio
import logging
from collections import deque

import orjson

from minik8s.apiserver.webhooks.generic import GenericWebhook, WebhookError
from minik8s.util import wait

log = logging.getLogger(__name__)
#: The buffer size in events (upstream's default). Further events are dropped, and that is logged.
MAX_BUFFERED_EVENTS = 10_000
#: Events may contain whole objects, so the buffer and each batch are also limited in bytes.
_MAX_BUFFERED_BYTES = 64 << 20
_MAX_BATCH_BYTES = 10 << 20


class BatchingWebhookBackend:
    """Posts buffered audit events once there are ``size`` of them, or ``seconds`` after the first."""

    def __init__(self, server: GenericWebhook, size: int, seconds: float) -> None:
        self._server = server
        self._batch_size = max(size, 1)
        self._max_wait = seconds
        self._buffer: deque[bytes] = deque()
        self._buffered_bytes = 0
        self._batch_ready = asyncio.Event()
        self._posting: asyncio.Task[None] | None = None
        self._in_flight = 0

    def write(self, line: bytes) -> None:
        """Buffer one JSON event. Raises OSError if the buffer is full."""
        if len(self._buffer) >= MAX_BUFFERED_EVENTS or self._buffered_bytes + len(line) > _MAX_BUFFERED_BYTES:
            raise OSError(f"{len(self._buffer)} events are already buffered for the audit webhook")
        self._buffer.append(line)
        self._buffered_bytes += len(line)
        if len(self._buffer) >= self._batch_size:
            self._batch_ready.set()
        if self._posting is None or self._posting.done():
            self._posting = asyncio.get_running_loop().create_task(self._post())

    def stop_batching(self) -> None:
        """Post what is buffered, and all later events, without waiting for a full batch."""
        self._max_wait = 0.0
        self._batch_ready.set()

    async def shutdown(self, seconds: float) -> None:
        """Post the remaining events within ``seconds``, and log how many were left. Upstream: ``Shutdown``."""
        self.stop_batching()
        if self._posting is None:
            return
        await asyncio.wait([self._posting], timeout=seconds)
        if left := self._in_flight + len(self._buffer):
            log.error("%d audit events were dropped: the webhook did not take them before the shutdown", left)
        await wait.cancel(self._posting)

    async def _post(self) -> None:
        while self._buffer:
            try:
                async with asyncio.timeout(self._max_wait):
                    await self._batch_ready.wait()
            except TimeoutError:
                pass  # send a partial batch
            batch = self._take_batch()
            if len(self._buffer) < self._batch_size:
                self._batch_ready.clear()
            events = [orjson.Fragment(line) for line in batch]
            self._in_flight = len(batch)
            try:
                await self._server.post(
                    {"kind": "EventList", "apiVersion": "audit.k8s.io/v1", "metadata": {}, "items": events}
                )
            except WebhookError as error:
                log.error("%d audit events were dropped: %s", len(batch), error)
            self._in_flight = 0

    def _take_batch(self) -> list[bytes]:
        """Take the next batch of at least one event from the buffer."""
        batch = list[bytes]()
        size = 0
        while self._buffer and len(batch) < self._batch_size:
            if batch and size + len(self._buffer[0]) > _MAX_BATCH_BYTES:
                break
            batch.append(self._buffer.popleft())
            size += len(batch[-1])
        self._buffered_bytes -= size
        return batch
