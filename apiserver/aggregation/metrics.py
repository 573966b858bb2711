"""Metrics of the APIServices' availability. Upstream: ``kube-aggregator/pkg/controllers/status/metrics``."""

from collections import Counter
from collections.abc import Iterator

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.metrics import Family, counter, gauge
from minik8s.apiserver.registry.apiservice import AVAILABLE


class AvailabilityCollector:
    """Reports which APIServices are unavailable, from the watch cache, and counts how often each has become so."""

    def __init__(self, apiservices: Endpoint) -> None:
        self._apiservices = apiservices
        self._outages: dict[str, Counter[str]] = {}  # by name, then by reason

    def became_unavailable(self, apiservice: Object) -> None:
        """Count an APIService whose Available condition was true before this update."""
        reason = (meta.get_condition(apiservice, AVAILABLE) or {}).get("reason", "UnknownReason")
        self._outages.setdefault(meta.name(apiservice), Counter())[reason] += 1

    def forget(self, name: str) -> None:
        """Drop the counts of a deleted APIService."""
        self._outages.pop(name, None)

    def collect(self) -> Iterator[Family]:
        """Yield the ``aggregator_unavailable_apiservice`` metrics."""
        apiservices = map(self._apiservices.decode_entry, self._apiservices.cache.entries())
        yield gauge(
            "aggregator_unavailable_apiservice",
            "1 if the APIService is unavailable, else 0.",
            ("name",),
            {(meta.name(obj),): not meta.condition_is_true(obj, AVAILABLE) for obj in apiservices},
        )
        yield counter(
            "aggregator_unavailable_apiservice_total",
            "How often the APIService has become unavailable.",
            ("name", "reason"),
            {(name, reason): count for name, counts in self._outages.items() for reason, count in counts.items()},
        )
