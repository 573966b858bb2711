"""Every client notices a server that vanished without closing its connections, and none gives up on a slow one."""

import asyncio
import contextlib
import socket

import pytest

from minik8s.kubeclient import Client, Config, streams
from minik8s.kubeclient.transport.wire import ConnectionBroken
from minik8s.net import keepalive

pytestmark = pytest.mark.linux
_IP_MINTTL = 21
DEADLINE_SECONDS = 120


def drop_packets(sock):
    """Make the kernel discard all that arrives for a socket, so that its peer gets neither an ACK nor a reset."""
    sock.setsockopt(socket.IPPROTO_IP, _IP_MINTTL, 255)  # a socket filter would need root on newer kernels


@contextlib.asynccontextmanager
async def server_that_dies():
    """Yield the configuration of a server that never answers, and an event that is set once it drops packets."""
    has_died = asyncio.Event()
    writers = []

    async def serve(reader, writer):
        writers.append(writer)
        await reader.readuntil(b"\r\n\r\n")
        drop_packets(writer.get_extra_info("socket"))
        has_died.set()

    listener = await asyncio.start_server(serve, "127.0.0.1", 0)
    try:
        yield Config(server=f"http://127.0.0.1:{listener.sockets[0].getsockname()[1]}"), has_died
    finally:
        listener.close()
        for writer in writers:
            writer.transport.abort()


async def watch(config, *, blocking):
    async with Client(config, timeout=2 * DEADLINE_SECONDS, blocking=blocking) as client:
        with pytest.raises(ConnectionBroken, match="connection timed out"):
            await anext(client.stream("/"))


async def asynchronous_watch():
    async with server_that_dies() as (config, _):
        await watch(config, blocking=False)


async def blocking_watch():
    async with server_that_dies() as (config, _):
        await asyncio.to_thread(asyncio.run, watch(config, blocking=True))


async def websocket():
    async with server_that_dies() as (config, _), Client(config) as client:
        with pytest.raises(ConnectionBroken, match="connection timed out"):
            async with streams.connect(client, "/", {}, []):
                pass


async def stream_with_unacknowledged_data():
    async with server_that_dies() as (config, has_died):
        reader, writer = await asyncio.open_connection("127.0.0.1", int(config.server.rpartition(":")[2]))
        keepalive.guard_stream(reader, writer)
        writer.write(b"\r\n\r\n")
        await has_died.wait()
        writer.write(b"typed too late")
        with pytest.raises(TimeoutError):
            await reader.read()


async def stream_whose_peer_does_not_read():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        reader, writer = await asyncio.open_connection(*listener.getsockname())
        keepalive.guard_stream(reader, writer)
        writer.write(bytes(16 << 20))
        await asyncio.sleep(keepalive._dead_seconds() + 1.5)
        assert writer.transport.get_write_buffer_size()
        assert reader.exception() is None
        writer.transport.abort()


async def test_clients_tell_a_dead_server_from_a_slow_one(monkeypatch):
    assert keepalive._dead_seconds() + keepalive.INTERVAL_SECONDS < 45
    monkeypatch.setattr(keepalive, "IDLE_SECONDS", 1)
    monkeypatch.setattr(keepalive, "INTERVAL_SECONDS", 1)
    # The kernel counts in whole seconds, so the cases wait side by side.
    cases = (
        asynchronous_watch, blocking_watch, websocket, stream_with_unacknowledged_data, stream_whose_peer_does_not_read,
    )  # fmt: skip
    async with asyncio.timeout(DEADLINE_SECONDS):
        await asyncio.gather(*(case() for case in cases))
