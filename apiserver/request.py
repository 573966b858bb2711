"""One request as the handlers see it: path understood, query and headers at hand, body read within limits."""

from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any
from urllib.parse import parse_qsl

from minik8s.apimachinery import errors
from minik8s.apimachinery.resources import Resource, lookup
from minik8s.apiserver.user import User

Scope = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]

#: Upstream's limit for a request body.
MAX_BODY = 3 * 1024 * 1024
_NAMESPACE_SUBRESOURCES = ("status", "finalize")
#: Verbs that once stood in the path, before the resource. ``watch`` still may.
_PATH_VERBS = ("watch", "proxy")
#: No name of anything, but what a path with empty, missing or climbing segments has in a name's place.
_NAMELESS = frozenset(("", ".", ".."))
_OBJECT_VERBS = {"GET": "get", "HEAD": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
_COLLECTION_VERBS = {"GET": "list", "HEAD": "list", "POST": "create", "DELETE": "deletecollection"}


def is_path_segment(text: str) -> bool:
    """Whether it can be the name of an object, as paths have it (upstream's ``IsPathSegmentName``)."""
    return text not in _NAMELESS and "/" not in text and "%" not in text


class RequestInfo:
    """What a path and a method ask for, as authorization and the handlers name it (upstream's ``RequestInfo``).

    ``resource`` is None for paths that are not about a resource (``/version``) and for resources nobody serves; then
    ``plural`` tells the two apart. ``rest`` is what follows the subresource ``proxy``, from its slash on.

    ``malformed``: nothing is served at a path of this shape, say a cluster-scoped kind in a namespace. Its parts mean
    nothing, so nobody may be asked whether they are allowed: the answer is 404 before authorization.
    """

    __slots__ = (
        "group", "malformed", "name", "namespace", "path", "plural", "resource", "rest", "subresource", "verb", "version",
    )  # fmt: skip

    def __init__(self, method: str, path: str) -> None:
        self.path = path
        self.group = self.version = self.plural = self.namespace = self.name = self.subresource = self.rest = ""
        self.resource: Resource | None = None
        self.malformed = False
        self.verb = method.lower()
        parts = path.split("/")
        if len(parts) > 3 and parts[1] == "api":
            group, version, parts = "", parts[2], parts[3:]
        elif len(parts) > 4 and parts[1] == "apis":
            group, version, parts = parts[2], parts[3], parts[4:]
            self.malformed = not group
        else:
            return
        if parts == [""]:
            return  # the discovery of a version, with a slash at its end
        self.group, self.version = group, version
        self._understand(method, parts)

    def _understand(self, method: str, parts: list[str]) -> None:
        """Fill in what the path says; ``parts`` are its segments after the version."""
        slash = () if parts[-1] else (parts.pop(),)
        path_verb = parts.pop(0) if parts[0] in _PATH_VERBS else ""
        within = False
        if len(parts) > 1 and parts[0] == "namespaces":
            self.namespace = parts[1]
            if len(parts) > 2 and parts[2] not in _NAMESPACE_SUBRESOURCES:
                within, parts = True, parts[2:]
        count = len(parts)
        if not count or parts[0] in _NAMELESS:
            self.malformed = True
            return
        self.plural = parts[0]
        if count > 1:
            self.name = parts[1]
        if count > 2:
            self.subresource = parts[2]
            if parts[2] == "proxy":
                self.rest = "/".join(("", *parts[3:], *slash))
        self.verb = path_verb or (_OBJECT_VERBS if count > 1 else _COLLECTION_VERBS).get(method, "")
        resource = lookup(self.group, self.version, self.plural)
        if resource is not None:
            self.malformed = self.malformed or not self._is_served(resource, method, path_verb, within, parts)
            self.resource = None if self.malformed else resource

    def _is_served(self, resource: Resource, method: str, path_verb: str, within: bool, parts: list[str]) -> bool:
        """Whether upstream's router knows a path of this shape; ``within``: it has a namespace for its resource."""
        count = len(parts)
        if within is not resource.namespaced and (within or count > 1 or "list" not in resource.verbs):
            return False  # what lives in namespaces can be listed over all of them, and that is all
        if count > 2 and (parts[2] not in resource.subresources or (count > 3 and parts[2] != "proxy")):
            return False
        if path_verb and (path_verb != "watch" or method != "GET" or count > 2 or "watch" not in resource.verbs):
            return False
        if "//" not in self.path and "/." not in self.path and "%" not in self.path:
            return True
        # Behind a proxy anything may stand, before it everything has a name.
        return all(map(is_path_segment, [*parts[:2], *([self.namespace] if within else ())]))

    @property
    def is_resource(self) -> bool:
        return bool(self.plural)


def _nothing() -> None:
    """Who takes no seat leaves none."""


class Request:
    """``user`` is set by authentication, ``flow`` (headers of the answer) and ``leave`` by flow control; ``warnings`` end up as
    ``Warning`` headers, ``annotations`` in the audit log."""

    __slots__ = (
        "_body", "_headers", "_query", "annotations", "flow", "info", "leave", "method", "receive", "scope", "send", "user", "warnings",
    )  # fmt: skip

    def __init__(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.scope = scope
        self.receive = receive
        self.send = send
        self.method: str = scope["method"]
        self.info = RequestInfo(self.method, scope["path"])
        self.user: User = User("")
        self.warnings: list[str] = []
        self.annotations: dict[str, str] = {}
        self.flow: tuple[tuple[bytes, bytes], ...] = ()
        self.leave: Callable[[], None] = _nothing
        self._query: dict[str, str] | None = None
        self._headers: dict[bytes, bytes] | None = None
        self._body: bytes | None = None

    @property
    def query(self) -> dict[str, str]:
        """The first value of each parameter, as Go's ``Values.Get`` sees them."""
        if self._query is None:
            raw = self.scope["query_string"]
            found: dict[str, str] = {}
            if raw:
                for key, value in parse_qsl(raw.decode("latin-1"), keep_blank_values=True):
                    found.setdefault(key, value)
            self._query = found
        return self._query

    def query_all(self, name: str) -> list[str]:
        raw = self.scope["query_string"].decode("latin-1")
        return [value for key, value in parse_qsl(raw, keep_blank_values=True) if key == name]

    def flag(self, name: str) -> bool:
        """A boolean parameter as upstream reads it: there and neither ``0`` nor ``false``."""
        value = self.query.get(name)
        return value is not None and value.lower() not in ("0", "false")

    def integer(self, name: str) -> int | None:
        value = self.query.get(name)
        if value is None or value == "":
            return None
        try:
            number = int(value)
        except ValueError:
            number = 1 << 64
        if not -(1 << 63) <= number < 1 << 63:
            text = f"strconv.ParseInt: parsing {errors.quote(value)}: invalid syntax"
            raise errors.bad_request(text)
        return number

    def header(self, name: bytes) -> str:
        """A header by its lower-case name; several of one name are joined as HTTP allows."""
        if self._headers is None:
            found: dict[bytes, bytes] = {}
            for key, value in self.scope["headers"]:
                found[key] = found[key] + b", " + value if key in found else value
            self._headers = found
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
            return self._decoded(data)
        chunks, size = [data], len(data)
        while message.get("more_body"):
            message = await self.receive()
            if message["type"] == "http.disconnect":
                raise errors.bad_request("unexpected EOF")
            chunk = message.get("body", b"")
            chunks.append(chunk)
            size += len(chunk)
            if size > MAX_BODY:
                raise errors.too_large(f"limit is {MAX_BODY}")
        return self._decoded(b"".join(chunks))

    def _decoded(self, data: bytes) -> bytes:
        return data
