"""A REST client for the Kubernetes API, over JSON. Upstream: ``client-go/rest`` and ``client-go/dynamic``.

    client = Client(Config.load(path))
    pods: ResourceClient[v1.Pod] = client.resource("v1", "pods")
    pod = await pods.get("web-0", "default")
    async for event in pods.watch("default", resource_version=rv): ...

Objects are plain dicts; the annotation only tells mypy their kind. Any non-2xx response raises :class:`ApiError` with
the server's Status.
"""

import contextlib
import copy
import ssl
from collections.abc import AsyncIterator, Callable, Mapping
from functools import cached_property, partial
from typing import Any, Generic, NamedTuple
from urllib.parse import quote

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object, ObjectT
from minik8s.componentbase.tracing import tracehooks
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.transport.blocking import BlockingClient
from minik8s.kubeclient.transport.wire import ConnectionBroken, Response, Transport, TransportError
from minik8s.util.errors import error_text
from minik8s.util.formats import jsontext

JSON_PATCH = "application/json-patch+json"
MERGE_PATCH = "application/merge-patch+json"
STRATEGIC_MERGE_PATCH = "application/strategic-merge-patch+json"
APPLY_PATCH = "application/apply-patch+yaml"

#: Accept headers that ask for metadata only, falling back to whole objects.
PARTIAL_METADATA = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json"
PARTIAL_METADATA_LIST = PARTIAL_METADATA.replace("PartialObjectMetadata", "PartialObjectMetadataList")

#: Retries of a request that gets 429 or 503 with Retry-After, as in client-go.
MAX_RETRIES = 10


def _encoded(body: Any, content_type: str) -> bytes:
    """Encode a body as JSON. A JSON patch gets Go's escapes, because its ``test`` compares strings as spelled."""
    content = jsontext.dumps(body)
    if content_type == JSON_PATCH:
        for character in "<>&\u2028\u2029":
            content = content.replace(character.encode(), b"\\u%04x" % ord(character))
    return content


class ApiError(Exception):
    """An error response from the API server.

    It has the HTTP ``code``, a ``reason`` such as ``NotFound``, a ``message``, and the whole ``status``.
    """

    def __init__(self, code: int, status: v1.Status) -> None:
        self.code = code
        self.status = status
        self.reason: str = status.get("reason") or ""
        self.message: str = status.get("message") or f"the server answered {code}"
        super().__init__(self.message)

    @property
    def not_found(self) -> bool:
        """Whether the status code is 404."""
        return self.code == 404

    @property
    def already_exists(self) -> bool:
        """Whether an object of that name exists already."""
        return self.reason == "AlreadyExists"

    @property
    def conflict(self) -> bool:
        """Whether the write conflicts with another, as when the object has changed since it was read."""
        return self.reason == "Conflict"

    @property
    def expired(self) -> bool:
        """Whether the resourceVersion or continue token is too old (410), so that the caller must list again."""
        return self.code == 410

    @property
    def namespace_terminating(self) -> bool:
        """Whether a create was refused because its namespace is terminating; retrying is pointless."""
        causes = (self.status.get("details") or {}).get("causes") or []
        return any(cause.get("reason") == "NamespaceTerminating" for cause in causes)


class WatchEvent(NamedTuple, Generic[ObjectT]):
    """One event of a watch. ``type`` is ADDED, MODIFIED, DELETED or BOOKMARK; an ERROR raises :class:`ApiError`."""

    type: str
    object: ObjectT


