"""A test harness: the proxy on real sockets, with scripted clients and endpoints."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from minik8s.addons.ingress.backends import Backend
from minik8s.addons.ingress.downstream import ClientProtocol, Find, ProxyState
from minik8s.addons.ingress.routes import build
from tests.addons.ingress.objects import ingress, path

Serve = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[Any]]
TIMEOUT = 30.0


async def request_of(reader: asyncio.StreamReader) -> tuple[str, dict[str, str], bytes]:
    """(request line, headers in lower case, body) of the next request; EOFError when there is none."""
    head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1")
    first, *lines = head.strip().split("\r\n")
    headers: dict[str, str] = {}
    for line in lines:
        name, _, value = line.partition(": ")
        assert name.lower() not in headers, f"{name} came twice"
        headers[name.lower()] = value
    if headers.get("transfer-encoding") == "chunked":
        body = b""
        while size := int(await reader.readline(), 16):
            body += await reader.readexactly(size)
            await reader.readexactly(2)
        await reader.readexactly(2)
        return first, headers, body
    return first, headers, await reader.readexactly(int(headers.get("content-length", 0)))


def answer(body: bytes = b"", status: str = "200 OK", **headers: str) -> bytes:
    lines = [
        f"HTTP/1.1 {status}",
        f"Content-Length: {len(body)}",
        *(f"{n.replace('_', '-')}: {v}" for n, v in headers.items()),
    ]
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


class Endpoint:
    """A scripted backend that records its requests in ``seen`` and counts its ``connections``."""

    def __init__(self, reply: Callable[[str, dict[str, str], bytes], bytes]) -> None:
        self._reply = reply
        self.seen: list[tuple[str, dict[str, str], bytes]] = []
        self.connections = 0

    async def __call__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        while True:
            request = await request_of(reader)
            self.seen.append(request)
            writer.write(self._reply(*request))


@contextlib.asynccontextmanager
async def endpoint(serve: Serve) -> AsyncIterator[tuple[str, int]]:
    """Serve a backend and yield its address. A connection closes when ``serve`` returns or the client disconnects."""

    connections: set[asyncio.Task[Any]] = set()

    async def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        connections.add(task)
        with contextlib.suppress(EOFError, OSError):
            await serve(reader, writer)
        writer.close()

    server = await asyncio.start_server(connected, "127.0.0.1", 0)
    try:
        yield server.sockets[0].getsockname()
    finally:
        server.close()
        if connections:
            await asyncio.wait(connections, timeout=TIMEOUT)  # the proxy has gone before


class Proxy:
    """A running proxy that routes ``shop.example`` to the Service ``web`` with the given endpoints."""

    def __init__(self, *endpoints: tuple[str, int], trusted_proxies: tuple[str, ...] = ()) -> None:
        self.backend = Backend()
        self.backend.endpoints = endpoints
        routes, _ = build([ingress("i", {"shop.example": [path("/", "web")]})])
        self.front = ProxyState(trusted_proxies)
        self.find: Find = lambda method, host, url, head: self.backend if routes.find(host, url) else None
        self.port = 0

    async def __aenter__(self) -> Proxy:
        loop = asyncio.get_running_loop()
        self._server = await loop.create_server(
            lambda: ClientProtocol(self.front, self.find, "http", 80), "127.0.0.1", 0
        )
        self.port = self._server.sockets[0].getsockname()[1]
        self._sweeping = asyncio.create_task(self.front.sweep())
        return self

    async def __aexit__(self, *exc: object) -> None:
        self._sweeping.cancel()
        self._server.close()
        for connection in list(self.front.connections):
            connection.abort()  # type: ignore[attr-defined]
        await asyncio.sleep(0)

    @contextlib.asynccontextmanager
    async def client(self) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
        async with asyncio.timeout(TIMEOUT):
            reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
            try:
                yield reader, writer
            finally:
                writer.close()

    async def ask(self, request: bytes) -> bytes:
        """Send a raw request and return everything received until the proxy closes the connection."""
        async with self.client() as (reader, writer):
            writer.write(request)
            return await reader.read(-1)

    async def get(self, url: str = "/", **headers: str) -> bytes:
        lines = "".join(f"{name.replace('_', '-')}: {value}\r\n" for name, value in headers.items())
        return await self.ask(f"GET {url} HTTP/1.1\r\nHost: shop.example\r\nConnection: close\r\n{lines}\r\n".encode())


async def response(reader: asyncio.StreamReader) -> tuple[int, bytes]:
    """Read one response with a Content-Length, or an interim one, and return (status, body)."""
    head = (await reader.readuntil(b"\r\n\r\n")).decode()
    lengths = [line for line in head.lower().split("\r\n") if line.startswith("content-length")]
    return int(head.split()[1]), await reader.readexactly(int(lengths[0].split(":")[1])) if lengths else b""
