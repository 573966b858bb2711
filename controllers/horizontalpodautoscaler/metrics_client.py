"""Client of the metrics APIs: ``metrics.k8s.io`` and, if served, ``custom.metrics.k8s.io`` and
``external.metrics.k8s.io``.

Amounts are milli-units. A malformed adapter response raises :class:`MetricsUnavailable` and affects only that metric.
"""

import re
from typing import Any, NamedTuple

from minik8s.apimachinery import meta, quantity, selectors
from minik8s.apimachinery.meta import Object
from minik8s.componentbase.flags import duration
from minik8s.controllers.horizontalpodautoscaler.calculator import MetricsUnavailable, PodMetric
from minik8s.kubeclient import ApiError, Client, TransportError

_CUSTOM = "/apis/custom.metrics.k8s.io"
_EXTERNAL = "/apis/external.metrics.k8s.io/v1beta1"
#: Default metric window, in seconds.
_WINDOW = 60.0
#: A safe path segment: metric names may contain colons, but must not allow path traversal.
_NAME = re.compile(r"(?!\.{1,2}$)[\w.:-]{1,253}", re.ASCII)


class Metric(NamedTuple):
    """A MetricIdentifier: a metric's name and label selector."""

    name: str
    selector: str

    @classmethod
    def of(cls, identifier: Object) -> "Metric":
        selector = identifier.get("selector")
        return cls(identifier["name"], str(selectors.from_label_selector(selector)) if selector else "")


class MetricsClient:
    def __init__(self, client: Client) -> None:
        self._client = client

    async def resource(self, name: str, container: str, namespace: str, selector: str) -> dict[str, PodMetric]:
        """Fetch resource usage per pod, or for one container of each. Pods with incomplete metrics are omitted."""
        about = f"unable to get metrics for resource {name}: unable to fetch metrics from resource metrics API"
        path = f"/apis/metrics.k8s.io/v1beta1/namespaces/{namespace}/pods"
        items = await self._items(path, about, labelSelector=selector)
        found = {}
        for item in items:
            value = _used(item, name, container)
            if value is not None:
                found[meta.name(item)] = PodMetric(value, meta.parse_time(item["timestamp"]), duration(item["window"]))
        if not items:
            raise MetricsUnavailable(
                f"unable to get metrics for resource {name}: no metrics returned from resource metrics API"
            )
        return found

    async def pods(self, metric: Metric, namespace: str, selector: str) -> dict[str, PodMetric]:
        about = f"unable to get metric {metric.name}: unable to fetch metrics from custom metrics API"
        path = f"{await self._custom(about)}/namespaces/{namespace}/pods/*/{_segment(metric.name)}"
        items = await self._items(path, about, labelSelector=selector, metricLabelSelector=metric.selector)
        if not items:
            raise MetricsUnavailable(f"unable to get metric {metric.name}: no metrics returned from custom metrics API")
        return {item["describedObject"]["name"]: _measured(item) for item in items}

    async def object(self, metric: Metric, namespace: str, resource: str, name: str) -> int:
        """Fetch a custom metric of one object. ``resource`` is like ``ingresses.networking.k8s.io``, ``services`` or
        ``namespaces``.
        """
        about = f"unable to get metric {metric.name}: unable to fetch metrics from custom metrics API"
        place = f"{_segment(name)}/metrics" if resource == "namespaces" else f"{namespace}/{resource}/{_segment(name)}"
        path = f"{await self._custom(about)}/namespaces/{place}/{_segment(metric.name)}"
        items = await self._items(path, about, metricLabelSelector=metric.selector)
        if len(items) != 1:
            raise MetricsUnavailable(f"{about}: {len(items)} values for one object")
        return _measured(items[0]).value

    async def external(self, metric: Metric, namespace: str) -> int:
        """Fetch an external metric, summed over all series that its selector matches."""
        about = f"unable to get external metric {namespace}/{metric.name}: unable to fetch metrics from external metrics API"
        path = f"{_EXTERNAL}/namespaces/{namespace}/{_segment(metric.name)}"
        items = await self._items(path, about, labelSelector=metric.selector)
        if not items:
            raise MetricsUnavailable(
                f"unable to get external metric {namespace}/{metric.name}: no metrics returned from external metrics API"
            )
        return sum(_measured(item).value for item in items)

    async def _custom(self, about: str) -> str:
        """Return the base path of the custom metrics API in the version that the adapter prefers."""
        group = await self._get(_CUSTOM, about)
        try:
            return f"{_CUSTOM}/{_segment(group['preferredVersion']['version'])}"
        except (KeyError, TypeError) as error:
            raise MetricsUnavailable(f"{about}: malformed response: {error!r}") from None

    async def _items(self, path: str, about: str, **params: str) -> list[Object]:
        response = await self._get(path, about, **params)
        try:
            items = list(response.get("items") or ())
            for item in items:
                _check(item)
        except (TypeError, KeyError, ValueError, AttributeError) as error:
            raise MetricsUnavailable(f"{about}: malformed response: {error!r}") from None
        return items

    async def _get(self, path: str, about: str, **params: str) -> Any:
        try:
            return await self._client.json("GET", path, params=params)
        except (ApiError, TransportError, ValueError) as error:
            raise MetricsUnavailable(f"{about}: {error or type(error).__name__}") from None


def _segment(name: str) -> str:
    if not _NAME.fullmatch(name):
        raise MetricsUnavailable(f"invalid metric name {name!r}")
    return name


def _check(item: Object) -> None:
    """Raise an error if a metrics item is malformed."""
    if "value" in item:
        _measured(item)
        if "describedObject" in item:
            str.encode(item["describedObject"]["name"])
    else:
        str.encode(item["metadata"]["name"])
        meta.parse_time(item["timestamp"])
        duration(item["window"])
        for container in item["containers"]:
            str.encode(container["name"])
            for amount in container["usage"].values():
                quantity.milli(amount)


def _measured(item: Object) -> PodMetric:
    window = item.get("windowSeconds", item.get("window"))
    at = meta.parse_time(item["timestamp"]) if item.get("timestamp") else 0.0
    return PodMetric(quantity.milli(item["value"]), at, _WINDOW if window is None else float(window))


def _used(item: Object, resource: str, container: str) -> int | None:
    used = [c["usage"].get(resource) for c in item["containers"] if container in ("", c["name"])]
    if not used or None in used:
        return None
    return sum(quantity.milli(amount) for amount in used if amount is not None)
