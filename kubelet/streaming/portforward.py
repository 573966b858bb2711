"""Port forwarding: copies bytes between a client's SPDY streams or WebSocket channels and ports in a pod."""

import asyncio
import contextlib
import logging
import struct
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Any

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.spdy.connection import SpdyConnection, Stream
from minik8s.net import relay
from minik8s.net.websocket import WebSocket, WebSocketError
from minik8s.util import wait

log = logging.getLogger(__name__)

SPDY_PROTOCOL = "portforward.k8s.io"
#: SPDY tunnelled through WebSocket messages, which kubectl uses since 1.31.
TUNNEL_PROTOCOL = "SPDY/3.1+portforward.k8s.io"
#: The first is ours, for ``mk8s``: v4's channels, with v5's message that half-closes one.
WEBSOCKET_PROTOCOLS = ("v5.portforward.minik8s.io", "v4.channel.k8s.io", "portforward.k8s.io", "")
_CLOSE_CHANNEL = 255
#: How long a pod may take to read what a client sent before it left.
_DELIVERY_SECONDS = 30.0
#: How long a pod's output is then discarded, since closing a socket with unread data would lose its unsent data.
_DRAIN_SECONDS = 2.0

type Connect = Callable[[int], Awaitable[Any]]  # port -> (StreamReader, StreamWriter)


async def serve_spdy(connection: SpdyConnection, connect: Connect) -> None:
    """Serve port-forward over SPDY. Each forwarded connection is a data and an error stream with one request ID."""
    waiting: dict[str, dict[str, Stream]] = {}
    running: set[asyncio.Task[None]] = set()
    reading = asyncio.create_task(connection.run())
    try:
        async for stream in connection.opened():
            request = stream.headers.get("requestid", "")
            pair = waiting.setdefault(request, {})
            pair[stream.headers.get("streamtype", "")] = stream
            if "data" in pair and "error" in pair:
                del waiting[request]
                task = asyncio.create_task(_forward_pair(connection, pair["data"], pair["error"], connect))
                running.add(task)
                task.add_done_callback(running.discard)
        if running:
            await asyncio.wait(running, timeout=_DELIVERY_SECONDS)
    finally:
        for task in (*running, reading):
            task.cancel()
        await asyncio.gather(*running, reading, return_exceptions=True)


async def _forward_pair(connection: SpdyConnection, data: Stream, error: Stream, connect: Connect) -> None:
    """Forward one connection of a SPDY client. A failure is reported on the ``error`` stream."""
    try:
        with contextlib.suppress(OSError):  # the client is gone
            failure = await _forward(data.headers.get("port", ""), connect, data.read(), data.write)
            await error.write(failure)
            await data.end()
            await error.end()
    finally:
        connection.forget(data)
        connection.forget(error)


async def _forward(
    port: str, connect: Connect, source: AsyncIterator[bytes], write: Callable[[bytes], Awaitable[None]]
) -> bytes:
    """Connect to a port of the pod and copy bytes both ways. Return the error for the client, if there is one."""
    try:
        await _copy_both_ways(source, write, *await connect(int(port)))
    except (RuntimeServiceError, ValueError, OSError) as failure:
        text = f"error forwarding port {port} to pod: {failure}"
        log.info("%s", text)
        return text.encode()
    return b""


async def _copy_both_ways(
    source: AsyncIterator[bytes],
    write: Callable[[bytes], Awaitable[None]],
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
) -> None:
    """Copy bytes in both directions, then close the pod's connection. As upstream, EOF from the pod ends both.

    Raises OSError if the pod's connection breaks while the client still uses it.
    """
    async with relay.uploading(source, partial(relay.send, writer), partial(relay.send_eof, writer)) as sending:
        try:
            async for data in relay.chunks(reader):
                try:
                    await write(data)
                except OSError:  # the client is gone, but what it sent is still to be delivered
                    await asyncio.wait({sending}, timeout=_DELIVERY_SECONDS)
                    await relay.linger(writer.transport, _DRAIN_SECONDS)
                    return
            writer.close()
        except OSError:
            # kubectl ends the whole port-forward at any error, and servers often reset what a client has closed.
            if not sending.done():
                raise
        finally:
            relay.reset(writer.transport)


async def serve_websocket(socket: WebSocket, ports: list[int], connect: Connect) -> None:
    """Serve port-forward over WebSocket, until the connections to all ports have ended or the client closes.

    Port i uses channel 2i for data and 2i+1 for errors; each starts with the port number.
    """
    channels = {2 * index: _Channel(socket, 2 * index, port) for index, port in enumerate(ports)}

    async def receive() -> None:
        with contextlib.suppress(WebSocketError, OSError):
            async for message in socket.messages():
                if len(message) <= 1:
                    continue
                if message[0] in channels:
                    await channels[message[0]].put(message[1:])
                elif message[0] == _CLOSE_CHANNEL and message[1] in channels:
                    await channels[message[1]].put(None)
        async with asyncio.timeout(_DELIVERY_SECONDS):
            for channel in channels.values():
                await channel.put(None)
            await asyncio.Event().wait()

    async def forward() -> None:
        await asyncio.gather(*(channel.forward(connect) for channel in channels.values()))
        await socket.close()

    await wait.first(receive(), forward())


class _Channel:
    """One port of a WebSocket client, with the data channel ``number`` and the error channel after it."""

    def __init__(self, socket: WebSocket, number: int, port: int) -> None:
        self._socket = socket
        self._number = number
        self._port = port
        self._received: asyncio.Queue[bytes | None] = asyncio.Queue(64)
        self._takes_input = True

    async def put(self, data: bytes | None) -> None:
        """Queue the client's data, or None for its end. Waits while the pod is slow to read."""
        if self._takes_input:
            self._takes_input = data is not None
            await self._received.put(data)

    async def forward(self, connect: Connect) -> None:
        write = partial(self._send, self._number)
        write_error = partial(self._send, self._number + 1)
        with contextlib.suppress(OSError):  # the client is gone, but may have sent data
            await write(struct.pack("<H", self._port))
            await write_error(struct.pack("<H", self._port))
        failure = await _forward(str(self._port), connect, self._input(), write)
        self._takes_input = False
        while not self._received.empty():
            self._received.get_nowait()
        if failure:
            with contextlib.suppress(OSError):
                await write_error(failure)

    async def _input(self) -> AsyncIterator[bytes]:
        while (data := await self._received.get()) is not None:
            yield data

    async def _send(self, number: int, data: bytes) -> None:
        await self._socket.send(bytes([number]) + data)
