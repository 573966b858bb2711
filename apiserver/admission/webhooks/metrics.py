"""Prometheus metrics of admission webhooks, under upstream's names."""

from collections import Counter
from collections.abc import Iterator

from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.metrics import Family, Labels, Metrics, counter, exposition, histogram
from minik8s.util.histogram import Histogram

_BOUNDS = (0.005, 0.025, 0.1, 0.5, 1.0, 2.5, 10, 25)
_PREFIX = "apiserver_admission_webhook"
_DURATION = ("name", "type", "operation", "rejected")
_REJECTION = ("name", "type", "operation", "error_type", "rejection_code")
_FAIL_OPEN = ("name", "type")


class WebhookMetrics:
    """Latency, rejection and fail-open metrics of admission webhooks. ``step`` is ``admit`` for mutating webhooks, else
    ``validating``.
    """

    def __init__(self) -> None:
        self._durations: dict[Labels, Histogram] = {}
        self._rejections: Counter[Labels] = Counter()
        self._failed_open: Counter[Labels] = Counter()

    def observe_call(self, name: str, step: str, attributes: Attributes, seconds: float, *, rejected: bool) -> None:
        key = (name, step, attributes.operation, str(rejected).lower())
        self._durations.setdefault(key, Histogram(_BOUNDS)).observe(seconds)

    def rejected(self, name: str, step: str, attributes: Attributes, why: str, code: int) -> None:
        """Count a request that a webhook rejected with the HTTP status ``code``. ``step`` and ``why`` become the labels
        ``type`` and ``error_type``; ``why`` is calling_webhook_error, apiserver_internal_error or no_error.
        """
        self._rejections[name, step, attributes.operation, why, str(code)] += 1

    def failed_open(self, name: str, step: str) -> None:
        self._failed_open[name, step] += 1

    def collect(self) -> Iterator[Family]:
        """Yield the metric families for prometheus-client."""
        name = f"{_PREFIX}_admission_duration_seconds"
        yield histogram(name, "Seconds per admission webhook call.", _DURATION, self._durations)
        yield counter(f"{_PREFIX}_rejection_count", "Requests that a webhook rejected.", _REJECTION, self._rejections)
        yield counter(
            f"{_PREFIX}_fail_open_count", "Failed webhook calls that were ignored.", _FAIL_OPEN, self._failed_open
        )

    def render(self, out: list[str]) -> None:
        """Append the metrics to ``out`` in Prometheus' text format."""
        out += exposition(self)


def webhook_metrics(metrics: Metrics) -> WebhookMetrics:
    """Return the API server's webhook metrics, registering them on first use."""
    collector = metrics.collectors.get("webhooks")
    if not isinstance(collector, WebhookMetrics):
        collector = WebhookMetrics()
        metrics.collectors["webhooks"] = collector
    return collector
