"""Buffering of audit events while the webhook does not respond."""

import asyncio
from typing import Any

import orjson
import pytest

from minik8s.apiserver.audit.webhook import BatchingWebhookBackend
from minik8s.apiserver.webhooks.generic import GenericWebhook


class Slow(GenericWebhook):
    """A webhook that records each post's size, and responds only once ``answers`` is set."""

    def __init__(self) -> None:
        self.answers, self.posts = asyncio.Event(), list[int]()

    async def post(self, question: Any) -> Any:
        self.posts.append(len(orjson.dumps(question)))
        await self.answers.wait()
        return {}


async def test_buffer_and_batches_are_limited_in_bytes() -> None:
    """Writing a large object produces an event of twice its size."""
    server = Slow()
    poster = BatchingWebhookBackend(server, 400, 0.0)
    line = orjson.dumps({"requestObject": "x" * (1 << 20)})
    for _ in range(63):
        poster.write(line)
    with pytest.raises(OSError, match="63 events are already buffered"):
        poster.write(line)
    server.answers.set()
    async with asyncio.timeout(30):
        assert poster._posting is not None
        await poster._posting
    assert sum(server.posts) < 64 << 20
    assert max(server.posts) < 12 << 20
    poster.write(line)  # there is room again
    await poster._posting


async def test_shutdown_logs_how_many_events_the_webhook_did_not_take(caplog: pytest.LogCaptureFixture) -> None:
    server = Slow()
    poster = BatchingWebhookBackend(server, 2, 3600.0)
    for _ in range(5):
        poster.write(b"{}")
    await poster.shutdown(0.01)
    assert "5 audit events were dropped" in caplog.text
