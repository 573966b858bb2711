"""Counts finished pods exactly once, across crashes at any point.

First the uids go into the status (``uncountedTerminatedPods``), then the pods lose their finalizer, then the uids
become part of the numbers. A pod that has lost its finalizer and is not listed has been counted; one that is listed
will be. Completed and failed indexes are sets, so they need no such list.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from minik8s.api.pod import is_active
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.controllers.job import backoff, failure, indexes
from minik8s.controllers.job.pod import finished_at, has_failed, has_succeeded, is_indexed, is_tracked, valid_index

#: The most pods that lose their finalizer in one sync, so that the status stays small.
_BATCH = 500


@dataclass
class Count:
    """The result of counting a Job's finished pods.

    - ``succeeded``, ``failed``: the totals, including pods that the status does not count yet.
    - ``completed``, ``failed_indexes``: the completion indexes that have succeeded, or failed for good.
    - ``listed``: the pods whose tracking finalizer is to be removed.
    - ``uncounted``: the uids for ``status.uncountedTerminatedPods``, by outcome.
    - ``counted``: the numbers for the status, by outcome.
    - ``fatal``: the message of a FailJob rule that matched, if any.
    - ``held``: failed pods, by index, that keep the finalizer until their replacement carries the index's
      failure count.
    """

    succeeded: int
    failed: int
    completed: set[int] = field(default_factory=set)
    listed: list[v1.Pod] = field(default_factory=list)
    uncounted: dict[str, list[str]] = field(default_factory=dict)
    counted: dict[str, int] = field(default_factory=dict)
    fatal: str = ""
    failed_indexes: set[int] = field(default_factory=set)
    held: dict[int, v1.Pod] = field(default_factory=dict)


def count(job: v1.Job, job_pods: Iterable[v1.Pod], *, ending: bool, release_all: bool = False) -> Count:
    """Count the Job's finished pods.

    ``ending`` means that the Job is failing, so unfinished pods count as failed. With it or ``release_all``, no pod
    keeps its finalizer.
    """
    job_pods = list(job_pods)
    release_all = release_all or ending
    tracked = {meta.uid(pod): pod for pod in job_pods if is_tracked(pod)}
    counts = _from_status(job, tracked)
    counts.fatal = _fail_job_message(job, job_pods)
    if is_indexed(job):
        _finish_indexes(job, tracked.values(), counts)
    if backoff.is_per_index(job) and not release_all:
        counts.held = _awaiting_replacement(job, job_pods, counts)
    held = {meta.uid(pod) for pod in counts.held.values()}
    listed = {*counts.uncounted["succeeded"], *counts.uncounted["failed"]}
    totals = {outcome: counts.counted[outcome] + len(uids) for outcome, uids in counts.uncounted.items()}
    for uid, pod in tracked.items():
        is_finished = uid in listed or has_succeeded(pod) or has_failed(job, pod)
        if not (release_all or is_finished):
            continue
        outcome = None if uid in listed else _outcome(job, pod, ending)
        if outcome:
            totals[outcome] += 1
        if len(counts.listed) < _BATCH and uid not in held:
            counts.listed.append(pod)
            if outcome:
                counts.uncounted[outcome].append(uid)
    counts.succeeded = len(counts.completed) if is_indexed(job) else totals["succeeded"]
    counts.failed = totals["failed"]
    return counts


def _fail_job_message(job: v1.Job, job_pods: list[v1.Pod]) -> str:
    """Return the message for the first failed pod that matches a FailJob rule, or an empty string."""
    for pod in job_pods:
        action, message = failure.match_pod_failure_policy(job, pod)
        if action == failure.FAIL_JOB and has_failed(job, pod):
            return message
    return ""


def _from_status(job: ReadOnlyObject, tracked: dict[str, v1.Pod]) -> Count:
    """Return the counts in the status, plus the uncounted pods that have lost their finalizer or are deleted."""
    status = job.get("status") or {}
    counts = Count(0, 0)
    for outcome in ("succeeded", "failed"):
        uncounted = (status.get("uncountedTerminatedPods") or {}).get(outcome) or ()
        counts.uncounted[outcome] = [uid for uid in uncounted if uid in tracked]
        counts.counted[outcome] = (status.get(outcome) or 0) + len(uncounted) - len(counts.uncounted[outcome])
    # An Indexed Job can be scaled down.
    counts.completed = indexes.parse(status.get("completedIndexes") or "", job["spec"].get("completions"))
    counts.failed_indexes = indexes.parse(status.get("failedIndexes") or "", job["spec"].get("completions"))
    return counts


def _finish_indexes(job: v1.Job, tracked: Iterable[v1.Pod], counts: Count) -> None:
    """Add the indexes that the ``tracked`` pods have completed or failed for good to ``counts``."""
    for pod in tracked:
        index = valid_index(job, pod)
        if index is None or index in counts.completed or index in counts.failed_indexes:
            continue
        if has_succeeded(pod):
            counts.completed.add(index)
        elif backoff.is_per_index(job) and has_failed(job, pod) and backoff.fails_index(job, pod):
            counts.failed_indexes.add(index)


def _awaiting_replacement(job: v1.Job, job_pods: list[v1.Pod], counts: Count) -> dict[int, v1.Pod]:
    """Return, by completion index, the latest failed pod of each unfinished index that has no active pod."""
    settled = counts.completed | counts.failed_indexes | {valid_index(job, pod) for pod in job_pods if is_active(pod)}
    failed = [pod for pod in job_pods if is_tracked(pod) and has_failed(job, pod)]
    failed.sort(key=lambda pod: (backoff.earlier_failures(pod), finished_at(pod) or 0.0))
    return {index: pod for pod in failed if (index := valid_index(job, pod)) is not None and index not in settled}


def _outcome(job: v1.Job, pod: v1.Pod, ending: bool) -> str | None:
    """Return the counter that the pod adds to (``succeeded`` or ``failed``), or None."""
    if is_indexed(job) and (has_succeeded(pod) or valid_index(job, pod) is None):
        return None
    if has_succeeded(pod):
        return "succeeded"
    if (ending or has_failed(job, pod)) and failure.match_pod_failure_policy(job, pod)[0] != failure.IGNORE:
        return "failed"
    return None
