"""A minimal HTTP/1.1 server, for health and metrics endpoints and the store's JSON gateway.

uvicorn would add about 5 MB to each process, and slow its start. A handler gets an ``Exchange``, which streams the
request body and sends a whole or chunked response.
"""

import asyncio
import logging
import socket
import ssl
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from urllib.parse import parse_qs, unquote
from wsgiref.handlers import format_date_time

from minik8s.net.http1.heads import RequestHead
from minik8s.net.http1.parser import GO, BadHead
from minik8s.net.http1.reading import read_body, read_head
from minik8s.net.httprequest import encode_response_head
from minik8s.util import wait

log = logging.getLogger(__name__)

_IDLE_SECONDS = 120.0
_MAX_BODY = 1 << 16
TEXT = "text/plain; charset=utf-8"
JSON = "application/json"

type Handler = Callable[[Exchange], Awaitable[None]]


class Exchange:
    """One HTTP request and its response."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, head: bytes, max_body: int) -> None:
        self._reader = reader
        self._writer = writer
        self.transport = writer.transport
        self._head = RequestHead(head)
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
        #: Headers for whichever response is sent.
        self.response_headers: dict[str, str] = {}

    # ---- the request

    async def parts(self) -> AsyncIterator[bytes]:
        """Yield the request body in chunks. Raises ``BadHead`` if it is too large or malformed."""
        self._body_started = True
        if self.headers.get("expect", "").lower() == "100-continue":
            self._writer.write(encode_response_head(100))
        total = 0
        try:
            async for part in read_body(self._reader, self._head.chunked, self._head.length or 0):
                total += len(part)
                if total > self._max_body:
                    break
                yield part
        except asyncio.IncompleteReadError:
            raise ConnectionResetError("the client disconnected during its request") from None
        except ValueError:
            raise BadHead("malformed chunked encoding") from None
        if total > self._max_body:
            raise BadHead("the body is too large", 413)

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
        content_type = {"Content-Type": kind} if kind else {}
        self._write_head(status, {**content_type, **(headers or {}), "Content-Length": str(len(data))})
        if self.method != "HEAD":
            self._writer.write(data)
        await self._writer.drain()

    def close_afterwards(self) -> None:
        """End the connection after the response. Call it before that begins."""
        self.keep_alive = False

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
        headers = {**self.response_headers, **headers, "Date": format_date_time(time.time())}
        if not self.keep_alive:
            headers["Connection"] = "close"
        self._writer.write(encode_response_head(status, headers.items()))


class WebServer:
    """Serves HTTP/1.1 requests sequentially on each connection. Other listeners can hand connections over through
    ``protocol``.
    """

    def __init__(self, handler: Handler, max_body: int = _MAX_BODY, idle: float = _IDLE_SECONDS) -> None:
        """A connection is closed after ``idle`` seconds without a request."""
        self._handler = handler
        self._max_body = max_body
        self._idle = idle
        self._listeners: list[asyncio.Server] = []
        self._connections: dict[asyncio.Task[None], asyncio.StreamWriter] = {}

    def protocol(self) -> asyncio.StreamReaderProtocol:
        """Return a protocol instance for a connection accepted by another listener."""
        return asyncio.StreamReaderProtocol(asyncio.StreamReader(limit=GO.max_head), self._accept)

    async def listen(self, host: str, port: int, context: ssl.SSLContext | None = None) -> None:
        loop = asyncio.get_running_loop()
        self._listeners.append(await loop.create_server(self.protocol, host, port, ssl=context))

    async def listen_on(self, bound: socket.socket, context: ssl.SSLContext | None = None) -> None:
        loop = asyncio.get_running_loop()
        self._listeners.append(await loop.create_server(self.protocol, sock=bound, ssl=context))

    def stop(self) -> None:
        """Stop listening, and close each connection after what was written to it."""
        for listener in self._listeners:
            listener.close()
        for writer in list(self._connections.values()):
            writer.close()

    async def abort(self) -> None:
        """Stop listening, break all connections, and wait until their handlers have ended."""
        for writer in list(self._connections.values()):
            writer.transport.abort()
        self.stop()
        await wait.cancel(*self._connections)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(self._serve(reader, writer))
        self._connections[task] = writer
        task.add_done_callback(lambda _: self._connections.pop(task).close())

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while await self._exchange(reader, writer):
                pass
        except (OSError, asyncio.IncompleteReadError) as error:
            log.debug("HTTP connection ended: %s", error)  # the client disconnected or sent nothing
        except Exception:
            log.exception("an HTTP handler failed")

    async def _exchange(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
        """Serve one request. Return whether the connection can be reused."""
        try:
            async with asyncio.timeout(self._idle):
                exchange = Exchange(reader, writer, await read_head(reader), self._max_body)
        except BadHead as error:
            writer.write(encode_response_head(error.status, [("Connection", "close")]) + f"{error}\n".encode())
            await writer.drain()
            return False
        try:
            await self._handler(exchange)
            await exchange.skip_rest()
        except BadHead as error:
            exchange.keep_alive = False
            if not exchange.answered:
                await exchange.refuse(error.status, f"{error}\n")
        return exchange.keep_alive
