"""A scripted HTTP server on a real socket, for client tests.

It has no Kubernetes logic, so tests can make it misbehave in exact ways.
"""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import orjson
import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route

from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.rest import Client

Handler = Callable[[Request], Awaitable[Response]]


def status(code: int, reason: str, message: str = "no", **headers: str) -> Response:
    body = {
        "kind": "Status",
        "apiVersion": "v1",
        "status": "Failure",
        "code": code,
        "reason": reason,
        "message": message,
    }
    return Response(orjson.dumps(body), status_code=code, headers=headers, media_type="application/json")


def answer(value: Any, code: int = 200) -> Response:
    return Response(orjson.dumps(value), status_code=code, media_type="application/json")


def stream(*events: tuple[str, Any], then_hang: bool = False) -> Response:
    """Return a watch response with these events, which then ends or, with ``then_hang``, stays open."""

    async def lines() -> AsyncIterator[bytes]:
        for type_, obj in events:
            yield orjson.dumps({"type": type_, "object": obj}) + b"\n"
        if then_hang:
            await asyncio.Event().wait()

    return StreamingResponse(lines(), media_type="application/json")


@contextlib.asynccontextmanager
async def serving(handler: Handler) -> AsyncIterator[Client]:
    """Serve every request with ``handler``, and yield a client of that server."""
    methods = ["GET", "POST", "PUT", "PATCH", "DELETE"]
    app = Starlette(routes=[Route("/{path:path}", handler, methods=methods)])
    listener = socket.socket()
    listener.bind(("127.0.0.1", 0))
    listener.listen()  # from now on a client waits for the server instead of being refused
    # Like the real server, it leaves the closing of idle connections to the client, or a request could race with it.
    config = uvicorn.Config(app, log_config=None, lifespan="off", timeout_graceful_shutdown=1, timeout_keep_alive=3600)
    server = uvicorn.Server(config)
    server.capture_signals = contextlib.nullcontext  # type: ignore[method-assign,assignment]
    task = asyncio.create_task(server.serve(sockets=[listener]))
    client = Client(Config(server=f"http://127.0.0.1:{listener.getsockname()[1]}"))
    try:
        yield client
    finally:
        await client.close()
        server.should_exit = True
        await task
