"""The GET request of HTTP probes and lifecycle hooks. Upstream: ``pkg/probe/http``."""

import asyncio
import contextlib
import re
import ssl
from dataclasses import dataclass
from functools import cache
from urllib.parse import quote, unquote_to_bytes, urljoin, urlsplit

from minik8s.net import httpstream
from minik8s.net.httpstream import HttpError, Location, StreamedResponse
from minik8s.net.tls import unverified

MAX_BODY = 10 * 1024  # upstream's limit
#: Separates the values of a header that is sent several times. No valid value contains it.
VALUE_SEPARATOR = "\n"
_MAX_REDIRECTS = 10
#: Go writes these itself, and drops those of the request.
_FRAMING_HEADERS = ("Content-Length", "Transfer-Encoding", "Trailer")
#: Go sends a path as it is written if it matches this, and otherwise escapes it anew.
_ESCAPED_PATH = re.compile(r"([A-Za-z0-9_.~!$&'()*+,;=:@/\[\]-]|%[0-9A-Fa-f]{2})*")


class PlainHttpError(HttpError):
    """The server answered an HTTPS request without TLS."""


@dataclass(slots=True)
class Response:
    status: int
    headers: dict[str, str]
    body: str
    body_error: str = ""
    """Why the body could not be read to its end or to the limit."""


@cache
def _tls() -> ssl.SSLContext:
    """Return a TLS context that skips certificate verification, as upstream's probes do."""
    return unverified.context()


async def get(url: str, headers: dict[str, str], timeout: float | None) -> Response:
    """GET a URL, following same-host redirects as upstream does.

    A redirect to another host is returned as the response.
    """
    deadline = None if timeout is None else asyncio.get_running_loop().time() + timeout
    try:
        for _ in range(_MAX_REDIRECTS):
            async with asyncio.timeout_at(deadline):
                response = await _get_once(url, headers)
            try:
                location = response.headers.get("location", "").encode("latin-1").decode(errors="replace")
                is_redirect = response.status in (301, 302, 303, 307, 308) and location
                if not is_redirect or urlsplit(urljoin(url, location)).hostname != urlsplit(url).hostname:
                    return await _read(response, deadline)
            finally:
                response.writer.transport.abort()  # nothing more will be read
            url = urljoin(url, location)
            if urlsplit(location).scheme:  # Go keeps a probe's own Host only for a relative redirect
                headers = {**headers, "Host": urlsplit(url).netloc}
    except ValueError as error:
        raise HttpError(f'Get "{url}": invalid URL: {error}') from None
    except TimeoutError:
        raise HttpError(
            f'Get "{url}": context deadline exceeded (Client.Timeout exceeded while awaiting headers)'
        ) from None
    raise HttpError(f'Get "{url}": stopped after {_MAX_REDIRECTS} redirects')


async def _get_once(url: str, headers: dict[str, str]) -> StreamedResponse:
    """Send one GET on a new connection, without following redirects. Raises HttpError."""
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https"):
        raise HttpError(f'Get "{url}": unsupported protocol scheme "{parts.scheme}"')
    secure = parts.scheme == "https"
    location = Location(parts.hostname or "", parts.port or (443 if secure else 80), _tls() if secure else None)
    path = parts.path if _ESCAPED_PATH.fullmatch(parts.path) else quote(unquote_to_bytes(parts.path), "$&+,/:;=@")
    target = (path or "/") + (f"?{parts.query}" if parts.query else "")
    request_headers = [
        (name, _as_utf8(value.strip(" \t")))
        for name, values in headers.items()
        if name not in _FRAMING_HEADERS
        for value in values.split(VALUE_SEPARATOR)
    ]
    if headers.get("Connection", "").lower() != "close":
        request_headers.append(("Connection", "close"))
    try:
        return await httpstream.send(location, "GET", _as_utf8(target), request_headers)
    except HttpError as error:
        cause = error.__context__
        is_plain = isinstance(cause, ssl.SSLError) and cause.reason == "WRONG_VERSION_NUMBER"
        raise (PlainHttpError if is_plain else HttpError)(f'Get "{url}": {error}') from None


def _as_utf8(text: str) -> str:
    """Return the text whose Latin-1 encoding, which HTTP heads use, is the UTF-8 encoding of ``text``."""
    return text.encode().decode("latin-1")


async def _read(response: StreamedResponse, deadline: float | None) -> Response:
    """Read at most :data:`MAX_BODY` bytes of the body, until the event loop's time ``deadline``."""
    body = b""
    problem = ""
    try:
        if response.status != 101:
            async with asyncio.timeout_at(deadline), contextlib.aclosing(response.body()) as pieces:
                async for piece in pieces:
                    body += piece
                    if len(body) >= MAX_BODY:
                        break
    except HttpError as error:
        problem = str(error)
    except TimeoutError:
        problem = "context deadline exceeded (Client.Timeout or context cancellation while reading body)"
    return Response(response.status, response.headers, body[:MAX_BODY].decode(errors="replace"), problem)
