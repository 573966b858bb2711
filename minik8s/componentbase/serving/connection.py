"""A uvicorn HTTP protocol that lets the application see its connection and hijack it, for WebSocket, SPDY or a proxied
upgrade.

The protocol object is ``connection`` in the ASGI scope. uvicorn's own would close a connection that requests an
unknown upgrade.
"""

import asyncio
import contextlib
import re
import ssl
from typing import Any, override
from urllib.parse import unquote

import httptools
import uvicorn.server
from uvicorn.protocols.http.httptools_impl import STATUS_LINE, HttpToolsProtocol

from minik8s.componentbase.serving import tls
from minik8s.net import relay
from minik8s.net.httprequest import escape_non_ascii

#: How much a client may send after an upgrade request, before the response.
_MAX_EARLY_BYTES = 1 << 20
#: Go's limit on a request's URL and headers together. The parser itself has none.
MAX_HEAD_BYTES = 1 << 20
#: ``httptools.parse_url`` refuses longer URLs, because its offsets have 16 bits.
_MAX_PARSED_URL_BYTES = 65_535
_LONG_URL = re.compile(rb"(?:[A-Za-z]+://[^/?]+)?(/[^?]*)(?:\?(.*))?")
#: Closing while the client still sends resets the connection and loses the response, so linger as long as Go's server
#: does.
_LINGER_SECONDS = 0.5
_TOO_LARGE = b"HTTP/1.1 431 Request Header Fields Too Large\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"


def allow_status(status: int) -> None:
    """Let uvicorn send a status beyond 599, which Go passes on from a backend."""
    STATUS_LINE.setdefault(status, b"HTTP/1.1 %d \r\n" % status)


def split_url(url: bytes) -> tuple[bytes, bytes]:
    """Return the path and the query of a request's URL, however long. Raises ``httptools.HttpParserError``.

    The caller must have refused spaces and control characters.
    """
    if len(url) <= _MAX_PARSED_URL_BYTES:
        parsed = httptools.parse_url(url)
        return parsed.path, parsed.query or b""
    match = _LONG_URL.fullmatch(url)
    if match is None:
        raise httptools.HttpParserInvalidURLError("the URL has no path")
    return match[1], match[2] or b""


class _HeadTooLarge(Exception):
    pass


