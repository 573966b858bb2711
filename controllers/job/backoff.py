"""Delays and limits the retries of failed pods (upstream: pkg/controller/job/backoff_utils.go).

The delay is 10 s, doubled with each consecutive failure up to 10 minutes. With ``backoffLimitPerIndex`` each index has
its own delay and limit; its failure count travels from a pod to its replacement in annotations.
"""

from collections.abc import Iterable

from minik8s.apimachinery import meta, v1
from minik8s.controllers.job import failure
from minik8s.controllers.job.pod import finished_at, has_failed, has_succeeded, is_tracked, number_annotation
from minik8s.util import backoff

FAILURES = "batch.kubernetes.io/job-index-failure-count"
IGNORED_FAILURES = "batch.kubernetes.io/job-index-ignored-failure-count"
_BACKOFF = backoff.Backoff(10.0, cap=600.0)


class BackoffRecord:
    """A Job's failures since its last success. Kept between syncs, because failed pods may be deleted."""

    def __init__(self) -> None:
        self._last_success = 0.0
        self._failures: dict[str, float] = {}

    def observe(self, job: v1.Job, job_pods: Iterable[v1.Pod], now: float) -> None:
        """Record the failed pods, and forget failures that precede the latest success."""
        for pod in job_pods:
            if has_succeeded(pod):
                self._last_success = max(self._last_success, finished_at(pod) or 0.0)
            # A terminating pod without the finalizer has been seen before, or the controller itself deleted it.
            elif has_failed(job, pod) and (is_tracked(pod) or not meta.is_deleting(pod)):
                self._failures.setdefault(meta.uid(pod), finished_at(pod) or now)
        self._failures = {uid: when for uid, when in self._failures.items() if when > self._last_success}

    def remaining(self, now: float) -> float:
        """Return the seconds until a pod may be created; zero or less means now."""
        if not self._failures:
            return 0.0
        last_failure = max(self._failures.values())
        return last_failure + _BACKOFF.delay(len(self._failures) - 1) - now


def is_per_index(job: v1.Job) -> bool:
    return job["spec"].get("backoffLimitPerIndex") is not None


def _count(pod: v1.Pod, annotation: str) -> int:
    return number_annotation(pod, annotation) or 0


def earlier_failures(pod: v1.Pod) -> int:
    """Return how many pods with the same completion index failed before this one, including failures that the pod
    failure policy ignored.
    """
    return _count(pod, FAILURES) + _count(pod, IGNORED_FAILURES)


def fails_index(job: v1.Job, failed: v1.Pod) -> bool:
    """Return whether this failed pod makes its completion index fail for good."""
    action, _ = failure.match_pod_failure_policy(job, failed)
    exhausted = _count(failed, FAILURES) >= job["spec"]["backoffLimitPerIndex"]
    return action == failure.FAIL_INDEX or (exhausted and action != failure.IGNORE)


def remaining_for_index(failed: v1.Pod, now: float) -> float:
    """Return the seconds until this failed pod may be replaced; zero or less means now."""
    return (finished_at(failed) or 0.0) + _BACKOFF.delay(earlier_failures(failed)) - now


def annotations_after(job: v1.Job, failed: v1.Pod | None) -> dict[str, str]:
    """Return the failure-count annotations for the pod that replaces ``failed``, or for an index's first pod."""
    if failed is None:
        return {FAILURES: "0"}
    counts = {name: _count(failed, name) for name in (FAILURES, IGNORED_FAILURES)}
    action, _ = failure.match_pod_failure_policy(job, failed)
    counts[IGNORED_FAILURES if action == failure.IGNORE else FAILURES] += 1
    return {name: str(count) for name, count in counts.items() if count or name == FAILURES}
