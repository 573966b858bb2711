"""Serves watches and logs over WebSocket, for clients such as browsers and fabric8.

A watch sends each event as a text message; a log sends raw or base64 bytes. Messages from the client are ignored.
"""

import base64
from collections.abc import AsyncIterator
from typing import override

from minik8s.apimachinery.errors import StatusError, bad_request
from minik8s.apiserver.authentication.websocket import without_token
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Stream
from minik8s.net import relay
from minik8s.net.httpstream import HttpError
from minik8s.net.websocket import BINARY, TEXT, WebSocket, WebSocketError, handshake
from minik8s.util import wait

#: The limit for client messages, in bytes; only a close frame is expected.
_MAX_CLIENT_MESSAGE = 4096
#: The subprotocols for logs. Without one, the bytes are sent raw.
_BASE64 = "base64.binary.k8s.io"
_PROTOCOLS = ("binary.k8s.io", "base64.binary.k8s.io")


def is_websocket(request: Request) -> bool:
    if request.header(b"upgrade").lower() != "websocket":
        return False
    return "upgrade" in map(str.strip, request.header(b"connection").lower().split(","))


def events(request: Request, chunks: AsyncIterator[bytes]) -> Stream:
    """Return a WebSocket stream that sends each line of a watch as one text message."""

    async def lines() -> AsyncIterator[bytes]:
        async for chunk in chunks:
            for line in chunk.splitlines(keepends=True):
                yield line

    return _SocketStream(request, lines(), TEXT, next(iter(_offered_protocols(request)), ""))


def log(request: Request, chunks: AsyncIterator[bytes]) -> Stream:
    """Return a WebSocket stream of a log. Raises 403, as upstream does, if no offered subprotocol is supported."""
    offered = _offered_protocols(request)
    protocol = next((p for p in offered if p in _PROTOCOLS), "")
    if offered and not protocol:
        raise StatusError(
            403, "Forbidden", f"requested protocol(s) are not supported: {offered}; supports {_PROTOCOLS}"
        )

    async def pieces() -> AsyncIterator[bytes]:
        yield b""  # signals that the stream has begun
        async for chunk in chunks:
            yield base64.b64encode(chunk) if protocol == _BASE64 else chunk

    return _SocketStream(request, pieces(), TEXT if protocol == _BASE64 else BINARY, protocol)


def _offered_protocols(request: Request) -> list[str]:
    return list(filter(None, without_token(request.header(b"sec-websocket-protocol")).split(", ")))


class _SocketStream(Stream):
    __slots__ = ("_kind", "_protocol")

    def __init__(self, request: Request, chunks: AsyncIterator[bytes], kind: int, protocol: str) -> None:
        if not request.header(b"sec-websocket-key"):
            raise bad_request("missing or bad WebSocket key")
        super().__init__(chunks, 101)
        self._kind = kind
        self._protocol = protocol

    @override
    async def send(self, request: Request) -> None:
        reader, writer = request.scope["connection"].take_over()
        writer.write(handshake(request.header(b"sec-websocket-key"), self._protocol))
        socket = WebSocket(reader, writer, _MAX_CLIENT_MESSAGE)
        try:
            await wait.first(self._write(socket), _until_closed(socket))
            await relay.close(reader, writer)
        finally:
            writer.close()

    async def _write(self, socket: WebSocket) -> None:
        try:
            async for chunk in self.chunks:
                await socket.send(chunk, self._kind)
            await socket.close()
        except OSError, HttpError:
            pass  # no close frame, so that the client sees the truncation


async def _until_closed(socket: WebSocket) -> None:
    try:
        async for _ in socket.messages():
            pass
    except WebSocketError:
        pass  # a client that violates the protocol is disconnected
