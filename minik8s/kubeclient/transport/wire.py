"""The I/O-free part of the HTTP/1.1 client: request encoding, response parsing and the transport errors.

:mod:`.http` drives it on an event loop, for components; :mod:`.blocking` drives it synchronously, for short
commands.
"""

import socket
import ssl
from collections import deque
from collections.abc import AsyncGenerator, Callable, Mapping
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

import httptools

from minik8s.net import socketerror
from minik8s.net.httprequest import encode_head

#: Seconds for the TCP and TLS handshakes together; client-go's dial timeout.
CONNECT_TIMEOUT = 30.0
_PATH_SAFE = "/:@!$&'()*+,;=-._~%?"
_SWITCHING_PROTOCOLS = 101


class TransportError(Exception):
    """A request got no response: the server is unreachable, the connection broke or a timeout expired."""


class ConnectError(TransportError):
    """The connection could not be established, so the request was not sent."""


class ConnectionBroken(TransportError):
    """The connection closed before the response was complete; the server may or may not have acted."""

    @classmethod
    def malformed(cls, error: httptools.HttpParserError) -> ConnectionBroken:
        return cls(f"malformed HTTP response: {error}")

    @classmethod
    def closed_by_server(cls) -> ConnectionBroken:
        return cls("the server closed the connection")


class ReadTimeout(TransportError):
    """The server sent no data within the timeout."""

    @classmethod
    def after(cls, seconds: float | None) -> ReadTimeout:
        return cls(f"no data from the server for {seconds:g} s")


class Request:
    """A request for either version of HTTP. Raises ValueError if its target or a header has a line break.

    The first header is ``host``. ``head`` is the encoded head for HTTP/1.1.
    """

    __slots__ = ("body", "head", "headers", "method", "target")

    def __init__(self, method: str, target: str, headers: list[tuple[str, str]], body: bytes) -> None:
        self.method = method
        self.target = target
        self.headers = headers
        self.body = body
        self.head = encode_head(method, target, headers)


class Response:
    """An HTTP response with any status code. Header names are lower case."""

    __slots__ = ("content", "headers", "status_code")

    def __init__(self, status_code: int, headers: dict[str, str], content: bytes = b"") -> None:
        self.status_code = status_code
        self.headers = headers
        self.content = content

    @property
    def is_success(self) -> bool:
        return 200 <= self.status_code < 300


class Exchange:
    """A response that is being received. ``status`` is 0 until the headers are complete."""

    __slots__ = ("chunks", "complete", "headers", "status")

    def __init__(self) -> None:
        self.status = 0
        self.headers: dict[str, str] = {}
        self.chunks: deque[bytes] = deque()
        self.complete = False


class ResponseReader:
    """Parses the responses of one connection: httptools calls its ``on_*`` methods, which fill the current exchange."""

    def __init__(self) -> None:
        self._parser = httptools.HttpResponseParser(self)
        self._exchange: Any = None
        self._informational = False
        self._until_close = False

    def on_header(self, name: bytes, value: bytes) -> None:
        if self._exchange is not None:
            key = name.decode("latin-1").lower()
            text = value.decode("latin-1")
            headers = self._exchange.headers
            if key == "warning" and key in headers:  # the only repeated header that callers read
                text = f"{headers[key]}, {text}"
            headers[key] = text

    def on_headers_complete(self) -> None:
        exchange = self._exchange
        code = self._parser.get_status_code()
        if exchange is None:
            return
        self._informational = 100 <= code < 200 and code != _SWITCHING_PROTOCOLS
        if self._informational:
            exchange.headers.clear()
            return
        exchange.status = code
        headers = exchange.headers
        self._until_close = "content-length" not in headers and "transfer-encoding" not in headers

    def on_body(self, body: bytes) -> None:
        if self._exchange is not None:
            self._exchange.chunks.append(body)

    def on_message_complete(self) -> None:
        if self._exchange is not None and not self._informational:
            self._finish()

    def _finish_at_eof(self) -> bool:
        """Handle the server's orderly close. Return whether that ends the current response, which has no length."""
        is_complete = self._until_close and self._exchange is not None and bool(self._exchange.status)
        if is_complete:
            self._finish()
        return is_complete

    def _finish(self) -> None:
        """Handle the end of the current response."""
        raise NotImplementedError


