"""The GET request of HTTP probes and lifecycle hooks. Upstream: ``pkg/probe/http``."""

import asyncio
import contextlib
import ssl
from dataclasses import dataclass
from urllib.parse import urljoin, urlsplit

from minik8s.componentbase.net import httpstream
from minik8s.componentbase.net.httpstream import HttpError, Location, StreamedResponse

MAX_BODY = 10 * 1024  # upstream's limit
_MAX_REDIRECTS = 10


@dataclass(slots=True)
class Response:
    status: int
    headers: dict[str, str]
    body: str


_insecure: ssl.SSLContext | None = None


def _tls() -> ssl.SSLContext:
    """Return a TLS context that skips certificate verification, as upstream's probes do."""
    global _insecure
    if _insecure is None:
        _insecure = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        _insecure.check_hostname = False
        _insecure.verify_mode = ssl.CERT_NONE
    return _insecure


async def get(url: str, headers: dict[str, str], timeout: float | None) -> Response:
    """GET a URL, following same-host redirects as upstream does.

    A redirect to another host is returned as the response.
    """
    try:
        async with asyncio.timeout(timeout):
            for _ in range(_MAX_REDIRECTS):
                response = await _get_once(url, headers)
                location = response.headers.get("location")
                if response.status not in (301, 302, 303, 307, 308) or not location:
                    return response
                target = urljoin(url, location)
                if urlsplit(target).hostname != urlsplit(url).hostname:
                    return response
                url = target
    except TimeoutError:
        raise HttpError(
            f'Get "{url}": context deadline exceeded (Client.Timeout exceeded while awaiting headers)'
        ) from None
    raise HttpError(f'Get "{url}": stopped after {_MAX_REDIRECTS} redirects')


async def _get_once(url: str, headers: dict[str, str]) -> Response:
    """Send one GET on a new connection, without following redirects. Raises HttpError."""
    parts = urlsplit(url)
    secure = parts.scheme == "https"
    location = Location(parts.hostname or "", parts.port or (443 if secure else 80), _tls() if secure else None)
    path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    request_headers = [(name, _as_utf8(value)) for name, value in headers.items()] + [("Connection", "close")]
    try:
        connection = await httpstream.connect(location)
        # Like Go, accept the bare LF that servers written as shell scripts send.
        response = await httpstream.exchange(connection, "GET", _as_utf8(path), request_headers, b"", bare_lf=True)
    except HttpError as error:
        raise HttpError(f'Get "{url}": {error}') from None
    try:
        body = b"" if response.status == 101 else await _read_body(response)
    finally:
        response.writer.transport.abort()  # nothing more will be read
    return Response(response.status, response.headers, body.decode(errors="replace"))


def _as_utf8(text: str) -> str:
    """Return the text whose Latin-1 encoding, which HTTP heads use, is the UTF-8 encoding of ``text``."""
    return text.encode().decode("latin-1")


async def _read_body(response: StreamedResponse) -> bytes:
    """Return at most :data:`MAX_BODY` bytes of the body. Truncation is no error, since only events show it."""
    body = b""
    with contextlib.suppress(HttpError):
        async with contextlib.aclosing(response.body()) as pieces:
            async for piece in pieces:
                body += piece
                if len(body) >= MAX_BODY:
                    break
    return body[:MAX_BODY]
