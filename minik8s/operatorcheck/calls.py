"""A request of the operator and its reply, as the proxy sees them. Upstream: ``RequestInfoFactory``."""

from collections.abc import AsyncGenerator
from contextlib import suppress
from dataclasses import dataclass, field
from urllib.parse import parse_qsl, unquote, urlencode

import orjson

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.net.protowire import wire
from minik8s.util.formats import reader

_WRITES = frozenset(("create", "update", "patch", "delete", "deletecollection"))
_OBJECT_VERBS = {"GET": "get", "HEAD": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
_COLLECTION_VERBS = {"GET": "list", "HEAD": "list", "POST": "create", "DELETE": "deletecollection"}
_STREAMS = frozenset(("attach", "exec", "log", "portforward", "proxy"))
#: Requests for these change no object that a run is judged by.
_BOOKKEEPING = frozenset(("events", "leases"))
_REVIEW_GROUPS = ("authentication.k8s.io", "authorization.k8s.io")
_PROTOBUF_MAGIC = b"k8s\0"
#: Protobuf field numbers: of runtime.Unknown, of every object, and of ObjectMeta.
_UNKNOWN_RAW = 2
_OBJECT_METADATA = 1
_META_NAME = 1
_META_GENERATE_NAME = 2
_JSON = (("content-type", "application/json"),)


@dataclass
class Call:
    """A request. ``plural`` is empty unless it is for a resource. ``user`` is the name in the client's certificate."""

    method: str
    target: str
    headers: list[tuple[str, str]] = field(default_factory=list)
    body: bytes = b""
    user: str = ""

    def __post_init__(self) -> None:
        self.path, _, query = self.target.partition("?")
        self.query = dict(parse_qsl(query))
        self.verb = self.method.lower()
        self.group = ""
        self.api_version = ""
        self.namespace = ""
        self.plural = ""
        self.name = ""
        self.subresource = ""
        parts = [unquote(part) for part in self.path.strip("/").split("/")]
        if parts[0] == "api" and len(parts) > 2:
            self.api_version = parts[1]
            self._parse(parts[2:])
        elif parts[0] == "apis" and len(parts) > 3:
            self.group = parts[1]
            self.api_version = f"{parts[1]}/{parts[2]}"
            self._parse(parts[3:])

    def _parse(self, parts: list[str]) -> None:
        """Set the verb, namespace, resource and name from the path's segments after the API version."""
        watches = parts[0] == "watch" and len(parts) > 1
        parts = parts[1:] if watches else parts
        if parts[0] == "namespaces" and len(parts) > 2 and parts[2] not in ("status", "finalize"):
            self.namespace = parts[1]
            parts = parts[2:]
        self.plural, self.name, self.subresource = (*parts, "", "")[:3]
        self.verb = (_OBJECT_VERBS if self.name else _COLLECTION_VERBS).get(self.method, self.verb)
        if watches or (self.verb == "list" and self.flag("watch")):
            self.verb = "watch"

    def flag(self, name: str) -> bool:
        return self.query.get(name, "false").lower() not in ("false", "0")

    def header(self, name: str) -> str:
        return next((value for key, value in self.headers if key == name), "")

    @property
    def is_stream(self) -> bool:
        return self.verb == "watch" or self.subresource in _STREAMS

    @property
    def is_bookkeeping(self) -> bool:
        """Whether the request is for no resource, an Event or a Lease, or for authentication or authorization."""
        is_auth = self.group in _REVIEW_GROUPS or self.subresource == "token"
        return not self.plural or self.plural in _BOOKKEEPING or is_auth

    @property
    def is_write(self) -> bool:
        return self.verb in _WRITES and not (self.is_bookkeeping or self.is_stream or "dryRun" in self.query)

    def with_query(self, *, path: str = "", **changes: str) -> Call:
        """Return a copy with these query parameters set, or removed if they are empty."""
        query = {key: value for key, value in {**self.query, **changes}.items() if value}
        return Call(self.method, f"{path or self.path}?{urlencode(query)}", self.headers, self.body, self.user)

    def submitted_names(self) -> tuple[str, str]:
        """Return ``metadata.name`` and ``metadata.generateName`` of the body. Both are empty if it is malformed."""
        with suppress(ValueError, LookupError, EOFError, TypeError, AttributeError, reader.ReadError):
            if not self.body.startswith(_PROTOBUF_MAGIC):
                metadata = reader.load(self.body, "the request")["metadata"]
                return str(metadata.get("name") or ""), str(metadata.get("generateName") or "")
            envelope = _message(self.body.removeprefix(_PROTOBUF_MAGIC))
            obj = _message(envelope[_UNKNOWN_RAW])
            object_meta = _message(obj[_OBJECT_METADATA])
            return object_meta.get(_META_NAME, b"").decode(), object_meta.get(_META_GENERATE_NAME, b"").decode()
        return "", ""


def _message(data: bytes) -> dict[int, bytes]:
    """Return the fields of a protobuf message by number."""
    return {number: value for number, _, value in wire(data)}


@dataclass
class Reply:
    """A response. One that has a ``stream`` has no ``body``."""

    status: int
    headers: tuple[tuple[str, str], ...] = _JSON
    body: bytes = b""
    stream: AsyncGenerator[bytes] | None = None

    @classmethod
    def failure(cls, code: int, reason: str, message: str) -> Reply:
        return cls(code, body=orjson.dumps(StatusError(code, reason, message).status()))

    def json(self) -> Object:
        """Return the body's object; an empty one if it is not JSON."""
        return orjson.loads(self.body) if self.body.startswith(b"{") else {}