class Client:
    """A client of one API server, with one identity and its own connection pool. Call :meth:`close` when done.

    With ``http2``, concurrent requests and watches share a connection. It has no effect on a ``blocking`` client.
    """

    def __init__(
        self,
        config: Config,
        *,
        user_agent: str = "minik8s",
        timeout: float = 30.0,
        blocking: bool = False,
        http2: bool = False,
    ) -> None:
        self.config = config
        self._timeout = timeout
        self._identity = config.identity_headers()
        #: Extra headers for every request, such as impersonation, and a callback for ``Warning`` response headers.
        self.headers: Mapping[str, str] = {}
        self.on_warning: Callable[[str], None] | None = None
        self._new_transport = partial(
            _transport(blocking, http2),
            config.server,
            config.tls() if http2 else self.tls,
            server_name=config.tls_server_name,
            headers={"user-agent": user_agent, "accept-encoding": "identity"},
            proxy_url=config.proxy_url,
        )
        self._http = self._new_transport()
        self.sleep = self._http.sleep
        self._not_ready: str | None = None

    @cached_property
    def tls(self) -> Callable[[], ssl.SSLContext] | None:
        """The factory of TLS contexts for HTTP/1.1 connections to the server; None for plain HTTP."""
        return self.config.tls()

    def with_own_pool(self) -> Client:
        """Return a client like this one whose requests never wait behind this one's. Close it separately."""
        other = copy.copy(self)
        other._http = self._new_transport()  # noqa: SLF001
        return other

    def impersonating(self, user: str, groups: tuple[str, ...] = (), *, timeout: float = 30.0) -> Client:
        """Return a client that acts as another user on this one's connections. Do not close it."""
        other = copy.copy(self)
        other.config = self.config._replace(as_user=user, as_groups=groups)
        other._identity = other.config.identity_headers()  # noqa: SLF001
        other._timeout = timeout  # noqa: SLF001
        return other

    async def __aenter__(self) -> Client:
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Close the connections."""
        await self._http.close()

    def resource(self, api_version: str, plural: str, *, metadata_only: bool = False) -> ResourceClient[ObjectT]:
        """Return a client for one resource. With ``metadata_only``, reads return PartialObjectMetadata."""
        return ResourceClient(self, api_version, plural, metadata_only=metadata_only)

    async def wait_ready(self, *, interval: float = 0.05) -> None:
        """Poll ``/readyz`` until the API server is ready. A 4xx response, such as 401 or 403, counts as ready."""
        import logging  # noqa: PLC0415 - short commands never wait

        from minik8s.util.retrylog import RetryLog  # noqa: PLC0415

        retries = RetryLog(logging.getLogger(__name__), self.config.server)
        while True:
            try:
                await self.request("GET", "/readyz", timeout=5.0)
                break
            except (ApiError, TransportError) as error:
                if isinstance(error, ApiError) and error.code < 500:
                    break
                # A failing /readyz has a line for each check, and a health check's message is one line.
                cause = " ".join(line for line in error_text(error).splitlines() if not line.startswith("[+]"))
                self._not_ready = f"{cause} (waiting for {self.config.server})"
                retries.failed("waiting for the API server", TransportError(cause), logging.DEBUG)
            await self.sleep(interval)
        self._not_ready = None

    def not_ready(self) -> str | None:
        """Return a message for ``/readyz`` with the address and error while :meth:`wait_ready` retries, else None."""
        return self._not_ready

    def _headers(self, headers: Mapping[str, str] | None = None) -> dict[str, str]:
        return {"accept": "application/json", **(headers or {}), **self.identity()}

    def identity(self) -> dict[str, str]:
        """Return the authentication and impersonation headers for a request."""
        token = self.config.bearer_token()
        headers = {**self._identity, **self.headers}
        return {**headers, "authorization": f"Bearer {token}"} if token else headers

    async def request(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, Any] | None = None,
        body: Any = None,
        content_type: str = "application/json",
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
    ) -> Response:
        """Send a request and return the response. Raises ApiError or TransportError.

        ``body`` is encoded as JSON unless it is bytes. ``timeout`` is the longest wait for data, in seconds. A 429
        or 503 with Retry-After is retried, and so is a GET whose connection broke.
        """
        content = body if isinstance(body, bytes | None) else _encoded(body, content_type)
        request_headers = self._headers(headers)
        if (span := tracehooks.active()) is not None:  # only while this work is traced
            request_headers.update(span.headers())
        if content is not None:
            request_headers["content-type"] = content_type
        for attempt in range(MAX_RETRIES + 1):
            try:
                response = await self._http.request(
                    method,
                    path,
                    params=_without_empty_values(params),
                    content=content,
                    headers=request_headers,
                    timeout=self._timeout if timeout is None else timeout,
                )
            except ConnectionBroken:
                # A keep-alive connection that the server closed meanwhile; only a read is safe to repeat.
                if method != "GET" or attempt >= 2:
                    raise
                continue
            if response.status_code in (429, 503) and "retry-after" in response.headers and attempt < MAX_RETRIES:
                await self.sleep(_retry_after(response))
                continue
            if self.on_warning is not None and "warning" in response.headers:
                self.on_warning(response.headers["warning"])
            if response.is_success:
                return response
            raise error_from_response(response.status_code, response.content)
        raise AssertionError("unreachable: the last attempt returns or raises")

    async def json(self, method: str, path: str, **kwargs: Any) -> Any:
        return jsontext.loads((await self.request(method, path, **kwargs)).content)

    async def stream(
        self,
        path: str,
        *,
        params: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        read_timeout: float | None = None,
    ) -> AsyncIterator[bytes]:
        """Yield the body of a GET as it arrives, for logs and watches.

        ``read_timeout`` is the longest wait for data, in seconds.
        """
        parts = self._http.stream(
            path,
            params=_without_empty_values(params),
            headers=self._headers(headers),
            timeout=self._timeout,
            read_timeout=read_timeout,
        )
        # Close explicitly rather than on garbage collection: an abandoned watch must not keep its connection.
        async with contextlib.aclosing(parts):
            response = await anext(parts)
            assert isinstance(response, Response)
            if not response.is_success:
                content = b"".join([chunk async for chunk in parts if isinstance(chunk, bytes)])
                raise error_from_response(response.status_code, content)
            async for chunk in parts:
                assert isinstance(chunk, bytes)
                yield chunk

    async def watch(
        self,
        path: str,
        *,
        params: Mapping[str, Any],
        headers: Mapping[str, str] | None = None,
        read_timeout: float | None = None,
        parse: Callable[[bytes], Any] = jsontext.loads,
    ) -> AsyncIterator[WatchEvent[Any]]:
        """Yield the events of a watch until the server ends the stream."""
        tail = b""
        async for chunk in self.stream(path, params=params, headers=headers, read_timeout=read_timeout):
            *lines, tail = (tail + chunk).split(b"\n")
            for line in lines:
                if not line:
                    continue
                event = parse(line)
                if event["type"] == "ERROR":
                    raise ApiError(event["object"].get("code") or 500, event["object"])
                if "traceparent" not in event:
                    yield WatchEvent(event["type"], event["object"])
                    continue
                from minik8s.kubeclient.tracing import watch_event_span  # noqa: PLC0415 - loaded only while tracing

                with watch_event_span(self, event):  # the caller handles the event during the yield
                    yield WatchEvent(event["type"], event["object"])


class ResourceClient(Generic[ObjectT]):
    """The API verbs for one resource. Omit ``namespace`` for cluster-scoped kinds and to list across namespaces.

    With ``metadata_only``, reads ask for :data:`PARTIAL_METADATA`.
    """

    def __init__(self, client: Client, api_version: str, plural: str, *, metadata_only: bool = False) -> None:
        self.client = client
        self.api_version = api_version
        self.plural = plural
        self._accept = {"accept": PARTIAL_METADATA} if metadata_only else None
        self._accept_list = {"accept": PARTIAL_METADATA_LIST} if metadata_only else None
        self._root = f"/api/{api_version}" if "/" not in api_version else f"/apis/{api_version}"

    def path(self, namespace: str | None = None, name: str | None = None, subresource: str | None = None) -> str:
        parts = [self._root]
        if namespace:
            parts += ["namespaces", _segment(namespace)]
        parts.append(self.plural)
        if name:
            parts.append(_segment(name))
        if subresource:
            parts.append(subresource)
        return "/".join(parts)

    async def get(
        self,
        name: str,
        namespace: str | None = None,
        *,
        subresource: str | None = None,
        resource_version: str = "",
    ) -> ObjectT:
        """Return one object. Raises ApiError if it does not exist."""
        params = {"resourceVersion": resource_version}
        path = self.path(namespace, name, subresource)
        return await self.client.json("GET", path, params=params, headers=self._accept)

    async def list(
        self,
        namespace: str | None = None,
        *,
        label_selector: str = "",
        field_selector: str = "",
        resource_version: str = "",
        limit: int = 0,
        continue_: str = "",
        parse: Callable[[bytes], Any] = jsontext.loads,
    ) -> v1.List[ObjectT]:
        """List objects and return the List object. As upstream, its items have no kind. ``parse`` decodes the JSON."""
        params = {
            "labelSelector": label_selector,
            "fieldSelector": field_selector,
            "resourceVersion": resource_version,
            "limit": limit or "",
            "continue": continue_,
        }
        response = await self.client.request("GET", self.path(namespace), params=params, headers=self._accept_list)
        object_list = parse(response.content)
        if object_list.get("items", ()) is None:  # some Go servers encode an empty list as null
            object_list["items"] = []
        return object_list

    async def watch(
        self,
        namespace: str | None = None,
        *,
        resource_version: str,
        label_selector: str = "",
        field_selector: str = "",
        timeout_seconds: int = 0,
        bookmarks: bool = True,
        parse: Callable[[bytes], Any] = jsontext.loads,
    ) -> AsyncIterator[WatchEvent[ObjectT]]:
        """Yield events after ``resource_version`` until the server ends the stream. An ERROR raises ApiError.

        ``parse`` decodes the JSON of an event.
        """
        params = {
            "watch": "true",
            "resourceVersion": resource_version,
            "labelSelector": label_selector,
            "fieldSelector": field_selector,
            "timeoutSeconds": timeout_seconds or "",
            "allowWatchBookmarks": "true" if bookmarks else "",
        }
        # Bookmarks come about once a minute; three silent minutes mean a dead connection.
        read_timeout = 180.0 if bookmarks else None
        path = self.path(namespace)
        headers = self._accept
        events = self.client.watch(path, params=params, headers=headers, read_timeout=read_timeout, parse=parse)
        async for event in events:
            yield event

    async def create(
        self,
        obj: ObjectT,
        namespace: str | None = None,
        *,
        name: str | None = None,
        subresource: str | None = None,
    ) -> ObjectT:
        """POST an object and return the server's response. ``namespace`` defaults to the object's own.

        To POST to a subresource, such as ``pods/web-0/binding`` or ``serviceaccounts/x/token``, pass the parent
        object's ``name`` and the ``subresource``.
        """
        namespace = namespace or obj.get("metadata", {}).get("namespace")
        return await self.client.json("POST", self.path(namespace, name, subresource), body=obj)

    async def update(self, obj: ObjectT, *, subresource: str | None = None) -> ObjectT:
        """Replace an object. Fails with 409 unless ``metadata.resourceVersion`` is current or empty."""
        meta = obj["metadata"]
        path = self.path(meta.get("namespace"), meta["name"], subresource)
        return await self.client.json("PUT", path, body=obj)

    async def update_status(self, obj: ObjectT) -> ObjectT:
        """Replace the object's status, and return the stored object."""
        return await self.update(obj, subresource="status")

    async def patch(
        self,
        name: str,
        patch: Any,
        namespace: str | None = None,
        *,
        content_type: str = MERGE_PATCH,
        subresource: str | None = None,
        field_manager: str = "",
        force: bool = False,
    ) -> ObjectT:
        """Patch an object, by default with a JSON merge patch, and return the stored object."""
        params = {"fieldManager": field_manager, "force": "true" if force else ""}
        path = self.path(namespace, name, subresource)
        return await self.client.json("PATCH", path, body=patch, content_type=content_type, params=params)

    async def delete(
        self,
        name: str,
        namespace: str | None = None,
        *,
        grace_period_seconds: int | None = None,
        propagation_policy: str | None = None,
        uid: str | None = None,
        resource_version: str | None = None,
    ) -> Object:
        """Delete an object. ``uid`` and ``resource_version`` are preconditions."""
        options: v1.DeleteOptions = {"kind": "DeleteOptions", "apiVersion": "v1"}
        if grace_period_seconds is not None:
            options["gracePeriodSeconds"] = grace_period_seconds
        if propagation_policy:
            options["propagationPolicy"] = propagation_policy
        if uid:
            options.setdefault("preconditions", {})["uid"] = uid
        if resource_version:
            options.setdefault("preconditions", {})["resourceVersion"] = resource_version
        return await self.client.json("DELETE", self.path(namespace, name), body=options)

    async def delete_collection(
        self, namespace: str | None = None, *, label_selector: str = "", field_selector: str = ""
    ) -> Object:
        """Delete all objects that match the selectors."""
        params = {"labelSelector": label_selector, "fieldSelector": field_selector}
        return await self.client.json("DELETE", self.path(namespace), params=params)


