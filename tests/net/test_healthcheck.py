"""The one health request. ``cluster/providers/test_probe.py`` has closed and silent ports."""

import asyncio
import contextlib

import pytest

from minik8s.net import healthcheck
from minik8s.net.httpstream import Location
from minik8s.net.tls import unverified


async def serving(*responses):
    """Return a server that gives these responses, and its connections so far. It hangs up in place of None."""
    remaining = list(responses)
    connections = []

    async def serve(reader, writer):
        connections.append(writer)
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            while await reader.readuntil(b"\r\n\r\n") and (response := remaining.pop(0)):
                status, body = response
                writer.write(f"HTTP/1.1 {status} X\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())

    return await asyncio.start_server(serve, "127.0.0.1", 0), connections


@pytest.mark.parametrize(
    ("status", "body", "summary", "anonymous"),
    [
        (200, "ok", "ok", "ok"),
        (401, "", "HTTP 401", "ok"),
        (500, "[+]ping ok\n[-]etcd failed\n[-]hooks failed", "etcd failed", "etcd failed"),
    ],
)
async def test_the_summary_names_the_first_failed_check_or_the_status(status, body, summary, anonymous):
    server, _ = await serving((status, body))
    async with server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/readyz"
        health = await healthcheck.check(url, unverified.context(), 600)
    assert (*health, health.anonymous_summary) == (status, summary, anonymous)


async def test_an_endpoint_connects_again_only_after_its_connection_has_failed():
    server, connections = await serving((200, ""), (500, ""), None, (200, ""))
    location = Location("127.0.0.1", server.sockets[0].getsockname()[1])
    async with server:
        with contextlib.closing(healthcheck.Endpoint(location, "/readyz", "test")) as endpoint:
            assert [(await endpoint.check(600)).status for _ in range(4)] == [200, 500, 0, 200]
    assert len(connections) == 2
