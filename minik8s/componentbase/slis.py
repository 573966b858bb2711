"""Counts the results of health checks for ``/metrics/slis``. Upstream: ``component-base/metrics/prometheus/slis``."""

from collections import Counter

MEDIA_TYPE = "text/plain; version=0.0.4; charset=utf-8"


class HealthMetrics:
    """The latest result and the totals of each check that has run. As upstream, a scrape runs no checks."""

    def __init__(self) -> None:
        self._latest: dict[tuple[str, str], bool] = {}
        self._totals: Counter[tuple[str, str, str]] = Counter()

    def observe(self, name: str, endpoint: str, *, healthy: bool) -> None:
        """Record one run of the check ``name`` for ``endpoint``: ``healthz``, ``livez`` or ``readyz``."""
        self._latest[name, endpoint] = healthy
        self._totals[name, "success" if healthy else "error", endpoint] += 1

    def render(self) -> str:
        """Return the text of a scrape."""
        # Imported on the first scrape: most processes of a short-lived cluster are never scraped.
        import prometheus_client as prometheus  # noqa: PLC0415

        registry = prometheus.CollectorRegistry()
        latest = prometheus.Gauge(
            "kubernetes_healthcheck",
            "[STABLE] Whether a health check last passed.",
            ("name", "type"),
            registry=registry,
        )
        for labels, healthy in sorted(self._latest.items()):
            latest.labels(*labels).set(healthy)
        totals = prometheus.Counter(
            "kubernetes_healthchecks", "[STABLE] Runs of a health check.", ("name", "status", "type"), registry=registry
        )
        for counted, count in sorted(self._totals.items()):
            totals.labels(*counted).inc(count)
        names = ("kubernetes_healthcheck", "kubernetes_healthchecks_total")  # without the library's _created series
        return "".join(prometheus.generate_latest(registry.restricted_registry([name])).decode() for name in names)
