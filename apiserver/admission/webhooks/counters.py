"""Prometheus metrics of admission webhooks, under upstream's names."""

from collections import Counter

from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.metrics import Histogram, Labels, Metrics, head, labels, render_histogram

_BOUNDS = (0.005, 0.025, 0.1, 0.5, 1.0, 2.5, 10, 25)
_PREFIX = "apiserver_admission_webhook"
_DURATION = ("name", "type", "operation", "rejected")
_REJECTION = ("name", "type", "operation", "error_type", "rejection_code")
_FAIL_OPEN = ("name", "type")


class Counters:
    """Latency, rejection and fail-open metrics of admission webhooks. ``step`` is ``admit`` for mutating webhooks, else
    ``validating``.
    """

    def __init__(self) -> None:
        self._durations: dict[Labels, Histogram] = {}
        self._rejections: Counter[Labels] = Counter()
        self._failed_open: Counter[Labels] = Counter()

    def asked(self, name: str, step: str, attributes: Attributes, seconds: float, *, rejected: bool) -> None:
        key = (name, step, attributes.operation, str(rejected).lower())
        self._durations.setdefault(key, Histogram(_BOUNDS)).observe(seconds)

    def rejected(self, name: str, step: str, attributes: Attributes, why: str, code: int) -> None:
        """Count a rejected request. ``why`` is calling_webhook_error, apiserver_internal_error or no_error."""
        self._rejections[name, step, attributes.operation, why, str(code)] += 1

    def failed_open(self, name: str, step: str) -> None:
        self._failed_open[name, step] += 1

    def render(self, out: list[str]) -> None:
        name = f"{_PREFIX}_admission_duration_seconds"
        head(out, name, "histogram", "Admission webhook latency histogram in seconds.")
        for key, histogram in sorted(self._durations.items()):
            render_histogram(out, name, _DURATION, key, histogram)
        counted = (
            ("rejection_count", _REJECTION, self._rejections),
            ("fail_open_count", _FAIL_OPEN, self._failed_open),
        )
        for what, names, counts in counted:
            name = f"{_PREFIX}_{what}"
            head(out, name, "counter", f"Admission webhook {what.replace('_', ' ')}.")
            out += [f"{name}{labels(names, key)} {count}" for key, count in sorted(counts.items())]


def counters_of(metrics: Metrics) -> Counters:
    """Return the API server's webhook metrics, registering them on first use."""
    found = metrics.more.get("webhooks")
    if not isinstance(found, Counters):
        found = metrics.more["webhooks"] = Counters()
    return found
