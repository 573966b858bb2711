"""The client side of exec, attach and port-forward: channels multiplexed over a WebSocket (``v5.channel.k8s.io``,
KEP-4006).

A message's first byte is its channel: 0 stdin, 1 stdout, 2 stderr, 3 the exit status, 4 terminal resize. In version
5, a message on channel 255 closes the channel that it names. wsproto does the framing.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Mapping
from typing import Any
from urllib.parse import urlencode, urlsplit

from wsproto import ConnectionType, WSConnection
from wsproto.connection import ConnectionState
from wsproto.events import (
    AcceptConnection,
    BytesMessage,
    CloseConnection,
    Ping,
    RejectConnection,
    RejectData,
    Request,
    TextMessage,
)

from minik8s.kubeclient.rest import Client, error_from_response
from minik8s.kubeclient.transport.http import route
from minik8s.kubeclient.transport.wire import CONNECT_TIMEOUT, ConnectError, ConnectionBroken
from minik8s.net import keepalive, relay, socketerror

STDIN = 0
STDOUT = 1
STDERR = 2
OUTCOME = 3
RESIZE = 4
CLOSE = 255
_CHUNK = 1 << 16

type Parameters = Mapping[str, Any] | list[tuple[str, Any]]


class Channels:
    """A WebSocket that carries numbered channels. ``protocol`` is the subprotocol that the server chose."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer
        self._frames = WSConnection(ConnectionType.CLIENT)
        self.protocol = ""

    async def send(self, channel: int, data: bytes) -> None:
        """Send data on a channel, waiting while the peer is slow to read. Raises OSError once it has closed."""
        if self._frames.state is not ConnectionState.OPEN:
            raise BrokenPipeError("the server has closed the WebSocket")
        self._writer.write(self._frames.send(BytesMessage(bytes([channel]) + data)))
        await self._writer.drain()

    async def finish(self, channel: int) -> None:
        """Signal the end of a channel's data. Does nothing before protocol version 5."""
        if self.protocol.startswith("v5"):
            await self.send(CLOSE, bytes([channel]))

    async def hang_up(self) -> None:
        """Close the connection after what was sent. :meth:`received` then raises ConnectionBroken."""
        await relay.hang_up(self._writer)

    async def received(self) -> AsyncIterator[tuple[int, bytes]]:
        """Yield ``(channel, data)`` until the server closes the WebSocket. Raises ConnectionBroken if the connection
        drops.
        """
        at_message_start = True
        channel = 0
        while True:
            for event in self._frames.events():
                if isinstance(event, BytesMessage | TextMessage):
                    piece = event.data if isinstance(event.data, bytes | bytearray) else event.data.encode()
                    if at_message_start and piece:
                        # A message may come in several pieces; only the first begins with the channel.
                        channel = piece[0]
                        piece = piece[1:]
                        at_message_start = False
                    yield channel, bytes(piece)
                    if event.message_finished:
                        at_message_start = True
                elif isinstance(event, Ping):
                    self._writer.write(self._frames.send(event.response()))
                elif isinstance(event, CloseConnection):
                    with contextlib.suppress(Exception):  # the peer may be gone already
                        self._writer.write(self._frames.send(event.response()))
                    return
            await self._feed()

    async def _feed(self) -> None:
        try:
            data = await self._reader.read(_CHUNK)
        except OSError as error:
            raise ConnectionBroken(socketerror.reason(error)) from error
        if not data:
            raise ConnectionBroken.closed_by_server()
        self._frames.receive_data(data)

    async def shake_hands(self, request: Request) -> None:
        """Perform the WebSocket handshake. Raises ApiError with the server's message if it is rejected."""
        self._writer.write(self._frames.send(request))
        code = 0
        body = b""
        while True:
            await self._feed()
            for event in self._frames.events():
                if isinstance(event, AcceptConnection):
                    self.protocol = event.subprotocol or ""
                    return
                if isinstance(event, RejectConnection):
                    code = event.status_code
                    if not event.has_body:
                        raise error_from_response(code, b"")
                elif isinstance(event, RejectData):
                    body += bytes(event.data)
                    if event.body_finished:
                        raise error_from_response(code, body)


@contextlib.asynccontextmanager
async def connect(client: Client, path: str, params: Parameters, protocols: list[str]) -> AsyncIterator[Channels]:
    """Open a channel WebSocket to ``path`` with the client's credentials."""
    config = client.config
    parts = urlsplit(config.server)
    port = parts.port or (443 if client.tls else 80)
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT):
            reader, writer = await asyncio.open_connection(
                **await route(config.proxy_url, parts.hostname or "", port),
                ssl=client.tls() if client.tls else None,
                server_hostname=(config.tls_server_name or parts.hostname) if client.tls else None,
            )
    except (OSError, TimeoutError) as error:
        raise ConnectError(f"cannot connect to {parts.netloc}: {socketerror.reason(error)}") from error
    relay.defer_eof(writer.transport)
    keepalive.guard_stream(reader, writer)
    channels = Channels(reader, writer)
    headers = [(name.encode(), value.encode("latin-1")) for name, value in client.identity().items()]
    target = f"{parts.path.rstrip('/')}{path}?{urlencode(params, doseq=True)}"
    try:
        await channels.shake_hands(Request(parts.netloc, target, subprotocols=protocols, extra_headers=headers))
        yield channels
    finally:
        writer.transport.abort()
        with contextlib.suppress(OSError):
            await writer.wait_closed()
