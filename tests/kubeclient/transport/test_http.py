"""The HTTP client against a server that is scripted byte by byte."""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator
from typing import Any

import pytest

from minik8s.kubeclient.transport.connection import FRESH_SECONDS
from minik8s.kubeclient.transport.http import _MAX_CONNECTING_STREAMS, HttpClient
from minik8s.kubeclient.transport.wire import ConnectError, ConnectionBroken, ReadTimeout, Response, TransportError
from minik8s.util.world import World, enter
from tests.kubeclient.scripted import OK, Script, Server, saying
from tests.steady import steady
from tests.waiting import eventually_async, stretched


@contextlib.asynccontextmanager
async def serving(script: Script) -> AsyncIterator[tuple[HttpClient, Server]]:
    served = Server(script)
    listener = await asyncio.start_server(served, "127.0.0.1", 0)
    port = listener.sockets[0].getsockname()[1]
    client = HttpClient(f"http://127.0.0.1:{port}/base/", None, headers={"user-agent": "test"})
    try:
        yield client, served
    finally:
        await client.close()
        listener.close()


async def get(client: HttpClient, path: str = "/", timeout: float = 5.0) -> Response:
    return await client.request("GET", path, timeout=timeout)


async def test_sequential_requests_reuse_one_connection() -> None:
    async with serving(saying(OK)) as (client, server):
        for _ in range(3):
            answer = await get(client)
            assert (answer.status_code, answer.content, answer.headers["x-thing"]) == (200, b"ok", "a")
    assert server.connections == 1


