"""POSTs JSON reviews to admission and conversion webhooks over HTTPS. Upstream: ``webhook.ClientManager``.

Connections are pooled, because a TLS handshake costs more than most calls. Webhooks are untrusted: responses have a
size and a time limit, and a redirect is followed only on the same server. Error messages match Go's client, because
users search for them.
"""

import asyncio
import base64
import ssl
from collections import OrderedDict
from collections.abc import Callable
from functools import partial
from typing import Any
from urllib.parse import quote as url_quote
from urllib.parse import urljoin, urlsplit

import orjson

from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema import DecodeError, parse_json
from minik8s.apiserver.context import Context
from minik8s.apiserver.webhooks.generic import clean_path
from minik8s.apiserver.webhooks.services import resolve
from minik8s.componentbase.tracing import tracehooks
from minik8s.net import httpstream
from minik8s.net.httpstream import HttpError, Location, StreamedResponse
from minik8s.net.tls import servercerts, truststore
from minik8s.net.x509.verify import Pool

#: The largest response, in bytes: enough for a base64 patch that replaces the largest allowed object.
MAX_RESPONSE_BYTES = 5 * 1024 * 1024
#: How many bytes of an error response are quoted.
_MAX_ERROR = 2048
#: The most servers cached.
_MAX_SERVERS = 200
#: The redirects that repeat a POST. After any other, Go's client sends a GET without the review.
_REDIRECTS = (307, 308)
#: Go's HTTP client gives up at the tenth redirect.
_MAX_REQUESTS = 10
_PATH_CHARACTERS = "/%:@!$&()*+,;=~"
_MESSAGES = {
    400: "the server rejected our request for an unknown reason",
    401: "the server has asked for the client to provide credentials",
    404: "the server could not find the requested resource",
    405: "the server does not allow this method on the requested resource",
    409: "the server reported a conflict",
    422: "the server rejected our request due to an error in our request",
    429: "the server has received too many requests and has asked us to try again later",
    503: "the server is currently unable to handle the request",
    504: "the server was unable to return a response in the time allotted, but may still be processing the request",
}


class CallFailed(Exception):
    """A webhook call failed. ``code`` is the response's HTTP status, or 400 if there was none."""

    def __init__(self, why: str, code: int = 400) -> None:
        super().__init__(why)
        self.code = code


class WebhookClient:
    """Calls webhooks by ``clientConfig``, with a connection pool per server."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._servers: OrderedDict[tuple[object, ...], _Server] = OrderedDict()

    async def ask(self, config: Object, question: Object, seconds: int) -> Any:
        """POST a review to a webhook and return the decoded response. Raises CallFailed on an error or after
        ``seconds``.
        """
        server, path = self._server(config)
        target = f"{url_quote(clean_path(path), safe=_PATH_CHARACTERS)}?timeout={seconds}s"
        post = f"Post {quote(server.origin + target)}"
        try:
            async with asyncio.timeout(seconds):
                response, body = await server.post(target, orjson.dumps(question))
        except TimeoutError:
            raise CallFailed(f"{post}: context deadline exceeded") from None
        except (HttpError, StatusError) as error:
            raise CallFailed(f"{post}: {error}") from None
        return _decode(response, body)

    def _server(self, config: Object) -> tuple[_Server, str]:
        """Return the connection pool and the URL path for a ``clientConfig``."""
        service = config.get("service")
        bundle = config.get("caBundle") or ""
        if service is not None:
            namespace = service["namespace"]
            name = service["name"]
            port = service.get("port") or 443
            path = "/" + (service.get("path") or "").lstrip("/")
            origin = f"{name}.{namespace}.svc"
            key: tuple[object, ...] = (origin, port, bundle)
            resolve_service = partial(resolve, self._context, namespace, name, port)
            return self._cached_server(key, f"{origin}:{port}", origin, resolve_service), path
        try:
            parts = urlsplit(config.get("url") or "")
            host = parts.hostname or ""
            port = parts.port or 443
        except ValueError as error:
            raise CallFailed(f"Unparsable URL: {error}") from None
        return self._cached_server((parts.netloc, bundle), parts.netloc, host, lambda: (host, port)), parts.path

    def _cached_server(
        self, key: tuple[object, ...], authority: str, name: str, resolve_address: Callable[[], tuple[str, int]]
    ) -> _Server:
        server = self._servers.get(key)
        if server is None:
            server = _Server(authority, name, resolve_address, trust(str(key[-1])))
            self._servers[key] = server
            if len(self._servers) > _MAX_SERVERS:
                _, least_recent = self._servers.popitem(last=False)
                least_recent.close()
        self._servers.move_to_end(key)
        return server


def trust(bundle: str) -> ssl.SSLContext:
    """Build a TLS context that trusts a ``caBundle`` (base64 PEM), or the system's CAs if it is empty."""
    try:
        return servercerts.verifying(Pool.from_pem(base64.b64decode(bundle)) if bundle else truststore.roots())
    except (OSError, ValueError) as error:
        raise CallFailed(str(error)) from None


