"""HTTP responses, complete or streamed, and helpers that build the common ones. Errors are ``Status`` objects."""

from collections.abc import AsyncIterator, Iterable
from typing import Any

import orjson

from minik8s.apimachinery.errors import StatusError, not_found
from minik8s.apimachinery.resources import RESOURCES, lookup
from minik8s.apiserver.encoding.compression import gzipped
from minik8s.apiserver.encoding.negotiation import PROTOBUF_TYPE
from minik8s.apiserver.encoding.pieces import Pieces, whole
from minik8s.apiserver.request import Request
from minik8s.apiserver.timeslice import sliced
from minik8s.net import relay
from minik8s.net.httpstream import HttpError

JSON = b"application/json"
PROTOBUF = PROTOBUF_TYPE.encode()
#: Responses of at least this size are gzipped, at the fastest level, if the client accepts it (upstream's threshold).
GZIP_FROM = 128 * 1024
_NO_CACHE = (b"cache-control", b"no-cache, private")
type Headers = Iterable[tuple[bytes, bytes]]
_GROUPS = frozenset(r.group for r in RESOURCES) - {""}


class Response:
    """A complete HTTP response held in memory."""

    __slots__ = ("body", "caching", "content_type", "headers", "status")

    def __init__(
        self,
        body: bytes | Pieces,
        status: int = 200,
        content_type: bytes = JSON,
        headers: Headers = (),
        caching: tuple[bytes, bytes] = _NO_CACHE,
    ) -> None:
        self.body = body
        self.status = status
        self.content_type = content_type
        self.headers = headers
        self.caching = caching

    def to_yaml(self) -> None:
        """Re-encode the JSON body as YAML, with keys sorted as upstream sorts them."""
        from minik8s.util.formats import yamlwriter  # noqa: PLC0415 - rarely needed

        self.body = yamlwriter.dump(orjson.loads(whole(self.body))).encode()
        self.content_type = b"application/yaml"

    async def send(self, request: Request) -> None:
        body = self.body
        headers = [self.caching, (b"content-type", self.content_type), *request.flow_headers, *self.headers]
        if not self.content_type:
            del headers[1]
        if request.warnings:
            headers += map(_warning_header, _limit_warnings(request.warnings))
        if len(body) >= GZIP_FROM and "gzip" in map(str.strip, request.header(b"accept-encoding").split(",")):
            body = await sliced(gzipped, body)
            headers += [(b"content-encoding", b"gzip"), (b"vary", b"Accept-Encoding")]
        headers.append((b"content-length", b"%d" % len(body)))

        # Write directly to the connection, unless a filter has wrapped uvicorn's ``send``.
        connection = request.scope.get("connection")
        cycle = getattr(request.send, "__self__", None)
        if connection is not None and cycle is not None:
            await connection.respond(cycle, self.status, headers, body)
            return
        await request.send({"type": "http.response.start", "status": self.status, "headers": headers})
        await request.send({"type": "http.response.body", "body": whole(body)})


class Stream:
    """A chunked HTTP response, such as a watch or a log."""

    __slots__ = ("chunks", "content_type", "headers", "status")

    def __init__(
        self, chunks: AsyncIterator[bytes], status: int = 200, content_type: bytes = JSON, headers: Headers = ()
    ) -> None:
        self.chunks = chunks
        self.status = status
        self.content_type = content_type
        self.headers = headers

    def head(self, request: Request) -> list[tuple[bytes, bytes]]:
        headers = [_NO_CACHE, (b"content-type", self.content_type), *request.flow_headers, *self.headers]
        return headers + list(map(_warning_header, _limit_warnings(request.warnings)))

    async def send(self, request: Request) -> None:
        await request.send({"type": "http.response.start", "status": self.status, "headers": self.head(request)})
        connection = request.scope.get("connection")
        try:
            async for chunk in self.chunks:
                await request.send({"type": "http.response.body", "body": chunk, "more_body": True})
        except HttpError:
            # Abort, so that the client sees the truncation; a clean end would hide it.
            if connection is not None:
                connection.transport.abort()
            return
        if connection is not None:
            await relay.flush(connection.transport)  # a complete response starts the timers that close its connection
        await request.send({"type": "http.response.body", "body": b""})


def json_response(obj: Any, request: Request | None = None, status: int = 200) -> Response:
    """Return the object as newline-terminated JSON, indented for ``pretty`` and, as upstream, for curl and browsers."""
    indent = orjson.OPT_INDENT_2 if request is not None and wants_pretty(request) else 0
    return Response(orjson.dumps(obj, option=indent | orjson.OPT_APPEND_NEWLINE), status)


def wants_pretty(request: Request) -> bool:
    if "pretty" in request.query:
        return request.flag("pretty")
    agent = request.header(b"user-agent")
    return agent.startswith(("curl", "Wget", "Mozilla/5.0"))


def error_response(error: StatusError, request: Request | None = None) -> Response:
    response = json_response(error.status(), request, error.code)
    if error.retry_after_seconds:
        response.headers = [(b"retry-after", str(error.retry_after_seconds).encode())]
    return response


def text_response(text: str, status: int = 200) -> Response:
    return Response(text.encode(), status, b"text/plain; charset=utf-8")


def page_not_found() -> Response:
    """Return the plain-text 404 of Go's HTTP router."""
    return text_response("404 page not found\n", 404)


def not_allowed() -> StatusError:
    """Return upstream's 405 for a path that does not support the method."""
    return StatusError(405, "MethodNotAllowed", "the server does not allow this method on the requested resource", {})


def not_found_response(request: Request) -> Response:
    """Return 404 as upstream does: a ``Status`` below a built-in API group and for a subresource that a CRD lacks,
    plain text elsewhere.
    """
    info = request.info
    parent = lookup(info.group, info.version, info.plural) if info.subresource else None
    if parent is not None and parent.definition is not None and parent.namespaced == bool(info.namespace):
        return error_response(not_found(parent, info.name), request)
    root, group, *_ = [*info.path.split("/")[1:3], ""]
    if root == "api" or (root == "apis" and group in _GROUPS):
        return error_response(
            StatusError(404, "NotFound", "the server could not find the requested resource", {}), request
        )
    return page_not_found()


#: Upstream's limits in characters: for all warnings of a response, and for each one once that total is exceeded.
_MAX_WARNINGS_LENGTH = 4096
_MAX_WARNING_LENGTH = 256


def _limit_warnings(warnings: list[str]) -> list[str]:
    """Deduplicate warnings. If they exceed the total limit, truncate each and keep only the first ones."""
    texts = list(filter(None, dict.fromkeys(warnings)))
    if sum(map(len, texts)) <= _MAX_WARNINGS_LENGTH:
        return texts
    truncated: list[str] = []
    size = 0
    for text in texts:
        if size >= _MAX_WARNINGS_LENGTH:
            break
        truncated.append(text[:_MAX_WARNING_LENGTH])
        size += len(truncated[-1])
    return truncated


def _warning_header(text: str) -> tuple[bytes, bytes]:
    """Format a ``Warning`` header (RFC 7234), replacing the control characters that would break it."""
    cleaned = "".join(c if c.isprintable() else " " for c in text)
    cleaned = cleaned.replace("\\", "\\\\").replace('"', '\\"')
    return b"warning", f'299 - "{cleaned}"'.encode()
