"""The scheduler's Prometheus metrics, with upstream's names."""

from collections.abc import Callable
from functools import partial

from prometheus_client import Counter, Gauge, Histogram

from minik8s.util.world import World, current_world

_ATTEMPT_BUCKETS = tuple(0.001 * 2**n for n in range(15))
_E2E_BUCKETS = tuple(0.01 * 2**n for n in range(20))
_PROFILE = "default-scheduler"


class _Metrics:
    """The metrics of one scheduler process."""

    def __init__(self, world: World) -> None:
        registry = world.metrics_registry
        counter = partial(Counter, registry=registry)
        gauge = partial(Gauge, registry=registry)
        histogram = partial(Histogram, registry=registry)
        self.attempts = counter(
            "scheduler_schedule_attempts",
            "Scheduling attempts by result: scheduled, unschedulable (no node fits) or error.",
            ("result", "profile"),
        )
        self.attempt_seconds = histogram(
            "scheduler_scheduling_attempt_duration_seconds",
            "Seconds that one attempt took, binding included.",
            ("result", "profile"),
            buckets=_ATTEMPT_BUCKETS,
        )
        self.algorithm_seconds = histogram(
            "scheduler_scheduling_algorithm_duration_seconds",
            "Seconds spent filtering and scoring nodes for one pod.",
            buckets=_ATTEMPT_BUCKETS,
        )
        self.pod_attempts = histogram(
            "scheduler_pod_scheduling_attempts",
            "How many attempts a pod needed until it was bound.",
            buckets=(1, 2, 4, 8, 16),
        )
        self.sli_seconds = histogram(
            "scheduler_pod_scheduling_sli_duration_seconds",
            "Seconds from a pod's first entry into the queue until it was bound.",
            ("attempts",),
            buckets=_E2E_BUCKETS,
        )
        self.preemption_attempts = counter("scheduler_preemption_attempts", "How often preemption was tried.")
        self.preemption_victims = histogram(
            "scheduler_preemption_victims", "Pods evicted by one preemption.", buckets=(1, 2, 4, 8, 16, 32, 64)
        )
        self.incoming = counter(
            "scheduler_queue_incoming_pods",
            "Pods that entered each queue, by the event that moved them.",
            ("queue", "event"),
        )
        self.pending = gauge("scheduler_pending_pods", "Pods waiting in each queue.", ("queue",))
        self.cache_size = gauge(
            "scheduler_cache_size", "Entries in the scheduler's cache: nodes, pods and assumed pods.", ("type",)
        )


def _metrics() -> _Metrics:
    return current_world().local(_Metrics)


def algorithm_ran(seconds: float) -> None:
    """Record the time spent filtering and scoring nodes for one pod."""
    _metrics().algorithm_seconds.observe(seconds)


def preemption_attempted() -> None:
    """Count one attempt at preemption."""
    _metrics().preemption_attempts.inc()


def preempted(victims: int) -> None:
    """Record the number of pods that one preemption evicted."""
    _metrics().preemption_victims.observe(victims)


def attempted(result: str, seconds: float) -> None:
    """Record a scheduling attempt and its duration. ``result`` is scheduled, unschedulable or error."""
    _metrics().attempts.labels(result, _PROFILE).inc()
    _metrics().attempt_seconds.labels(result, _PROFILE).observe(seconds)


def scheduled(attempts: int, waited: float) -> None:
    """Record how many attempts a pod needed, and the seconds from its first queueing until it was bound."""
    _metrics().pod_attempts.observe(attempts)
    _metrics().sli_seconds.labels(str(min(attempts, 15)) if attempts < 16 else "16+").observe(waited)


def queued(place: str, event: str) -> None:
    """Count a pod that ``event`` moved into the queue named ``place``."""
    _metrics().incoming.labels(place, event).inc()


def watch_sizes(queue_sizes: Callable[[], dict[str, int]], cache_sizes: Callable[[], dict[str, int]]) -> None:
    """Register gauges that read the queue and cache sizes at scrape time."""

    def register(gauge: Gauge, name: str, sizes: Callable[[], dict[str, int]]) -> None:
        gauge.labels(name).set_function(lambda: sizes()[name])

    for name in ("active", "backoff", "unschedulable", "gated"):
        register(_metrics().pending, name, queue_sizes)
    for name in ("nodes", "pods", "assumed_pods"):
        register(_metrics().cache_size, name, cache_sizes)