def _segment(name: str) -> str:
    """Escape a name as a URL path segment; raise a 404 ApiError if no object can have that name.

    Names in object references are user input. Without this check, a name such as ``node-1/proxy/...`` would make a
    controller request another path with its own privileges.
    """
    if name in (".", "..") or "/" in name or "%" in name:
        text = f"invalid resource name {jsontext.dumps(name).decode()}"
        raise ApiError(404, {"kind": "Status", "code": 404, "reason": "NotFound", "message": text})
    return quote(name, safe=":")


def _without_empty_values(params: Mapping[str, Any] | None) -> dict[str, Any] | None:
    return {k: v for k, v in params.items() if v not in ("", None)} if params else None


def _retry_after(response: Response) -> float:
    try:
        return min(float(response.headers["retry-after"]), 60.0)
    except ValueError:
        return 1.0


def error_from_response(code: int, content: bytes) -> ApiError:
    """Build the ApiError for an error response, whether or not its body is a Status."""
    try:
        status: v1.Status | None = jsontext.loads(content)
    except ValueError:
        status = None
    if not isinstance(status, dict) or status.get("kind") != "Status":
        text = content.decode(errors="replace").strip()[:500]
        status = {"kind": "Status", "status": "Failure", "code": code, "message": text}
    return ApiError(code, status)


def _transport(blocking: bool, http2: bool) -> Callable[..., Transport]:
    """Import and return only the transport that is needed."""
    if blocking:
        return BlockingClient
    if http2:
        from minik8s.kubeclient.transport.http2 import Http2Client  # noqa: PLC0415

        return Http2Client
    # Loads asyncio, which short commands do without.
    from minik8s.kubeclient.transport.http import HttpClient  # noqa: PLC0415

    return HttpClient
