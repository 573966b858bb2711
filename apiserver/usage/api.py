"""Serves ``/apis/metrics.k8s.io/v1beta1`` like metrics-server: get and list, with selectors and Table output."""

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.table import Column, Row, partial_metadata, table
from minik8s.apiserver.cacher import Change
from minik8s.apiserver.cacher.scan import Query, ensure_indexes, scan
from minik8s.apiserver.context import Context
from minik8s.apiserver.discovery import conversion
from minik8s.apiserver.encoding.negotiation import Form, negotiate
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers.selection import select
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, json_response, not_allowed, not_found_response
from minik8s.apiserver.timeslice import sliced
from minik8s.apiserver.usage import metrics
from minik8s.apiserver.usage.collector import Collector
from minik8s.util.preemption import checkpointed

if TYPE_CHECKING:
    from minik8s.apiserver.usage.collector import Pair

GROUP = "metrics.k8s.io"
VERSION = "v1beta1"
_VERBS = ["get", "list"]
_RESOURCES = {
    "kind": "APIResourceList",
    "apiVersion": "v1",
    "groupVersion": metrics.API_VERSION,
    "resources": [
        {"name": "nodes", "singularName": "", "namespaced": False, "kind": "NodeMetrics", "verbs": _VERBS},
        {"name": "pods", "singularName": "", "namespaced": True, "kind": "PodMetrics", "verbs": _VERBS},
    ],
}
_NAME = Column("Name", type="string", format="name", description="The object's name.")
_WINDOW = Column("Window", type="string", format="duration")


class ResourceMetricsApi:
    """The built-in resource metrics API, with the same interface as an aggregated API server."""

    group = GROUP
    version = VERSION
    root = f"/apis/{GROUP}/{VERSION}"
    service_key = ""
    schema = ""
    document = b""
    fresh = True
    resources = conversion.to_aggregated(_RESOURCES)

    def __init__(self, context: Context) -> None:
        self._context = context
        self._collector: Collector | None = None  # created on the first request
        self._nodes = context.endpoint("", "nodes")
        self._pods = context.endpoint("", "pods")
        self._nodes.cache.listeners.append(self._node_changed)

    def _node_changed(self, change: Change | None) -> None:
        if change is not None and change.entry is None and self._collector is not None:
            self._collector.forget(change.key)

    def recheck(self) -> None:
        """Do nothing: a built-in API needs no availability check."""

    def close(self) -> None:
        self._nodes.cache.listeners.remove(self._node_changed)

    async def answer(self, request: Request) -> Response:
        info = request.info
        if info.path.rstrip("/") == self.root:
            return json_response(_RESOURCES, request)
        is_served = info.plural == "pods" or (info.plural == "nodes" and not info.namespace)
        if not is_served or info.subresource:
            return not_found_response(request)
        lacks_namespace = info.name and info.plural == "pods" and not info.namespace
        if info.verb not in _VERBS or lacks_namespace:
            raise not_allowed()

        form = negotiate(request.header(b"accept"), collection=not info.name)
        await self._context.cacher.consistent()
        items = await (self._node_metrics(request) if info.plural == "nodes" else self._pod_metrics(request))
        if info.name and not items:
            raise _not_found(f"{info.plural[:-1]}metrics", f"{info.namespace}/{info.name}".lstrip("/"))
        return json_response(_in_form(items, form, request), request)

    async def _node_metrics(self, request: Request) -> list[Object]:
        nodes = await _selected(request, self._nodes, _trim_node)
        pairs = await self._collect(nodes)
        return await _metrics_objects(nodes, pairs, lambda node: str(node["metadata"]["name"]), metrics.of_node)

    async def _pod_metrics(self, request: Request) -> list[Object]:
        """Return the metrics of the selected running pods, trusting each kubelet only for pods bound to its node."""
        selected = await _selected(request, self._pods, _trim_pod)
        pods = [pod for pod in selected if pod["status"].get("phase") == "Running" and pod["spec"]["nodeName"]]
        names = sorted({pod["spec"]["nodeName"] for pod in pods})
        entries = [entry for name in names if (entry := self._nodes.cache.get(name)) is not None]
        pairs = await self._collect(await _in_slices(entries, lambda e: _trim_node(self._nodes.decode_entry(e))))
        return await _metrics_objects(pods, pairs, lambda pod: str(pod["spec"]["nodeName"]), metrics.of_pod)

    async def _collect(self, nodes: Iterable[Object]) -> dict[str, Pair]:
        if self._collector is None:
            self._collector = Collector(self._context.kubelets)
        return await self._collector.collect(nodes)