def through_proxy(proxy_url: str, host: str, port: int) -> socket.socket:
    """Return a socket that a proxy has connected to ``host:port``. Blocks, and raises OSError."""
    from minik8s.kubeclient.transport import tunnel  # noqa: PLC0415 - most clients have no proxy

    return tunnel.connect(proxy_url, host, port, CONNECT_TIMEOUT)


class Transport:
    """The base class of HTTP transports to one server. It builds requests; subclasses do the I/O.

    ``context`` returns the TLS context for each new connection; None means no TLS. ``proxy_url`` is the kubeconfig's
    ``proxy-url``.
    """

    def __init__(
        self,
        base_url: str,
        context: Callable[[], ssl.SSLContext] | None,
        *,
        server_name: str = "",
        headers: Mapping[str, str] | None = None,
        proxy_url: str = "",
    ) -> None:
        parts = urlsplit(base_url)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError(f"{base_url!r} is not a server URL: want https://host:port")
        self._host = parts.hostname
        self._port = parts.port or (443 if parts.scheme == "https" else 80)
        self._context = context if parts.scheme == "https" else None
        self._server_name = (server_name or parts.hostname) if self._context is not None else None
        self._prefix = parts.path.rstrip("/")
        self._proxy_url = proxy_url
        self._common_headers = list({"host": parts.netloc.rpartition("@")[2], **(headers or {})}.items())

    async def request(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        content: bytes | None = None,
        timeout: float,
    ) -> Response:
        """Send a request and return the complete response. ``timeout`` is the longest wait for data, in seconds."""
        exchange = await self._round_trip(self._new_request(method, path, params, headers, content), timeout)
        return Response(exchange.status, exchange.headers, b"".join(exchange.chunks))

    def stream(
        self,
        path: str,
        *,
        params: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: float,
        read_timeout: float | None,
    ) -> AsyncGenerator[bytes | Response]:
        """Send a GET; yield the :class:`Response` without content, then the chunks of the body.

        ``timeout`` applies until the headers arrive, ``read_timeout`` (None for no limit) between chunks.
        """
        return self._stream(self._new_request("GET", path, params, headers, None), timeout, read_timeout)

    async def sleep(self, seconds: float) -> None:
        raise NotImplementedError

    async def close(self) -> None:
        raise NotImplementedError

    async def _round_trip(self, request: Request, timeout: float) -> Exchange:
        """Send a request, and return its exchange once that is complete."""
        raise NotImplementedError

    def _stream(self, request: Request, timeout: float, read_timeout: float | None) -> AsyncGenerator[bytes | Response]:
        """Send a request, and yield what :meth:`stream` does."""
        raise NotImplementedError

    def _connect_error(self, error: OSError, timeout: float) -> ConnectError:
        if isinstance(error, TimeoutError):
            return ConnectError(f"no connection to {self._host}:{self._port} within {timeout:g} s")
        return ConnectError(f"cannot connect to {self._host}:{self._port}: {socketerror.reason(error)}")

    def _new_request(
        self,
        method: str,
        path: str,
        params: Mapping[str, Any] | None,
        headers: Mapping[str, str] | None,
        content: bytes | None,
    ) -> Request:
        target = self._prefix + path
        if not path.isascii() or " " in path:
            target = quote(target, safe=_PATH_SAFE)
        if params:
            target += ("&" if "?" in target else "?") + urlencode(params)
        all_headers = [*self._common_headers, *(headers or {}).items()]
        if content is not None or method not in ("GET", "HEAD", "DELETE"):
            all_headers.append(("content-length", str(len(content or b""))))
        return Request(method, target, all_headers, content or b"")
