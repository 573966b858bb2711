"""Each use of uvicorn's undocumented attributes by ``server`` and ``componentbase.serving.connection``, against a real uvicorn.

Run these before widening the version bound on uvicorn. ``test_server`` covers two more: ``Protocol.scope`` for slow
request heads, and ``cycle.disconnected`` for a closing connection.
"""

import asyncio
import contextlib
import gc
import signal
import weakref

import pytest

from minik8s.apiserver.encoding.pieces import Pieces
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response
from minik8s.apiserver.serving import server
from minik8s.componentbase.serving.connection import MAX_HEAD_BYTES
from minik8s.net.listeners import listen
from tests.waiting import eventually_async

GET = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"


@contextlib.asynccontextmanager
async def connected(application):
    """Serve the application over plain HTTP, and yield a connection to it and the server."""
    served, listener = server.build(application, "", "", ""), listen("127.0.0.1", 0)
    listener.listen()
    task = asyncio.create_task(served.serve(sockets=[listener]))
    reader, writer = await asyncio.open_connection(*listener.getsockname())
    try:
        async with asyncio.timeout(30):
            yield reader, writer, served
    finally:
        writer.transport.abort()
        served.stop()
        await task


async def ok(scope, receive, send):
    await Response(b"ok").send(Request(scope, receive, send))


@pytest.mark.parametrize("body", [b"ok", Pieces(b"o", b"", [], b"k")])
async def test_direct_response_completes_the_cycle_and_serves_pipelined_requests(body, monkeypatch, caplog):
    """Uses ``send.__self__``, ``STATUS_LINE`` and the cycle's ``response_complete`` and ``on_response``."""
    cycles, respond = [], server.Protocol.respond
    monkeypatch.setattr(server.Protocol, "respond", lambda *args: cycles.append(args[1]) or respond(*args))

    async def application(scope, receive, send):
        await Response(body).send(Request(scope, receive, send))
        assert (await receive())["type"] == "http.disconnect"

    async with connected(application) as (reader, writer, _):
        writer.write(GET * 2)
        for _ in range(2):
            assert (await reader.readuntil(b"\r\n\r\nok")).startswith(b"HTTP/1.1 200 OK\r\n")
    assert len(set(cycles)) == 2
    assert not [record for record in caplog.records if record.levelname == "ERROR"]


async def test_closed_connection_is_freed_without_a_garbage_collection():
    """Uses the protocol's ``app``, ``cycle``, ``scope`` and ``pipeline``, and its keep-alive timer."""
    async with connected(ok) as (reader, writer, served):
        writer.write(GET)
        await reader.readuntil(b"ok")
        (protocol,) = map(weakref.ref, served.server_state.connections)
        gc.disable()
        try:
            writer.transport.abort()
            await eventually_async(lambda: protocol() is None)
        finally:
            gc.enable()


async def test_direct_response_honours_head_and_connection_close():
    """Uses the cycle's ``scope`` and ``keep_alive``."""
    async with connected(ok) as (reader, writer, _):
        writer.write(b"HEAD / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
        assert (await reader.read()).endswith(b"content-length: 2\r\nconnection: close\r\n\r\n")


async def test_shutdown_announces_connection_close_and_leaves_signal_handlers_alone():
    """Uses ``server_state``, ``main_loop``, ``shutdown`` and ``capture_signals``."""
    handler = signal.getsignal(signal.SIGTERM)
    async with connected(ok) as (reader, writer, served):
        writer.write(GET)
        await reader.readuntil(b"ok")
        writer.write(GET)
        assert b"\r\ndate: " in await reader.readuntil(b"ok")
        assert signal.getsignal(signal.SIGTERM) is handler
        served.stop()
        assert await reader.read() == b""
        assert (b"connection", b"close") in served.server_state.default_headers


async def test_push_reports_back_pressure_and_resumes_when_the_client_reads():
    """Uses ``flow.write_paused`` and ``resume_writing``."""
    paused, writable = asyncio.Event(), asyncio.Event()

    async def application(scope, receive, send):
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": b"", "more_body": True})
        connection = scope["connection"]
        connection.on_writable(writable.set)
        assert not all(connection.push(b"x" * 65536) for _ in range(1000))
        paused.set()
        await writable.wait()
        await send({"type": "http.response.body", "body": b"end"})

    async with connected(application) as (reader, writer, _):
        writer.write(GET)
        await paused.wait()
        tail = b""
        while not tail.endswith(b"end\r\n0\r\n\r\n"):
            tail = tail[-16:] + await reader.read(1 << 20)


async def test_on_lost_fires_when_the_client_disconnects():
    """Uses ``on_message_begin`` and ``connection_lost``."""
    lost = asyncio.Event()

    async def application(scope, receive, send):
        scope["connection"].on_lost(lost.set)
        await lost.wait()

    async with connected(application) as (_, writer, _):
        writer.write(GET)
        writer.close()
        await lost.wait()


async def test_receive_exposes_whether_the_body_is_complete():
    """Flow control reads ``receive.__self__.more_body``."""
    incomplete = asyncio.Queue()

    async def application(scope, receive, send):
        incomplete.put_nowait(receive.__self__.more_body)
        await ok(scope, receive, send)

    async with connected(application) as (_, writer, _):
        for body, expected in ((b"xy", False), (b"x", True)):
            writer.write(b"PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n" + body)
            assert await incomplete.get() is expected


async def test_take_over_hands_the_connection_and_early_bytes_to_the_application():
    """Uses ``parser``, ``cycle`` and ``connections``."""

    async def application(scope, receive, send):
        reader, writer = scope["connection"].take_over()
        writer.write(await reader.readexactly(5))
        writer.close()

    async with connected(application) as (reader, writer, served):
        writer.write(b"GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n\r\nearly")
        assert await reader.read() == b"early"
        assert not served.server_state.connections


@pytest.mark.parametrize(
    ("data", "status"),
    [
        (GET[:-2] + b"x: " + b"y" * MAX_HEAD_BYTES + b"\r\n\r\n", b"431"),
        (GET.replace(b"/", b"/?" + b"y" * MAX_HEAD_BYTES, 1), b"431"),
        (b"\0\r\n\r\n", b"400"),
        (GET.replace(b"/", b"http://" + b"y" * 70_000, 1), b"400"),
    ],
    ids=["large", "long-url", "bad", "long-url-without-path"],
)
async def test_an_oversized_or_malformed_head_is_rejected(data, status):
    """Uses ``url``, ``headers``, ``_unset_keepalive_if_required`` and ``send_400_response``."""
    async with connected(ok) as (reader, writer, _):
        writer.write(data)
        assert (await reader.readline()).split()[1] == status


@pytest.mark.parametrize("origin", [b"", b"http://x"])
@pytest.mark.parametrize(
    ("path", "query"),
    [(b"/a%20b", b"q=?" + b"y" * (MAX_HEAD_BYTES - 1000)), (b"/a%20b/" + b"y" * 70_000, b"")],
    ids=["query", "path"],
)
async def test_a_url_may_be_as_long_as_the_head(origin, path, query):
    """Uses ``url`` and ``scope``."""
    seen = []

    async def application(scope, receive, send):
        seen.append((scope["path"], scope["raw_path"], scope["query_string"]))
        await ok(scope, receive, send)

    async with connected(application) as (reader, writer, _):
        writer.write(GET.replace(b"/", origin + path + (b"?" + query if query else b""), 1) + GET)
        for _ in range(2):
            await reader.readuntil(b"\r\n\r\nok")
    assert seen == [(path.decode().replace("%20", " "), path, query), ("/", b"/", b"")]
