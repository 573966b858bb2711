"""The paths below ``/debug/tracing``: the switch, sessions, traces, and the upload of components' spans.

They are authorized as non-resource URLs, which among the default roles only ``cluster-admin`` may use.
"""

import asyncio
import re
from collections.abc import Awaitable

from starlette.middleware import Middleware

from minik8s.api.storekeys import TRACING_SWITCHES
from minik8s.apimachinery.errors import StatusError, bad_request, quote
from minik8s.apiserver.authorization.node import node_name
from minik8s.apiserver.context import Context
from minik8s.apiserver.encoding.modelbody import parse
from minik8s.apiserver.handlers.responsewriters import write_document
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, json_response, not_allowed, page_not_found
from minik8s.apiserver.storage.store import store_error
from minik8s.apiserver.tracing.documents import Settings, Upload
from minik8s.apiserver.tracing.filters import FiltersPassed, TracingFilter
from minik8s.apiserver.tracing.tracer import SETTINGS_KEY, Tracer
from minik8s.componentbase.tracing import otlp
from minik8s.etcd_raft.client import EtcdError

#: A session ends this long after its last PUT.
SESSION_SECONDS = 60
_ROOT = "/debug/tracing"
_SESSION_NAME = re.compile(r"[0-9a-z-]{1,63}")
#: Besides nodes, the users who may upload spans while tracing is on, without a role that exists in every cluster.
_COMPONENTS = frozenset({
    "system:kube-controller-manager", "system:kube-scheduler", "system:kube-proxy",
    "system:cloud-controller-manager", "minik8s:ingress-controller", "minik8s:hollow-kubelet",
    "system:serviceaccount:kube-system:kube-proxy",
})  # fmt: skip


class TracingApi:
    """Serves the paths below ``/debug/tracing`` from a :class:`Tracer`."""

    def __init__(self, context: Context, tracer: Tracer) -> None:
        self.tracer = tracer
        self._context = context
        self._store = context.store

    def filters(self) -> tuple[list[Middleware], list[Middleware]]:
        """Return the filters to put after authentication and after authorization; none while tracing is off."""
        tracer = self.tracer
        if not tracer.is_on:
            return [], []
        tracing = Middleware(TracingFilter, tracer.sampler, tracer.recorder, self._component_upload)
        return [tracing], [Middleware(FiltersPassed)]

    def _component_upload(self, request: Request) -> Awaitable[None] | None:
        """Serve a component's upload of spans without authorization. Return None for any other request."""
        is_component = request.user.name in _COMPONENTS or node_name(request.user) is not None
        is_upload = request.method == "POST" and request.info.path == f"{_ROOT}/spans"
        return self.serve(request) if is_component and is_upload else None

    async def serve(self, request: Request) -> None:
        """Answer a request that has been authorized."""
        try:
            response = await self._route(request, request.info.path.removeprefix(_ROOT).strip("/").split("/"))
        except EtcdError as error:
            raise store_error(error) from error
        await write_document(request, response)

    async def _route(self, request: Request, path: list[str]) -> Response:
        match request.method, path:
            case "GET", [""]:
                pass
            case "PUT", [""]:
                await self._put_settings(parse(Settings, await request.body()))
            case "PUT" | "DELETE", ["sessions", name]:
                await self._update_session(name, keep=request.method == "PUT")
            case "GET", ["traces"]:
                return json_response({"items": self.tracer.buffer.listed()}, request)
            case "GET", ["traces", trace_id]:
                return self._get_trace(trace_id)
            case "POST", ["spans"]:
                self._upload(request, parse(Upload, await request.body()))
                return json_response({})
            case _, [""] | ["sessions", _] | ["traces"] | ["traces", _] | ["spans"]:
                raise not_allowed()
            case _:
                return page_not_found()
        await self._context.cacher.consistent()  # the tracer learns of the switch through the watch cache
        return json_response(self.tracer.status(), request)

    async def _put_settings(self, settings: Settings) -> None:
        store = self._store
        if not settings.enabled:
            await store.client.delete(store.full(SETTINGS_KEY))
            return
        try:
            otlp.check(settings.endpoint, settings.protocol)
            if settings.endpoint:  # find out now whether the SDK is installed, and import it outside the event loop
                await asyncio.to_thread(lambda: otlp.exporter(settings.endpoint, settings.protocol).close())
        except (ValueError, OSError) as error:
            raise bad_request(f"the API server cannot export: {error}") from None
        await store.client.put(store.full(SETTINGS_KEY), settings.model_dump_json().encode())

    async def _update_session(self, name: str, *, keep: bool) -> None:
        if not _SESSION_NAME.fullmatch(name):
            raise bad_request(f"a session name has up to 63 lower-case letters, digits and dashes: {quote(name[:80])}")
        store = self._store
        key = store.full(f"{TRACING_SWITCHES}sessions/{name}")
        if keep:
            await store.client.put(key, b"{}", lease=await store.lease(SESSION_SECONDS))
        else:
            await store.client.delete(key)

    def _get_trace(self, trace_id: str) -> Response:
        trace = self.tracer.buffer.encoded(trace_id)
        if trace is None:
            raise StatusError(404, "NotFound", f"trace {quote(trace_id[:80])} not found", {})
        return Response(trace)

    def _upload(self, request: Request, upload: Upload) -> None:
        if not self.tracer.is_on:
            raise StatusError(409, "Conflict", "tracing is off", {})
        service = request.header(b"user-agent").partition("/")[0][:63] or "unknown_service"
        spans = [span.model_dump() for span in upload.spans]
        self.tracer.accept(spans, service, node_name(request.user) or upload.node)
        self.tracer.count_dropped(upload.dropped)
