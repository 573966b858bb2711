"""Serves a small ASGI application with uvicorn's protocol, on a listener that the caller opens and closes."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, override

import uvicorn.server

from minik8s.componentbase.serving.connection import Protocol, configure
from minik8s.net.httprequest import Headers


class _Protocol(Protocol):
    @override
    def connection_made(self, transport: Any) -> None:
        """Limit the wait for the first request. uvicorn's idle timer starts only after a response."""
        super().connection_made(transport)
        self._first_request = self.loop.call_later(self.timeout_keep_alive, transport.close)

    @override
    def on_headers_complete(self) -> None:
        self._first_request.cancel()
        super().on_headers_complete()

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self._first_request.cancel()
        super().connection_lost(exc)


def protocol_factory(app: Callable[[Any, Any, Any], Awaitable[None]], idle: int = 5) -> Callable[[], asyncio.Protocol]:
    """Return a factory for ``loop.create_server``. A connection is closed after ``idle`` seconds without a request."""
    config = configure(app, timeout_keep_alive=idle)
    state = uvicorn.server.ServerState()
    return lambda: _Protocol(config, state, {})


async def start_response(send: Any, status: int, headers: Headers) -> None:
    encoded = [(name.encode("latin-1"), value.encode("latin-1")) for name, value in headers]
    await send({"type": "http.response.start", "status": status, "headers": encoded})


async def respond(send: Any, status: int, headers: Headers = (), body: bytes = b"") -> None:
    """Send a whole response. For a HEAD request, only the body's length is sent."""
    await start_response(send, status, [*headers, ("content-length", str(len(body)))])
    await send({"type": "http.response.body", "body": body})
