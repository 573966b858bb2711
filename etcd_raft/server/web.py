"""A minimal HTTP/1.1 server for the health and metrics endpoints and the JSON gateway.

Requests are read by ``httpstream``: uvicorn would add about 5 MB to a member that runs alone, and slow its start. A
handler gets an ``Exchange``, which streams the request body and sends a whole or chunked response.
"""

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any
from urllib.parse import parse_qs, unquote
from wsgiref.handlers import format_date_time

from minik8s.net.httprequest import encode_response_head
from minik8s.net.httpstream import HttpError, RequestHead, read_body, read_head

log = logging.getLogger(__name__)

_MAX_HEAD = 64 * 1024
_IDLE_SECONDS = 120.0
# Like etcd's default --cors: any origin is allowed, since authorization does not depend on the origin.
_CORS = {
    "Access-Control-Allow-Headers": "accept, content-type, authorization",
    "Access-Control-Allow-Methods": "POST, GET, OPTIONS, PUT, DELETE",
    "Access-Control-Allow-Origin": "*",
}
TEXT = "text/plain; charset=utf-8"
JSON = "application/json"

Handler = Callable[["Exchange"], Awaitable[None]]


class BadRequest(Exception):
    """The request is malformed or too large. The message is sent to the client."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status


class Exchange:
    """One HTTP request and its response."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, head: bytes, max_body: int) -> None:
        self._reader = reader
        self._writer = writer
        try:
            self._head = RequestHead(head)
        except HttpError as error:
            raise BadRequest(400, str(error)) from None
        self.method = self._head.method
        path, _, query = self._head.target.partition("?")
        self.path = unquote(path)
        self.query = {name: values[-1] for name, values in parse_qs(query, keep_blank_values=True).items()}
        self.headers = dict(self._head.headers)
        options = self.headers.get("connection", "").lower()
        self.keep_alive = self._head.version == "HTTP/1.1" and "close" not in options
        self._max_body = max_body
        self._body_started = False
        self.answered = False

    # ---- the request

    async def parts(self) -> AsyncIterator[bytes]:
        """Yield the request body in chunks. Raises ``BadRequest`` if it is too large or malformed."""
        self._body_started = True
        if self.headers.get("expect", "").lower() == "100-continue":
            self._writer.write(encode_response_head(100))
        total = 0
        try:
            async for part in read_body(self._reader, self._head.chunked, self._head.length or 0):
                total += len(part)
                if total > self._max_body:
                    raise BadRequest(413, "the body is too large")
                yield part
            if self._head.chunked:
                await read_head(self._reader)
        except asyncio.IncompleteReadError:
            raise ConnectionResetError("the client disconnected during its request") from None
        except (ValueError, HttpError):
            raise BadRequest(400, "malformed chunked encoding") from None

    async def body(self) -> bytes:
        return b"".join([part async for part in self.parts()])

    async def skip_rest(self) -> None:
        """Discard an unread request body, so that the connection can serve the next request."""
        if not self._body_started:
            async for _ in self.parts():
                pass

    # ---- the response

    async def reply(self, status: int, kind: str, body: str | bytes, headers: dict[str, str] | None = None) -> None:
        data = body.encode() if isinstance(body, str) else body
        self._write_head(status, {"Content-Type": kind, **(headers or {}), "Content-Length": str(len(data))})
        if self.method != "HEAD":
            self._writer.write(data)
        await self._writer.drain()

    def preflight(self) -> None:
        """Respond to a CORS preflight request."""
        self._write_head(200, {"Content-Length": "0"})

    async def refuse(self, status: int, text: str, headers: dict[str, str] | None = None) -> None:
        """Send a plain-text error response."""
        await self.reply(status, TEXT, text, {**(headers or {}), "X-Content-Type-Options": "nosniff"})

    def begin(self, status: int, kind: str, headers: dict[str, str] | None = None) -> None:
        """Start a chunked response."""
        self.keep_alive = False  # a streaming response ends the connection
        self._write_head(status, {"Content-Type": kind, **(headers or {}), "Transfer-Encoding": "chunked"})

    async def chunk(self, data: bytes) -> None:
        self._writer.write(b"%x\r\n%s\r\n" % (len(data), data))
        await self._writer.drain()

    async def end(self) -> None:
        self._writer.write(b"0\r\n\r\n")
        await self._writer.drain()

    async def wait_disconnected(self) -> None:
        """Wait until the client closes the connection."""
        while await self._reader.read(1 << 12):
            pass

    def _write_head(self, status: int, headers: dict[str, str]) -> None:
        assert not self.answered, "an exchange has one answer"
        self.answered = True
        headers = {**_CORS, **headers, "Date": format_date_time(time.time())}
        if not self.keep_alive:
            headers["Connection"] = "close"
        self._writer.write(encode_response_head(status, headers.items()))


class WebServer:
    """Serves HTTP/1.1 requests sequentially on each connection. Other listeners can hand connections over through
    ``protocol``.
    """

    def __init__(self, handler: Handler, max_body: int) -> None:
        self._handler = handler
        self._max_body = max_body
        self._listeners: list[asyncio.Server] = []
        self._writers: set[asyncio.StreamWriter] = set()

    def protocol(self) -> asyncio.StreamReaderProtocol:
        """Return a protocol instance for a connection accepted by another listener."""
        return asyncio.StreamReaderProtocol(asyncio.StreamReader(limit=_MAX_HEAD), self._serve)

    async def listen(self, host: str, port: int, context: Any = None) -> None:
        loop = asyncio.get_running_loop()
        self._listeners.append(await loop.create_server(self.protocol, host, port, ssl=context))

    def stop(self) -> None:
        for listener in self._listeners:
            listener.close()
        for writer in list(self._writers):
            writer.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._writers.add(writer)
        try:
            while await self._exchange(reader, writer):
                pass
        except (OSError, HttpError) as error:
            log.debug("HTTP connection ended: %s", error)  # the client disconnected or sent nothing
        finally:
            self._writers.discard(writer)
            writer.close()

    async def _exchange(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
        """Serve one request. Return whether the connection can be reused."""
        async with asyncio.timeout(_IDLE_SECONDS):
            head = await read_head(reader)
        try:
            exchange = Exchange(reader, writer, head, self._max_body)
        except BadRequest as error:
            writer.write(encode_response_head(error.status, [("Connection", "close")]) + f"{error}\n".encode())
            await writer.drain()
            return False
        try:
            if exchange.method == "OPTIONS":
                exchange.preflight()
            else:
                await self._handler(exchange)
            await exchange.skip_rest()
        except BadRequest as error:
            exchange.keep_alive = False
            if not exchange.answered:
                await exchange.refuse(error.status, f"{error}\n")
        return exchange.keep_alive
