"""The ends of relayed connections, on the event loop that the components use."""

import asyncio
import contextlib
import os
import select
import socket
import ssl
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest
import uvloop

from minik8s.net import httpstream, relay
from minik8s.net.tls.tlsfiles import key_pair
from tests.waiting import stretched

DATA = os.urandom(12 << 20)
Handler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


def run(test: Awaitable[None]) -> None:
    uvloop.run(asyncio.wait_for(test, stretched(60)))


async def serving(stack: contextlib.ExitStack, handler: Handler, tls: ssl.SSLContext | None = None) -> int:
    options = {"ssl": tls, "ssl_shutdown_timeout": 0.01} if tls else {}
    server = await asyncio.start_server(handler, "127.0.0.1", 0, **options)
    stack.callback(server.close)
    return server.sockets[0].getsockname()[1]


async def relayed(stack: contextlib.ExitStack, handler: Handler) -> relay.Connection:
    """Connect to ``handler`` through :func:`relay.join`."""
    port = await serving(stack, handler)

    async def join(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await relay.join((reader, writer), await asyncio.open_connection("127.0.0.1", port))

    reader, writer = await asyncio.open_connection("127.0.0.1", await serving(stack, join))
    stack.callback(writer.close)
    return reader, writer


def test_a_slow_client_that_pings_gets_the_end_of_a_tls_tunnel(tmp_path: Path) -> None:
    server_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server_tls.load_cert_chain(*key_pair(str(tmp_path), "server", "localhost", ["127.0.0.1"]))
    client_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client_tls.check_hostname = False
    client_tls.verify_mode = ssl.CERT_NONE

    async def backend(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(DATA)
        await relay.close(reader, writer)

    def read_slowly(port: int) -> bytes:
        received = bytearray()
        with client_tls.wrap_socket(socket.create_connection(("127.0.0.1", port))) as sock:
            while data := sock.recv(1 << 14):
                received += data
                sock.sendall(b"ping")
                select.select((), (), (), 0.002)
        return bytes(received)

    async def test() -> None:
        with contextlib.ExitStack() as stack:
            location = httpstream.Location("127.0.0.1", await serving(stack, backend, server_tls), client_tls)

            async def tunnel(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
                await relay.tunnel((reader, writer), await httpstream.connect(location))

            received = await asyncio.to_thread(read_slowly, await serving(stack, tunnel, server_tls))
        assert (len(received), hash(received)) == (len(DATA), hash(DATA))

    run(test())


def test_a_half_close_is_passed_on_and_the_response_arrives() -> None:
    async def count(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"%d" % len(await reader.read()))
        writer.close()

    async def test() -> None:
        with contextlib.ExitStack() as stack:
            reader, writer = await relayed(stack, count)
            writer.write(DATA)
            writer.write_eof()
            assert int(await reader.read()) == len(DATA)

    run(test())


def test_a_reset_is_passed_on_after_the_data_before_it() -> None:
    async def fail(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(await reader.readline())
        await relay.reset_after_flush(writer.transport)

    async def test() -> None:
        with contextlib.ExitStack() as stack:
            reader, writer = await relayed(stack, fail)
            writer.write(b"half\n")
            received = relay.chunks(reader)
            assert await anext(received) == b"half\n"
            with pytest.raises(ConnectionResetError):
                await anext(received)

    run(test())


async def test_buffered_data_comes_before_the_error() -> None:
    reader = asyncio.StreamReader()
    reader.feed_data(b"last words")
    reader.set_exception(BrokenPipeError())
    received = relay.chunks(reader)
    assert await anext(received) == b"last words"
    with pytest.raises(BrokenPipeError):
        await anext(received)
