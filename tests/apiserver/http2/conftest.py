"""The real HTTP server in front of a small application, in the test's own process."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any

import pytest

from minik8s.apiserver.encoding.pieces import Pieces
from minik8s.apiserver.http2.connection import Http2Settings
from minik8s.apiserver.serving import server
from minik8s.net.listeners import listen
from tests.apiserver.harness import Pki
from tests.apiserver.http2.peer import Peer, RawPeer, client_context, connected


class Served:
    """An application whose paths each try one thing, and the server that runs it."""

    def __init__(self, pki: Pki, settings: Http2Settings | None) -> None:
        certificate, key = pki.issue("apiserver", "kube-apiserver", server=True)
        self.server = server.build(self.application, str(certificate), str(key), str(pki.ca), http2=settings)
        self.listener = listen("127.0.0.1", 0)
        self.listener.listen()
        self.port = self.listener.getsockname()[1]
        self.context = client_context(pki)
        self.scopes: list[dict[str, Any]] = []
        self.release = asyncio.Event()

    @property
    def connection(self) -> Any:
        (connection,) = self.server.server_state.connections
        return connection

    def connect(self, kind: Any = Peer) -> Any:
        return connected(self.port, self.context, kind)

    async def application(self, scope: Any, receive: Any, send: Any) -> None:
        self.scopes.append(scope)
        exchange = scope["connection"]
        body = b"ok"
        match scope["path"].split("/")[1:]:
            case ["echo"]:
                body = b""
                while (message := await receive())["type"] == "http.request":
                    body += message["body"]
                    if not message["more_body"]:
                        break
            case ["bytes", size] if size.isdecimal():
                body = b"x" * int(size)
            case ["pieces", count]:
                body = Pieces(b"[", b",", [b"x" * 999] * int(count), b"]")
            case ["wait"]:
                await self.release.wait()
            case ["header", size]:
                headers = [(b"X-Long", b"y" * int(size)), (b"Connection", b"close")]
                await send({"type": "http.response.start", "status": 204, "headers": headers})
                await send({"type": "http.response.body", "body": b"dropped"})
                return
            case ["log"]:
                await send({"type": "http.response.start", "status": 200})
                await send({"type": "http.response.body", "body": bytes(100_000), "more_body": True})
                await send({"type": "http.response.body"})
                return
            case ["broken"]:
                await send({"type": "http.response.start", "status": 200})
                raise ZeroDivisionError
        await exchange.respond(send.__self__, 200, [(b"content-length", b"%d" % len(body))], body)


@contextlib.asynccontextmanager
async def serving(pki: Pki, settings: Http2Settings | None) -> AsyncIterator[Served]:
    served = Served(pki, settings)
    task = asyncio.create_task(served.server.serve(sockets=[served.listener]))
    try:
        yield served
    finally:
        served.release.set()
        served.server.stop()
        await task


@pytest.fixture
async def served(pki: Pki) -> AsyncIterator[Served]:
    async with serving(pki, Http2Settings()) as running:
        yield running


@pytest.fixture
async def peer(served: Served) -> AsyncIterator[Peer]:
    async with served.connect() as client:
        yield client


@pytest.fixture
async def raw(served: Served) -> AsyncIterator[RawPeer]:
    async with served.connect(RawPeer) as client:
        yield client
