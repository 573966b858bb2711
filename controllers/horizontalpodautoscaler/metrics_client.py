"""Client of the metrics APIs: ``metrics.k8s.io`` and, if served, ``custom.metrics.k8s.io`` and
``external.metrics.k8s.io``.

Amounts are milli-units. A malformed adapter response raises :class:`MetricsUnavailable` and affects only that metric.
"""

import re
from collections.abc import Callable
from typing import Any, NamedTuple
from urllib.parse import quote

from minik8s.apimachinery import meta, quantity, selectors
from minik8s.apimachinery.meta import Object
from minik8s.controllers.horizontalpodautoscaler.calculator import MetricsUnavailable, PodMetric
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.util.errors import error_text
from minik8s.util.formats.duration import parse_seconds

_CUSTOM = "/apis/custom.metrics.k8s.io"
_EXTERNAL = "/apis/external.metrics.k8s.io/v1beta1"
#: Default metric window, in seconds.
_DEFAULT_WINDOW = 60.0
#: A safe path segment. Adapters put ``:``, ``|`` and ``@`` into metric names, but none may allow path traversal.
_PATH_SEGMENT = re.compile(r"(?!\.{1,2}$)[^/%?]+")


class Metric(NamedTuple):
    """A MetricIdentifier: a metric's name and label selector."""

    name: str
    selector: str

    @classmethod
    def from_identifier(cls, identifier: Object) -> Metric:
        selector = identifier.get("selector")
        return cls(identifier["name"], str(selectors.from_label_selector(selector)) if selector else "")


class MetricsClient:
    def __init__(self, client: Client) -> None:
        self._client = client

    async def resource(self, name: str, container: str, namespace: str, selector: str) -> dict[str, PodMetric]:
        """Fetch resource usage per pod, or for one container of each. Pods with incomplete metrics are omitted."""
        error_prefix = f"unable to get metrics for resource {name}: unable to fetch metrics from resource metrics API"
        path = f"/apis/metrics.k8s.io/v1beta1/namespaces/{namespace}/pods"
        items = await self._items(path, error_prefix, lambda i: _pod_usage(i, name, container), labelSelector=selector)
        if not items:
            raise MetricsUnavailable(
                f"unable to get metrics for resource {name}: no metrics returned from resource metrics API"
            )
        return {pod: usage for pod, usage in items if usage is not None}

    async def pods(self, metric: Metric, namespace: str, selector: str) -> dict[str, PodMetric]:
        """Fetch a custom metric of each pod that ``selector`` matches."""
        error_prefix = f"unable to get metric {metric.name}: unable to fetch metrics from custom metrics API"
        path = f"{await self._custom_api_path(error_prefix)}/namespaces/{namespace}/pods/*/{_segment(metric.name)}"
        items = await self._items(
            path, error_prefix, _pod_sample, labelSelector=selector, metricLabelSelector=metric.selector
        )
        if not items:
            raise MetricsUnavailable(f"unable to get metric {metric.name}: no metrics returned from custom metrics API")
        return dict(items)

    async def object(self, metric: Metric, namespace: str, resource: str, name: str) -> int:
        """Fetch a custom metric of one object. ``resource`` is like ``ingresses.networking.k8s.io``, ``services`` or
        ``namespaces``.
        """
        error_prefix = f"unable to get metric {metric.name}: unable to fetch metrics from custom metrics API"
        if resource == "namespaces":
            object_path = f"{_segment(name)}/metrics"
        else:
            object_path = f"{namespace}/{resource}/{_segment(name)}"
        path = f"{await self._custom_api_path(error_prefix)}/namespaces/{object_path}/{_segment(metric.name)}"
        items = await self._items(path, error_prefix, _parse_sample, metricLabelSelector=metric.selector)
        if len(items) != 1:
            raise MetricsUnavailable(f"{error_prefix}: {len(items)} values for one object")
        return items[0].value

    async def external(self, metric: Metric, namespace: str) -> int:
        """Fetch an external metric, summed over all series that its selector matches."""
        failure = f"unable to get external metric {namespace}/{metric.name}"
        error_prefix = f"{failure}: unable to fetch metrics from external metrics API"
        path = f"{_EXTERNAL}/namespaces/{namespace}/{_segment(metric.name)}"
        items = await self._items(path, error_prefix, _parse_sample, labelSelector=metric.selector)
        if not items:
            raise MetricsUnavailable(f"{failure}: no metrics returned from external metrics API")
        return sum(item.value for item in items)

    async def _custom_api_path(self, error_prefix: str) -> str:
        """Return the base path of the custom metrics API in the version that the adapter prefers."""
        group = await self._get(_CUSTOM, error_prefix)
        try:
            return f"{_CUSTOM}/{_segment(group['preferredVersion']['version'])}"
        except (KeyError, TypeError) as error:
            raise MetricsUnavailable(f"{error_prefix}: malformed response: {error!r}") from None

    async def _items[T](self, path: str, error_prefix: str, parse: Callable[[Object], T], **params: str) -> list[T]:
        response = await self._get(path, error_prefix, **params)
        try:
            return [parse(item) for item in response.get("items") or ()]
        except (TypeError, KeyError, ValueError, AttributeError) as error:
            raise MetricsUnavailable(f"{error_prefix}: malformed response: {error!r}") from None

    async def _get(self, path: str, error_prefix: str, **params: str) -> Any:
        try:
            return await self._client.json("GET", path, params=params)
        except (ApiError, TransportError, ValueError) as error:
            raise MetricsUnavailable(f"{error_prefix}: {error_text(error)}") from None


def _segment(name: str) -> str:
    if not _PATH_SEGMENT.fullmatch(name):
        raise MetricsUnavailable(f"invalid metric name {name!r}")
    return quote(name, safe=":@")


def _name(reference: Object) -> str:
    if not isinstance(reference["name"], str):
        raise TypeError("a name must be a string")
    return reference["name"]


def _pod_sample(item: Object) -> tuple[str, PodMetric]:
    return _name(item["describedObject"]), _parse_sample(item)


def _parse_sample(item: Object) -> PodMetric:
    window = item.get("windowSeconds", item.get("window"))
    timestamp = meta.parse_time(item["timestamp"]) if item.get("timestamp") else 0.0
    return PodMetric(quantity.milli(item["value"]), timestamp, _DEFAULT_WINDOW if window is None else float(window))


def _pod_usage(item: Object, resource: str, container: str) -> tuple[str, PodMetric | None]:
    """Return a pod's name, and the usage of one container or, for "", of all. None means that data is missing."""
    name = _name(item["metadata"])
    used = [c["usage"].get(resource) for c in item["containers"] if container in ("", c["name"])]
    if not used or None in used:
        return name, None
    return name, PodMetric(
        sum(map(quantity.milli, used)), meta.parse_time(item["timestamp"]), parse_seconds(item["window"])
    )
