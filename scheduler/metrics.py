"""The scheduler's Prometheus metrics, with upstream's names."""

from collections.abc import Callable

from prometheus_client import Counter, Gauge, Histogram

_ATTEMPT_BUCKETS = tuple(0.001 * 2**n for n in range(15))
_E2E_BUCKETS = tuple(0.01 * 2**n for n in range(20))
_PROFILE = "default-scheduler"

_attempts = Counter(
    "scheduler_schedule_attempts",
    "Scheduling attempts by result: scheduled, unschedulable (no node fits) or error.",
    ("result", "profile"),
)
_attempt_seconds = Histogram(
    "scheduler_scheduling_attempt_duration_seconds",
    "Seconds that one attempt took, binding included.",
    ("result", "profile"),
    buckets=_ATTEMPT_BUCKETS,
)
algorithm_seconds = Histogram(
    "scheduler_scheduling_algorithm_duration_seconds",
    "Seconds spent filtering and scoring nodes for one pod.",
    buckets=_ATTEMPT_BUCKETS,
)
_pod_attempts = Histogram(
    "scheduler_pod_scheduling_attempts",
    "How many attempts a pod needed until it was bound.",
    buckets=(1, 2, 4, 8, 16),
)
_sli_seconds = Histogram(
    "scheduler_pod_scheduling_sli_duration_seconds",
    "Seconds from a pod's first entry into the queue until it was bound.",
    ("attempts",),
    buckets=_E2E_BUCKETS,
)
preemption_attempts = Counter("scheduler_preemption_attempts", "How often preemption was tried.")
preemption_victims = Histogram(
    "scheduler_preemption_victims", "Pods evicted by one preemption.", buckets=(1, 2, 4, 8, 16, 32, 64)
)
_incoming = Counter(
    "scheduler_queue_incoming_pods",
    "Pods that entered each queue, by the event that moved them.",
    ("queue", "event"),
)
_pending = Gauge("scheduler_pending_pods", "Pods waiting in each queue.", ("queue",))
_cache_size = Gauge(
    "scheduler_cache_size", "Entries in the scheduler's cache: nodes, pods and assumed pods.", ("type",)
)


def attempted(result: str, seconds: float) -> None:
    """Record a scheduling attempt and its duration. ``result`` is scheduled, unschedulable or error."""
    _attempts.labels(result, _PROFILE).inc()
    _attempt_seconds.labels(result, _PROFILE).observe(seconds)


def scheduled(attempts: int, waited: float) -> None:
    _pod_attempts.observe(attempts)
    _sli_seconds.labels(str(min(attempts, 15)) if attempts < 16 else "16+").observe(waited)


def queued(place: str, event: str) -> None:
    _incoming.labels(place, event).inc()


def watch_sizes(queue_sizes: Callable[[], dict[str, int]], cache_sizes: Callable[[], dict[str, int]]) -> None:
    """Register gauges that read the queue and cache sizes at scrape time."""

    def tell(gauge: Gauge, name: str, sizes: Callable[[], dict[str, int]]) -> None:
        gauge.labels(name).set_function(lambda: sizes()[name])

    for name in ("active", "backoff", "unschedulable", "gated"):
        tell(_pending, name, queue_sizes)
    for name in ("nodes", "pods", "assumed_pods"):
        tell(_cache_size, name, cache_sizes)