async def test_concurrent_requests_use_separate_connections() -> None:
    together = asyncio.Barrier(5)

    async def answer_all_at_once(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await together.wait()
        writer.write(OK)

    async with serving(answer_all_at_once) as (client, server):
        await asyncio.gather(*(get(client, timeout=60) for _ in range(5)))
        assert server.connections == 5
        await asyncio.gather(*(get(client, timeout=60) for _ in range(5)))
    assert server.connections == 5


async def test_request_line_headers_and_body_are_encoded() -> None:
    async with serving(saying(OK)) as (client, server):
        await client.request(
            "POST", "/a b/ü:x", params={"q": "x=1,y in (a b)"}, headers={"h": "v"}, content=b"{}", timeout=5
        )
        await client.request("PUT", "/empty", timeout=5)
    head, body = server.requests[0]
    assert head.startswith("POST /base/a%20b/%C3%BC:x?q=x%3D1%2Cy+in+%28a+b%29 HTTP/1.1\r\nhost: 127.0.0.1:")
    assert "user-agent: test\r\nh: v\r\ncontent-length: 2\r\n\r\n" in head
    assert body == b"{}"
    assert "content-length: 0\r\n" in server.requests[1][0]


async def test_chunked_answers_and_early_hints_are_understood() -> None:
    parts = (
        b"HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n",
        b"HTTP/1.1 201 Created\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n",
        b"2\r\nde\r\n0\r\n\r\n",
    )
    async with serving(saying(*parts)) as (client, server):
        for _ in range(2):
            answer = await get(client)
            assert (answer.status_code, answer.content) == (201, b"abcde")
            assert "link" not in answer.headers
    assert server.connections == 1


async def test_a_response_without_content_length_ends_when_the_connection_closes() -> None:
    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 200 OK\r\n\r\nall of it")
        writer.close()

    async with serving(script) as (client, _):
        assert (await get(client)).content == b"all of it"


async def test_truncated_response_raises_connection_broken() -> None:
    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(OK[:-1])
        writer.close()

    async with serving(script) as (client, _):
        with pytest.raises(ConnectionBroken):
            await get(client)


async def test_a_connection_that_the_server_closed_while_idle_is_not_used_again() -> None:
    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(OK)
        writer.close()

    async with serving(script) as (client, server):
        for _ in range(3):
            await get(client)
            await eventually_async(lambda: not client._open, interval=0.001)
    assert server.connections == 3


async def test_non_http_response_raises_connection_broken() -> None:
    async with serving(saying(b"SSH-2.0-OpenSSH\r\n")) as (client, _):
        with pytest.raises(ConnectionBroken, match="malformed HTTP"):
            await get(client)


@steady
async def test_timeout_applies_to_inactivity_not_total_duration() -> None:
    async def silent(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await asyncio.sleep(10)

    async def slow(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\n")
        for _ in range(8):
            await asyncio.sleep(0.05)
            writer.write(b"x")

    async with serving(silent) as (client, _):
        with pytest.raises(ReadTimeout):
            await get(client, timeout=0.05)
    async with serving(slow) as (client, _):
        assert (await get(client, timeout=0.25)).content == b"x" * 8


async def test_cancelled_request_closes_its_connection() -> None:
    asked = asyncio.Event()

    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        asked.set()
        await reader.read(1)

    async with serving(script) as (client, server):
        call = asyncio.ensure_future(get(client))
        await asked.wait()
        call.cancel()
        with pytest.raises(asyncio.CancelledError):
            await call
        assert not client._idle
    assert server.connections == 1


async def test_refused_connection_raises_connect_error() -> None:
    client = HttpClient("http://127.0.0.1:1", None)
    with pytest.raises(ConnectError, match=r"127\.0\.0\.1:1: connection refused$"):
        await get(client)
    await client.close()


async def test_header_injection_is_rejected() -> None:
    async with serving(saying(OK)) as (client, server):
        with pytest.raises(ValueError, match="one line"):
            await client.request("GET", "/", headers={"authorization": "Bearer x\r\nx: y"}, timeout=5)
    assert server.requests == []


async def test_stream_yields_the_headers_and_then_each_chunk() -> None:
    more = asyncio.Event()

    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n")
        await more.wait()
        writer.write(b"3\r\ntwo\r\n0\r\n\r\n")

    async with serving(script) as (client, server):
        parts = client.stream("/", timeout=5, read_timeout=None)
        head = await anext(parts)
        assert isinstance(head, Response)
        assert head.status_code == 200
        assert await anext(parts) == b"one"
        more.set()
        assert [part async for part in parts] == [b"two"]
    assert server.connections == 1


async def test_idle_stream_ends_at_its_read_timeout() -> None:
    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        await asyncio.sleep(10)

    async with serving(script) as (client, _):
        with pytest.raises(ReadTimeout):
            async for _ in client.stream("/", timeout=5, read_timeout=0.05):
                pass


async def test_truncated_stream_raises_connection_broken() -> None:
    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n")
        writer.close()

    async with serving(script) as (client, _):
        parts = client.stream("/", timeout=5, read_timeout=None)
        await anext(parts)
        assert await anext(parts) == b"one"
        with pytest.raises(TransportError):
            await anext(parts)


async def test_a_slow_reader_applies_backpressure_to_the_server() -> None:
    sent = 0
    block = b"x" * 65536

    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal sent
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % (len(block) * 1024))
        for _ in range(1024):
            writer.write(block)
            await writer.drain()
            sent += 1

    async with serving(script) as (client, _):
        parts = client.stream("/", timeout=5, read_timeout=5)
        await anext(parts)
        before = -1
        async with asyncio.timeout(stretched(10)):
            while sent != before:  # until the server is stuck
                before = sent
                await asyncio.sleep(0.05)
        assert sent < 1024
        received = 0
        async for part in parts:
            received += len(part)
        assert received == len(block) * 1024


async def test_an_abandoned_stream_closes_its_connection() -> None:
    closed = asyncio.Event()

    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n")
        await reader.read(1)
        closed.set()

    async with serving(script) as (client, _):
        async with contextlib.aclosing(client.stream("/", timeout=5, read_timeout=None)) as parts:
            await anext(parts)
        async with asyncio.timeout(stretched(5)):
            await closed.wait()


def test_a_url_must_name_a_server() -> None:
    for url in ("", "127.0.0.1:6443", "ftp://x"):
        with pytest.raises(ValueError, match="not a server URL"):
            HttpClient(url, None)


@pytest.mark.parametrize("connection", ["kept", "new"])
async def test_request_is_not_sent_on_a_connection_closed_while_the_loop_was_busy(connection: str) -> None:
    """A server that is being replaced does this, and a failed POST could not be retried."""
    loop, made = asyncio.get_running_loop(), list[Any]()

    def hang_up() -> None:
        made[0].get_extra_info("socket").shutdown(
            socket.SHUT_RD
        )  # what the server's FIN does; the loop has not seen it

    class Busy(World):
        async def connect(self, protocol: Any, host: str, port: int, **options: Any) -> Any:
            both = await loop.create_connection(protocol, host, port, **options)
            made.append(both[0])
            if connection == "new" and len(made) == 1:
                hang_up()
            return both

    enter(Busy())
    async with serving(saying(OK)) as (client, server):
        if connection == "kept":
            await get(client)
            await asyncio.sleep(2 * FRESH_SECONDS)
            hang_up()
        assert (await client.request("POST", "/", content=b"once", timeout=30)).content == b"ok"
    assert [body for _, body in server.requests if body] == [b"once"]


async def test_streams_connect_a_few_at_a_time_and_requests_do_not_queue_behind_them() -> None:
    dials = []
    reachable = asyncio.Event()

    class SlowNetwork(World):
        async def connect(self, protocol: Any, host: str, port: int, **options: Any) -> Any:
            dials.append(port)
            await reachable.wait()
            return await super().connect(protocol, host, port, **options)

    async def stream(client: HttpClient) -> list[Any]:
        return [part async for part in client.stream("/", timeout=60, read_timeout=None)]

    enter(SlowNetwork())
    async with serving(saying(OK)) as (client, served):
        calls = asyncio.gather(*(stream(client) for _ in range(50)), get(client, timeout=60))
        await asyncio.sleep(0)
        assert len(dials) == _MAX_CONNECTING_STREAMS + 1
        reachable.set()
        await calls
        assert len(served.requests) == 51