class Protocol(HttpToolsProtocol):
    """The server side of one HTTP connection, with a header size limit and :meth:`take_over` for upgrades."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._upgrading = False
        #: What the client sent after an upgrade request, before the response.
        self._early = b""
        #: Bytes received since the last parser callback: unfinished headers or trailers.
        self._pending = 0
        self._refused = False
        self._expects_request_line = True
        #: The last byte so far of an unfinished head whose lines end in LF alone.
        self._lf_head_tail = b""
        #: Bytes that are still to come of an upgrade request's own body, which the parser skips.
        self._upgrade_body = 0
        self._application = self.app
        self.app = self._run_application

    async def _run_application(self, scope: Any, receive: Any, send: Any) -> None:
        """Run the application, then mark a closed connection as disconnected, or uvicorn would log the unfinished
        response as an error.
        """
        await self._application(scope, receive, send)
        if self.transport.is_closing():
            send.__self__.disconnected = True

    def subject(self) -> dict[str, list[str]] | None:
        """Return the subject of the client's certificate, as :func:`tls.subject` does."""
        return tls.subject(self.transport)

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        """Break the reference cycles, so that the TLS buffers are freed now and not by a later collection."""
        super().connection_lost(exc)
        self._unset_keepalive_if_required()
        self.pipeline.clear()
        self.app = self._application
        self.cycle = None  # type: ignore[assignment]
        self.scope = None  # type: ignore[assignment]

    @override
    def on_message_begin(self) -> None:
        super().on_message_begin()
        self._expects_request_line = False
        self.scope["connection"] = self  # type: ignore[typeddict-unknown-key]

    @override
    def on_headers_complete(self) -> None:
        # `_pending` is only an estimate: it may include body bytes, and omits bytes received with the end of the
        # previous request.
        if self._pending > MAX_HEAD_BYTES // 2:
            size = len(self.url) + sum(len(name) + len(value) for name, value in self.headers)
            if size > MAX_HEAD_BYTES:
                raise _HeadTooLarge
        self._pending = 0
        if len(self.url) > _MAX_PARSED_URL_BYTES:
            self._start_with_long_url()
        else:
            super().on_headers_complete()
        self.headers = []  # uvicorn would add trailers to the request's headers, where no front proxy has checked them

    def _start_with_long_url(self) -> None:
        """Start the request with a URL that uvicorn can parse, and correct the scope before the application runs."""
        raw_path, query = split_url(self.url)
        path = unquote(raw_path.decode("ascii"))
        self.url = b"/"
        super().on_headers_complete()
        self.scope["path"] = path
        self.scope["raw_path"] = raw_path
        self.scope["query_string"] = query

    @override
    def on_body(self, body: bytes) -> None:
        self._pending = 0
        super().on_body(body)

    @override
    def on_message_complete(self) -> None:
        self._pending = 0
        self._expects_request_line = True
        super().on_message_complete()

    @override
    def data_received(self, data: bytes) -> None:  # type: ignore[override]  # a transport passes only bytes
        if self._refused:
            return
        if self._upgrading:
            self._early += self._feed_upgrade_body(data)
            if len(self._early) > _MAX_EARLY_BYTES:
                self.transport.pause_reading()
            return
        self._unset_keepalive_if_required()
        if self._lf_head_tail:
            data = self._with_crlf(data)
        elif self._expects_request_line:
            end = data.find(b"\n")
            if end > 0 and not data.startswith(b"\r", end - 1):
                data = self._with_crlf(data)
            if not data.isascii():
                line, newline, rest = data.partition(b"\n")
                data = escape_non_ascii(line) + newline + rest
        self._pending += len(data)
        try:
            self.parser.feed_data(data)
        except httptools.HttpParserUpgrade as upgrade:
            # The remaining bytes are not HTTP; the application decides whether to upgrade.
            self._upgrading = True
            if self.cycle is not None:
                self.cycle.keep_alive = False
                length = dict(self.scope["headers"]).get(b"content-length", b"")
                self._upgrade_body = int(length.strip().lstrip(b"0") or 0)
            self._early = self._feed_upgrade_body(data[upgrade.args[0] :])
        except httptools.HttpParserError as error:
            if isinstance(error.__context__, _HeadTooLarge):
                self._refuse_large_head()
            else:
                self._refused = True
                self.send_400_response("Invalid HTTP request received.")
        else:
            if self._pending > MAX_HEAD_BYTES:
                self._refuse_large_head()

    def _with_crlf(self, data: bytes) -> bytes:
        """Convert the line ends of a head that has LF alone, which Go accepts. One that mixes both becomes invalid."""
        tail = self._lf_head_tail
        head, blank_line, body = (tail + data).partition(b"\n\n")
        self._lf_head_tail = b"" if blank_line else head[-1:]
        return (head + blank_line).removeprefix(tail).replace(b"\n", b"\r\n") + body

    def _feed_upgrade_body(self, data: bytes) -> bytes:
        """Give the application what belongs to an upgrade request's body, and return the rest."""
        body = data[: self._upgrade_body]
        if self._upgrade_body:
            self._upgrade_body -= len(body)
            self.cycle.more_body = self._upgrade_body > 0
            self.on_body(body)
        return data[len(body) :]

    def _refuse_large_head(self) -> None:
        self._refused = True
        self.transport.write(_TOO_LARGE)
        self.loop.call_later(_LINGER_SECONDS, self.transport.close)

    def take_over(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Hijack the connection and return it as streams. The caller writes the response headers and closes it."""
        if self.cycle is not None:  # else the connection is lost already
            self.cycle.response_started = True
            self.cycle.response_complete = True
        self.connections.discard(self)
        loop = asyncio.get_running_loop()
        reader = asyncio.StreamReader(loop=loop)
        protocol = asyncio.StreamReaderProtocol(reader, loop=loop)
        transport = self.transport
        relay.defer_eof(transport)
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        early = self._early
        self._early = b""
        transport.resume_reading()
        if early:
            reader.feed_data(early)
        return reader, asyncio.StreamWriter(transport, protocol, reader, loop)


def configure(app: Any, **settings: Any) -> uvicorn.Config:
    """Return uvicorn's configuration for the ASGI application ``app``. ``settings`` are further arguments for it.

    By default the server logs no requests, leaves logging as it is set up, and believes no ``X-Forwarded-`` header.
    """
    defaults: dict[str, Any] = {
        "interface": "asgi3",
        "ws": "none",
        "lifespan": "off",
        "log_config": None,
        "access_log": False,
        "server_header": False,
        "proxy_headers": False,
    }
    return uvicorn.Config(app, **defaults | settings)


class Server(uvicorn.server.Server):
    """A uvicorn server that sleeps while idle instead of polling for shutdown ten times a second. ``stop`` ends it."""

    def __init__(self, config: uvicorn.Config) -> None:
        super().__init__(config)
        self._stop = asyncio.Event()
        self.capture_signals = contextlib.nullcontext  # type: ignore[method-assign,assignment]  # the process's own

    @override
    async def main_loop(self) -> None:
        await self._stop.wait()

    def stop(self) -> None:
        self.should_exit = True
        self._stop.set()


def secure(config: uvicorn.Config, *files: str, **options: Any) -> ssl.SSLContext | None:
    """Enable TLS on a uvicorn config, and return its context. The arguments are those of :func:`tls.context`."""
    config.load()
    config.ssl = tls.context(*files, **options)
    return config.ssl
