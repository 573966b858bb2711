"""The request that filters and handlers see: parsed path, query and headers, and a size-limited body.

Upstream: ``k8s.io/apiserver/pkg/endpoints/request``.
"""

import time
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any, Protocol
from urllib.parse import parse_qsl

from minik8s.apimachinery import errors
from minik8s.apimachinery.resources import Resource, lookup
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.encoding.pieces import Pieces
from minik8s.util.strconv import parse_int64

type Scope = MutableMapping[str, Any]
type Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
type Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]

#: The key of the ``Request`` in the ASGI scope.
REQUEST = "minik8s.request"
#: With this key in the scope, a watch's events go through ``send`` and not straight to the connection.
SEND_EVENTS = "minik8s.send_events"
#: Upstream's limit for a request body.
MAX_BODY = 3 * 1024 * 1024
_LONG_RUNNING = frozenset(("attach", "exec", "log", "portforward", "proxy"))
_NAMESPACE_SUBRESOURCES = ("status", "finalize")
#: Deprecated verbs in the path, before the resource. Only ``watch`` is still served.
_PATH_VERBS = ("watch", "proxy")
#: Path segments that cannot be an object's name.
_NAMELESS = frozenset(("", ".", ".."))
_OBJECT_VERBS = {"GET": "get", "HEAD": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
_COLLECTION_VERBS = {"GET": "list", "HEAD": "list", "POST": "create", "DELETE": "deletecollection"}


def is_path_segment(text: str) -> bool:
    """Return whether the text is a valid object name in a URL path (upstream's ``IsPathSegmentName``)."""
    return text not in _NAMELESS and "/" not in text and "%" not in text


class RequestInfo:
    """The verb, resource, namespace and name parsed from a request's method and path.

    - ``resource``: None for a non-resource path such as ``/version``, and for an unknown resource.
    - ``plural``: the resource's name in the path, even if it is unknown; empty for a non-resource path.
    - ``rest``: the path after the ``proxy`` subresource, with its leading slash.
    - ``malformed``: true for a path that is never served, such as a cluster-scoped kind inside a namespace. The
      other fields are then meaningless, so the request gets 404 before authorization.
    """

    __slots__ = (
        "group", "malformed", "name", "namespace", "path", "plural", "resource", "rest", "subresource", "verb",
        "version",
    )  # fmt: skip

    def __init__(self, method: str, path: str) -> None:
        self.path = path
        self.group = ""
        self.version = ""
        self.plural = ""
        self.namespace = ""
        self.name = ""
        self.subresource = ""
        self.rest = ""
        self.resource: Resource | None = None
        self.malformed = False
        self.verb = method.lower()
        segments = path.split("/")
        if len(segments) > 3 and segments[1] == "api":
            group = ""
            version, *segments = segments[2:]
        elif len(segments) > 4 and segments[1] == "apis":
            group, version, *segments = segments[2:]
            self.malformed = not group
        else:
            return
        if segments == [""]:
            return  # a version's discovery path with a trailing slash
        self.group = group
        self.version = version
        self._parse(method, segments)

    def _parse(self, method: str, segments: list[str]) -> None:
        """Set the verb, resource, namespace and name from the path segments after the version."""
        trailing_slash = () if segments[-1] else (segments.pop(),)
        path_verb = segments.pop(0) if segments[0] in _PATH_VERBS else ""
        in_namespace = False
        if len(segments) > 1 and segments[0] == "namespaces":
            self.namespace = segments[1]
            if len(segments) > 2 and segments[2] not in _NAMESPACE_SUBRESOURCES:
                in_namespace = True
                segments = segments[2:]
        count = len(segments)
        if not count or segments[0] in _NAMELESS:
            self.malformed = True
            return
        self.plural = segments[0]
        if count > 1:
            self.name = segments[1]
        if count > 2:
            self.subresource = segments[2]
            if segments[2] == "proxy":
                self.rest = "/".join(("", *segments[3:], *trailing_slash))
        self.verb = path_verb or (_OBJECT_VERBS if count > 1 else _COLLECTION_VERBS).get(method, "")
        resource = lookup(self.group, self.version, self.plural)
        if resource is not None:
            self.malformed = self.malformed or not self._is_served(resource, method, path_verb, in_namespace, segments)
            self.resource = None if self.malformed else resource

    def _is_served(
        self, resource: Resource, method: str, path_verb: str, in_namespace: bool, segments: list[str]
    ) -> bool:
        """Return whether upstream routes a path of this shape. ``segments`` begin with the resource."""
        count = len(segments)
        if in_namespace is not resource.namespaced and (in_namespace or count > 1 or "list" not in resource.verbs):
            return False  # without a namespace, a namespaced resource can only be listed
        if count > 2 and (segments[2] not in resource.subresources or (count > 3 and segments[2] != "proxy")):
            return False
        if path_verb and (path_verb != "watch" or method != "GET" or count > 2 or "watch" not in resource.verbs):
            return False
        if in_namespace and not is_path_segment(self.namespace):
            return False
        return all(map(is_path_segment, segments[:2]))  # the segments after ``proxy`` are arbitrary

    @property
    def is_resource(self) -> bool:
        return bool(self.plural)

    @property
    def is_long_running(self) -> bool:
        """Return whether the request streams from a pod or proxy. Timeouts and flow control do not apply to those."""
        return self.subresource in _LONG_RUNNING


def parse_bool(text: str) -> bool:
    """Convert a query parameter as upstream does: everything except ``0`` and ``false`` is true."""
    return text.lower() not in ("0", "false")


def parse_int(text: str) -> int:
    """Convert a query parameter to a 64-bit integer. Raises upstream's 400 for anything else, even an empty value."""
    number = parse_int64(text)
    if number is None:
        raise errors.bad_request(f"strconv.ParseInt: parsing {errors.quote(text)}: invalid syntax")
    return number


def _parse_query(raw: bytes) -> list[tuple[str, str]]:
    return parse_qsl(raw.decode("latin-1"), keep_blank_values=True)


def _joined(pairs: list[tuple[bytes, bytes]]) -> dict[bytes, bytes]:
    """Return the headers by name, with the values of a repeated one joined by commas."""
    headers = dict(pairs)
    if len(headers) == len(pairs):
        return headers
    headers.clear()
    for name, value in pairs:
        headers[name] = headers[name] + b", " + value if name in headers else value
    return headers


class AuditRecorder(Protocol):
    """The interface of a request's ``audit.event.AuditContext`` that filters and response writers use to record audit
    data.
    """

    id: str
    status: int
    impersonation_constraint: str

    def capture_body(self, receive: Receive) -> Receive: ...
    def record_decision(self, allowed: bool, reason: str) -> None: ...
    def record_response(self, body: bytes | Pieces) -> None: ...
    def emit(self, stage: str) -> None: ...


def _no_seats() -> None:
    """Do nothing. This is ``Request.release_seats`` until flow control has assigned the request seats."""


#: The user of a request that has not been authenticated.
_UNKNOWN = User("")


class Request:
    """One HTTP request, with the state that the filters attach to it.

    - ``user``: the authenticated user.
    - ``flow_headers``: the response headers that name the request's FlowSchema and priority level.
    - ``release_seats``: a function that releases the request's flow-control seats (concurrency slots).
    - ``status``: the status code of the response, or 0 until it begins.
    - ``warnings``: messages to send as ``Warning`` headers.
    - ``annotations``: annotations for the audit log.
    - ``waits``: the seconds spent in flow control's queues and in admission webhooks, which the SLI latency excludes.
    - ``inflight``: ``readOnly`` or ``mutating`` while the in-flight metric counts the request, else empty.
    """

    __slots__ = (
        "_body", "_headers", "_query", "annotations", "audit", "flow_headers", "inflight", "info", "method", "receive",
        "release_seats", "responded", "scope", "send", "start_time", "status", "user", "waits", "warnings",
    )  # fmt: skip

    def __init__(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.start_time = time.perf_counter()
        self.scope = scope
        self.receive = receive
        self.send = send
        self.method: str = scope["method"]
        self.info = RequestInfo(self.method, scope["path"])
        self.user = _UNKNOWN
        self.audit: AuditRecorder | None = None
        self.inflight = ""
        self.responded = False
        self.status = 0
        self.warnings: list[str] = []
        self.annotations: dict[str, str] = {}
        self.waits: list[float] = []
        self.flow_headers: tuple[tuple[bytes, bytes], ...] = ()
        self.release_seats: Callable[[], None] = _no_seats
        self._query: dict[str, str] | None = None
        self._headers: dict[bytes, bytes] | None = None
        self._body: bytes | None = None

    @property
    def is_http2(self) -> bool:
        return self.scope.get("http_version") == "2"

    @property
    def query(self) -> dict[str, str]:
        """Return the first value of each query parameter, like Go's ``Values.Get``."""
        if self._query is None:
            self._query = {}
            if self.scope["query_string"]:
                for key, value in _parse_query(self.scope["query_string"]):
                    self._query.setdefault(key, value)
        return self._query

    def replace_query(self, raw: bytes) -> None:
        """Make the handlers see another query string."""
        self.scope["query_string"] = raw
        self._query = None

    def query_all(self, name: str) -> list[str]:
        if name not in self.query:
            return []
        return [value for key, value in _parse_query(self.scope["query_string"]) if key == name]

    def flag(self, name: str) -> bool:
        """Return whether a boolean query parameter is present and neither ``0`` nor ``false``."""
        value = self.query.get(name)
        return value is not None and parse_bool(value)

    def header(self, name: bytes) -> str:
        """Return a header by its lower-case name, with repeated values joined by commas; empty if absent."""
        if self._headers is None:
            self._headers = _joined(self.scope["headers"])
        return self._headers.get(name, b"").decode("latin-1")

    async def body(self) -> bytes:
        if self._body is None:
            self._body = await self._read()
        return self._body

    async def _read(self) -> bytes:
        length = self.header(b"content-length")
        if length.isdigit() and int(length) > MAX_BODY:
            raise errors.too_large(f"limit is {MAX_BODY}")
        message = await self.receive()
        if message["type"] == "http.disconnect":
            raise errors.bad_request("unexpected EOF")
        data: bytes = message.get("body", b"")
        if not message.get("more_body"):
            return data
        chunks = [data]
        size = len(data)
        while message.get("more_body"):
            message = await self.receive()
            if message["type"] == "http.disconnect":
                raise errors.bad_request("unexpected EOF")
            chunk = message.get("body", b"")
            chunks.append(chunk)
            size += len(chunk)
            if size > MAX_BODY:
                raise errors.too_large(f"limit is {MAX_BODY}")
        return b"".join(chunks)
