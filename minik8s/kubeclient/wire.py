"""HTTP/1.1 without waiting: a request as bytes, an answer out of bytes, and how a call fails.

:mod:`kubeclient.http` and :mod:`kubeclient.blocking` move the bytes: the one on an event loop, for components, the other without,
for a command that asks one thing after the other and ends.
"""

import ssl
from collections import deque
from collections.abc import AsyncGenerator, Callable, Mapping
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

import httptools

#: Seconds for the TCP and TLS handshakes together; client-go's dial timeout.
CONNECT_TIMEOUT = 30.0
_PATH_SAFE = "/:@!$&'()*+,;=-._~%"


class TransportError(Exception):
    """No answer: the server cannot be reached, the connection broke, or nothing came in time."""


class ConnectError(TransportError):
    """No connection, so nothing was sent."""


class ConnectionBroken(TransportError):
    """The connection ended before the answer did; whether the server has acted is unknown."""


class ReadTimeout(TransportError):
    """The server was silent for too long."""


class Response:
    """An answer, whatever its code. Names of headers are in lower case."""

    __slots__ = ("content", "headers", "status_code")

    def __init__(self, status_code: int, headers: dict[str, str], content: bytes = b"") -> None:
        self.status_code, self.headers, self.content = status_code, headers, content

    @property
    def is_success(self) -> bool:
        return 200 <= self.status_code < 300


class Exchange:
    """One request's answer while it comes in. ``status`` is 0 until its head is there."""

    __slots__ = ("chunks", "complete", "headers", "status")

    def __init__(self) -> None:
        self.status = 0
        self.headers: dict[str, str] = {}
        self.chunks: deque[bytes] = deque()
        self.complete = False


class ResponseReader:
    """One connection's answers: the methods that httptools' parser calls fill the exchange under way."""

    def __init__(self) -> None:
        self._parser = httptools.HttpResponseParser(self)
        self._exchange: Any = None
        self._informational = False
        self._until_close = False

    def on_header(self, name: bytes, value: bytes) -> None:
        if self._exchange is not None:
            key, text, headers = name.decode("latin-1").lower(), value.decode("latin-1"), self._exchange.headers
            # The one header that servers repeat, and that somebody reads.
            headers[key] = f"{headers[key]}, {text}" if key == "warning" and key in headers else text

    def on_headers_complete(self) -> None:
        exchange, code = self._exchange, self._parser.get_status_code()
        if exchange is None:
            return
        self._informational = 100 <= code < 200 and code != 101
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

    def _finish(self) -> None:
        """The answer is whole."""
        raise NotImplementedError


class Transport:
    """All calls to one server. ``context`` gives the one for the next connection; None: no TLS."""

    def __init__(
        self,
        base_url: str,
        context: Callable[[], ssl.SSLContext] | None,
        *,
        server_name: str = "",
        headers: Mapping[str, str] | None = None,
    ) -> None:
        parts = urlsplit(base_url)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError(f"{base_url!r} is no URL of a server: want https://host:port")
        self._host, self._port = parts.hostname, parts.port or (443 if parts.scheme == "https" else 80)
        self._context = context if parts.scheme == "https" else None
        self._server_name = (server_name or parts.hostname) if self._context is not None else None
        self._prefix = parts.path.rstrip("/")
        self._fixed = _header_lines({"host": parts.netloc.rpartition("@")[2], **(headers or {})})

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
        """The whole answer. ``timeout``: the longest silence in seconds."""
        raise NotImplementedError

    def stream(
        self,
        path: str,
        *,
        params: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: float,
        read_timeout: float | None,
    ) -> AsyncGenerator[bytes | Response, None]:
        """A GET's answer as it comes: first the :class:`Response` without its content, then the pieces of that.

        ``timeout`` is for the beginning of the answer, ``read_timeout`` the longest silence afterwards (None: any).
        """
        raise NotImplementedError

    async def sleep(self, seconds: float) -> None:
        raise NotImplementedError

    async def close(self) -> None:
        raise NotImplementedError

    def _encode(
        self,
        method: str,
        path: str,
        params: Mapping[str, Any] | None,
        headers: Mapping[str, str] | None,
        content: bytes | None,
    ) -> bytes:
        target = (
            quote(self._prefix + path, safe=_PATH_SAFE + "?")
            if not path.isascii() or " " in path
            else self._prefix + path
        )
        if params:
            target += ("&" if "?" in target else "?") + urlencode(params)
        head = f"{method} {target} HTTP/1.1\r\n{self._fixed}"
        if headers:
            head += _header_lines(headers)
        if content is not None:
            return f"{head}content-length: {len(content)}\r\n\r\n".encode("latin-1") + content
        if method not in ("GET", "HEAD", "DELETE"):
            head += "content-length: 0\r\n"
        return f"{head}\r\n".encode("latin-1")


def _header_lines(headers: Mapping[str, str]) -> str:
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    if lines.count("\r") != len(headers) or lines.count("\n") != len(headers):
        raise ValueError("a header's value must be one line")
    return lines
