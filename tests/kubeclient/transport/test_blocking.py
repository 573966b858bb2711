"""The client without an event loop against a server that is scripted byte by byte; the server has the loop, the client a thread."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any

import pytest

from minik8s.kubeclient.transport.blocking import BlockingClient
from minik8s.kubeclient.transport.wire import ConnectError, ConnectionBroken, ReadTimeout, Response
from tests.kubeclient.scripted import OK, Script, Server, saying


def finished(coroutine: Coroutine[Any, Any, Any]) -> Any:
    """Run a coroutine that must not suspend, and return its result."""
    with pytest.raises(StopIteration) as done:
        coroutine.send(None)
    return done.value.value


@contextlib.asynccontextmanager
async def serving(script: Script) -> AsyncIterator[tuple[BlockingClient, Server, Callable[..., Any]]]:
    """Start a scripted server; yield a client, the server and an ``ask(path, timeout)`` function that sends a GET."""
    served = Server(script)
    listener = await asyncio.start_server(served, "127.0.0.1", 0)
    client = BlockingClient(f"http://127.0.0.1:{listener.sockets[0].getsockname()[1]}", None)

    async def ask(path: str = "/", timeout: float = 30.0) -> Response:
        return await asyncio.to_thread(lambda: finished(client.request("GET", path, timeout=timeout)))

    try:
        yield client, served, ask
    finally:
        finished(client.close())
        listener.close()


async def test_blocking_requests_reuse_one_connection() -> None:
    async with serving(saying(OK)) as (_, server, ask):
        for _ in range(3):
            answer = await ask("/a")
            assert (answer.status_code, answer.content, answer.headers["x-thing"]) == (200, b"ok", "a")
    assert server.connections == 1


async def test_a_connection_that_the_server_has_closed_is_replaced() -> None:
    async def once(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(OK)
        writer.close()
        await writer.wait_closed()

    async with serving(once) as (_, server, ask):
        assert (await ask()).content == (await ask()).content == b"ok"
    assert server.connections == 2


async def test_stream_yields_chunks_and_its_connection_is_reused() -> None:
    head = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
    async with serving(saying(head, b"3\r\none\r\n", b"3\r\ntwo\r\n", b"0\r\n\r\n")) as (client, server, ask):

        async def whole() -> list[Any]:
            return [piece async for piece in client.stream("/", timeout=30.0, read_timeout=None)]

        response, *pieces = await asyncio.to_thread(lambda: finished(whole()))
        assert (response.status_code, b"".join(pieces)) == (200, b"onetwo")
        await ask()
    assert server.connections == 1


async def test_blocking_client_raises_the_same_errors_as_the_async_client() -> None:
    async with serving(saying()) as (_, _, ask):
        with pytest.raises(ReadTimeout, match=r"no data from the server for 0.05 s"):
            await ask(timeout=0.05)
    async with serving(saying(b"nonsense\r\n\r\n")) as (_, _, ask):
        with pytest.raises(ConnectionBroken, match="malformed HTTP"):
            await ask()
    with pytest.raises(ConnectError, match=r"cannot connect to 127\.0\.0\.1:1: connection refused$"):
        finished(BlockingClient("http://127.0.0.1:1", None).request("GET", "/", timeout=1))