def _not_found(kind: str, name: str) -> StatusError:
    details = {"name": name, "group": GROUP, "kind": kind}
    return StatusError(404, "NotFound", f"{kind}.{GROUP} {quote(name)} not found", details)


async def _in_slices[T](items: Sequence[T], convert: Callable[[T], Object | None]) -> list[Object]:
    """Convert each item and drop the Nones, yielding to other requests between slices."""
    return await sliced(lambda: list(filter(None, map(convert, checkpointed(items)))))


async def _selected(request: Request, endpoint: Endpoint, trim: Callable[[Object], Object]) -> list[Object]:
    selection = select(request, endpoint.strategy)
    cache = endpoint.cache
    query = Query(selection.scope, selection.matches, selection.terms)
    await ensure_indexes(cache, query)
    page = await scan(cache, endpoint.cacher.revision, query, "", 0)
    entries = selection.entries(cache) if page is None else page.entries
    return await _in_slices(entries, lambda entry: trim(endpoint.decode_entry(entry)))


def _trim_node(node: Object) -> Object:
    status = node.get("status") or {}
    return {"metadata": _identity(node), "status": {k: v for k, v in status.items() if k != "images"}}


def _trim_pod(pod: Object) -> Object:
    node = pod["spec"].get("nodeName")
    phase = (pod.get("status") or {}).get("phase")
    return {"metadata": _identity(pod), "spec": {"nodeName": node}, "status": {"phase": phase}}


def _identity(obj: Object) -> Object:
    return {k: v for k, v in obj["metadata"].items() if k in ("name", "namespace", "uid", "labels")}


async def _metrics_objects(
    objects: list[Object],
    pairs: dict[str, Pair],
    node_of: Callable[[Object], str],
    build: Callable[..., Object | None],
) -> list[Object]:
    return await _in_slices(objects, lambda obj: build(obj, *pairs[node_of(obj)]) if node_of(obj) in pairs else None)


def _in_form(items: list[Object], form: Form, request: Request) -> Object:
    if form.as_kind == "Table":
        return _table(items, form.version, request.query.get("includeObject", ""))
    if form.as_kind:
        partials = [partial_metadata(item) for item in items]
        kind = {"kind": "PartialObjectMetadataList", "apiVersion": f"meta.k8s.io/{form.version}"}
        return partials[0] if request.info.name else {**kind, "metadata": {}, "items": partials}
    if request.info.name:
        return items[0]
    list_kind = "NodeMetricsList" if request.info.plural == "nodes" else "PodMetricsList"
    return {"kind": list_kind, "apiVersion": metrics.API_VERSION, "metadata": {}, "items": items}


def _row_object(item: Object, include: str) -> Object | None:
    if include == "None":
        return None
    return item if include == "Object" else partial_metadata(item)


def _table(items: list[Object], version: str, include: str) -> Object:
    columns = [_NAME, *(Column(name, type="string", format="quantity") for name in ("cpu", "memory")), _WINDOW]
    rows = []
    for item in items:
        usage = metrics.total(item)
        rows.append(
            Row([item["metadata"]["name"], usage["cpu"], usage["memory"], item["window"]], _row_object(item, include))
        )
    return table(columns, rows) | {"apiVersion": f"meta.k8s.io/{version}"}
