"""``up -f`` does not wait for an HTTP reply from a database."""

import asyncio

import pytest

from minik8s.cli.local import portprobe
from minik8s.cli.local.portprobe import Outcome
from minik8s.cluster.deadline import Deadline


@pytest.mark.parametrize(("silent_connections", "expected"), [(2, Outcome.REPLIED), (1000, Outcome.CLOSED)])
async def test_late_reply_is_awaited_and_a_port_that_never_replies_is_not(monkeypatch, silent_connections, expected):
    monkeypatch.setattr(portprobe, "_SILENT_SECONDS", 0)
    monkeypatch.setattr(portprobe, "_SILENT_ATTEMPTS", 5)
    connections = iter(range(1000))

    async def serve(reader, writer):
        await reader.readline()
        if next(connections) >= silent_connections:
            writer.write(b"HTTP/1.0 200 OK")
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        assert await portprobe.wait_for_port(*server.sockets[0].getsockname(), Deadline(None)) is expected
