"""Audit events for another server: collected, and posted as ``EventList`` objects (upstream's mode ``batch``)."""

import asyncio
import logging
from collections import deque

import orjson

from minik8s.apiserver.genericwebhook import GenericWebhook, WebhookError

log = logging.getLogger(__name__)
#: Events that wait at most; what is beyond is lost, and said to be (upstream's default).
MOST_WAITING = 10_000
#: Events hold whole objects if the policy says so: in bytes, what waits at most, and what is posted at once.
_BYTES_WAITING, _BYTES_POSTED = 64 << 20, 10 << 20


class EventPoster:
    """Posts when ``size`` events are there, or ``seconds`` after the first of them."""

    def __init__(self, server: GenericWebhook, size: int, seconds: float) -> None:
        self._server, self._size, self._seconds = server, max(size, 1), seconds
        self._waiting: deque[bytes] = deque()
        self._bytes = 0
        self._enough = asyncio.Event()
        self._posting: asyncio.Task[None] | None = None

    def write(self, line: bytes) -> None:
        """One event in JSON."""
        if len(self._waiting) >= MOST_WAITING or self._bytes + len(line) > _BYTES_WAITING:
            raise OSError(f"{len(self._waiting)} events wait for the server of --audit-webhook-config-file")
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
                pass  # it is time to send what there is
            batch = self._batch()
            if len(self._waiting) < self._size:
                self._enough.clear()
            events = [orjson.Fragment(line) for line in batch]
            try:
                await self._server.post(
                    {"kind": "EventList", "apiVersion": "audit.k8s.io/v1", "metadata": {}, "items": events}
                )
            except WebhookError as error:
                log.error("%d audit events are lost: %s", len(batch), error)

    def _batch(self) -> list[bytes]:
        """The next events to post: at least one."""
        batch, size = list[bytes](), 0
        while (
            self._waiting and len(batch) < self._size and (not batch or size + len(self._waiting[0]) <= _BYTES_POSTED)
        ):
            batch.append(self._waiting.popleft())
            size += len(batch[-1])
        self._bytes -= size
        return batch
