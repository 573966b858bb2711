"""The HTTP server below the application: slow and closing connections."""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncIterator
from typing import Any

import pytest

from minik8s.apiserver.serving import server
from minik8s.net.listeners import listen
from tests.apiserver.harness import Pki
from tests.waiting import stretched

REQUEST = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"


async def application(scope: Any, receive: Any, send: Any) -> None:
    headers = [(b"content-length", b"2"), (b"target", scope["path"].encode() + b" " + scope["query_string"])]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    await send({"type": "http.response.body", "body": b"ok"})


@pytest.fixture
async def port(pki: Pki, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[int]:
    monkeypatch.setattr(server, "HEAD_SECONDS", 0.5)
    monkeypatch.setattr(server, "HEAD_CHECK_SECONDS", 0.1)
    certificate, key = pki.issue("apiserver", "kube-apiserver", server=True)
    served = server.build(application, str(certificate), str(key), str(pki.ca))
    listener = listen("127.0.0.1", 0)
    task = asyncio.create_task(served.serve(sockets=[listener]))
    try:
        yield listener.getsockname()[1]
    finally:
        served.stop()
        await task


async def test_an_incomplete_request_head_times_out_but_an_idle_connection_does_not(port: int, pki: Pki) -> None:
    context = ssl.create_default_context(cafile=str(pki.ca))
    async with contextlib.AsyncExitStack() as stack, asyncio.timeout(stretched(15)):
        opened = []
        for said in (b"", REQUEST[:9], REQUEST[:-2], REQUEST, REQUEST + REQUEST[:9]):
            reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
            stack.callback(writer.transport.abort)
            writer.write(said)
            opened.append((reader, writer))
        kept = opened.pop(3)
        assert (await kept[0].readuntil(b"ok")).startswith(b"HTTP/1.1 200 ")
        for reader, _ in opened:
            with contextlib.suppress(ConnectionError):
                assert (await reader.read()).count(b"HTTP/1.1 ") <= 1
        kept[1].write(REQUEST)
        assert (await kept[0].readuntil(b"ok")).endswith(b"ok")


@pytest.mark.parametrize("started", [False, True])
async def test_a_closing_connection_is_not_logged_as_an_unfinished_response(caplog, started):
    async def abandoning(scope, receive, send):
        if started:
            await send({"type": "http.response.start", "status": 200, "headers": []})
        scope["connection"].transport.close()

    served, listener = server.build(abandoning, "", "", ""), listen("127.0.0.1", 0)
    listener.listen()
    task = asyncio.create_task(served.serve(sockets=[listener]))
    reader, writer = await asyncio.open_connection(*listener.getsockname())
    writer.write(REQUEST)
    await reader.read()
    writer.close()
    served.stop()
    await task
    assert [record.message for record in caplog.records if record.levelname == "ERROR"] == []


@pytest.mark.parametrize(
    ("head", "expected"),
    [
        (b"GET / HTTP/1.1", b" 400 "),
        (b"GET / HTTP/1.0", b" 200 "),
        (b"GET /a%2 HTTP/1.1\r\nHost: x", b" 400 "),
        (b"GET /a%20?b=% HTTP/1.1\r\nHost: x", b" 200 "),
        (b"GET / HTTP/1.1\r\nHost: x\r\nExpect: nothing", b" 417 "),
        (b"GET /a#b?c#d HTTP/1.1\r\nHost: x", b"target: /a#b c%23d"),
    ],
)
async def test_a_head_is_read_as_by_gos_server(port, pki, head, expected):
    context = ssl.create_default_context(cafile=str(pki.ca))
    reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
    with contextlib.closing(writer.transport):
        writer.write(head + b"\r\n\r\n")
        assert expected in await reader.readuntil(b"\r\n\r\n")