class _Server:
    """One webhook server's address and TLS settings, and its idle connections."""

    def __init__(
        self, authority: str, name: str, resolve_address: Callable[[], tuple[str, int]], tls: ssl.SSLContext
    ) -> None:
        self.origin = f"https://{authority}"
        self._authority = authority
        self._pool = httpstream.Pool(lambda: Location(*resolve_address(), tls, name))

    async def post(self, target: str, body: bytes) -> tuple[StreamedResponse, bytes]:
        """POST a body, following redirects on this server. Raises HttpError."""
        for _ in range(_MAX_REQUESTS):
            response, content = await self._post_once(target, body)
            if response.status not in _REDIRECTS or not response.headers.get("location"):
                return response, content
            target = _redirect_target(self.origin + target, response.headers["location"])
        raise HttpError(f"stopped after {_MAX_REQUESTS} redirects")

    async def _post_once(self, target: str, body: bytes) -> tuple[StreamedResponse, bytes]:
        headers = [
            ("Host", self._authority), ("User-Agent", "kube-apiserver-admission"), ("Accept", "application/json, */*"),
            ("Content-Type", "application/json"),
        ]  # fmt: skip
        if (span := tracehooks.active()) is not None:
            headers += span.headers().items()
        response = await self._pool.send("POST", target, headers, body, may_repeat=True)
        with self._pool.reusing(response):
            return response, await read(response)

    def close(self) -> None:
        self._pool.close()


def _redirect_target(url: str, location: str) -> str:
    """Return the path and query to which a request for ``url`` is redirected. Raises HttpError for another server."""
    try:
        old = urlsplit(url)
        new = urlsplit(urljoin(url, location))
        is_same_server = (new.scheme, new.hostname, new.port or 443) == (old.scheme, old.hostname, old.port or 443)
    except ValueError as error:
        raise HttpError(f"failed to parse Location header {quote(location)}: {error}") from None
    if not is_same_server:
        remedy = "put that address into the webhook's clientConfig"
        raise HttpError(f"a redirect to another server, {quote(location)}, is not followed in this cluster: {remedy}")
    target = (new.path or "/") + (f"?{new.query}" if new.query else "")
    return url_quote(target, safe=f"{_PATH_CHARACTERS}?")


async def read(answer: StreamedResponse, most: int = MAX_RESPONSE_BYTES) -> bytes:
    """Read a response's whole body. Raises HttpError if it exceeds ``most`` bytes."""
    parts = []
    size = 0
    async for piece in answer.body():
        parts.append(piece)
        size += len(piece)
        if size > most:
            raise HttpError(f"the answer is longer than {most} bytes")
    return b"".join(parts)


def _decode(response: StreamedResponse, body: bytes) -> Any:
    if not 200 <= response.status <= 206:
        raise CallFailed(_error_message(response.status, body), response.status)
    if not body:
        media = response.headers.get("content-type", "")
        raise CallFailed(f"0-length response with status code: {response.status} and content type: {media}")
    try:
        return parse_json(body)[0]
    except DecodeError as error:
        raise CallFailed(f"couldn't get version/kind; {error}") from None


def _error_message(status: int, body: bytes) -> str:
    text = body[:_MAX_ERROR].decode("utf-8", "replace").strip() or "unknown"
    if status in (403, 406, 415):
        return text
    if status >= 500 and status not in _MESSAGES:
        return f"an error on the server ({quote(text)}) has prevented the request from succeeding"
    default = f"the server responded with the status code {status} but did not return more information"
    return _MESSAGES.get(status, default)
