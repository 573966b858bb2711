"""Counts finished pods exactly once, across crashes at any point.

First the uids go into the status (``uncountedTerminatedPods``), then the pods lose their finalizer, then the uids become part of the
numbers. A pod that has lost its finalizer and is not listed has been counted; one that is listed will be. Completed and failed
indexes are sets, so they need no such list.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers import pods
from minik8s.controllers.job import backoff, failure, indexes
from minik8s.controllers.job.pod import has_failed, has_succeeded, is_indexed, is_tracked, valid_index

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
    listed: list[Object] = field(default_factory=list)
    uncounted: dict[str, list[str]] = field(default_factory=dict)
    counted: dict[str, int] = field(default_factory=dict)
    fatal: str = ""
    failed_indexes: set[int] = field(default_factory=set)
    held: dict[int, Object] = field(default_factory=dict)


def count(job: Object, own: Iterable[Object], *, ending: bool, release_all: bool = False) -> Count:
    """Count the Job's finished pods.

    ``ending`` means that the Job is failing, so unfinished pods count as failed. With it or ``release_all``, no pod
    keeps its finalizer.
    """
    own = list(own)
    release_all = release_all or ending
    tracked = {meta.uid(pod): pod for pod in own if is_tracked(pod)}
    found = _from_status(job, tracked)
    found.fatal = next(
        (why for action, why in (failure.match_pod_failure_policy(job, p) for p in own) if action == failure.FAIL_JOB),
        "",
    )
    if is_indexed(job):
        _finish_indexes(job, tracked.values(), found)
    if backoff.is_per_index(job) and not release_all:
        found.held = _awaiting_replacement(job, own, found)
    held = {meta.uid(pod) for pod in found.held.values()}
    listed = {*found.uncounted["succeeded"], *found.uncounted["failed"]}
    totals = {kind: found.counted[kind] + len(uids) for kind, uids in found.uncounted.items()}
    for uid, pod in tracked.items():
        if not (release_all or uid in listed or has_succeeded(pod) or has_failed(job, pod)):
            continue
        kind = None if uid in listed else _outcome(job, pod, ending)
        if kind:
            totals[kind] += 1
        if len(found.listed) < _BATCH and uid not in held:
            found.listed.append(pod)
            if kind:
                found.uncounted[kind].append(uid)
    found.succeeded = len(found.completed) if is_indexed(job) else totals["succeeded"]
    found.failed = totals["failed"]
    return found


def _from_status(job: Object, tracked: dict[str, Object]) -> Count:
    """Return the counts in the status, plus the uncounted pods that have lost their finalizer or are deleted."""
    status = job.get("status") or {}
    found = Count(0, 0)
    for kind in ("succeeded", "failed"):
        before = (status.get("uncountedTerminatedPods") or {}).get(kind) or ()
        found.uncounted[kind] = [uid for uid in before if uid in tracked]
        found.counted[kind] = (status.get(kind) or 0) + len(before) - len(found.uncounted[kind])
    # An Indexed Job can be scaled down.
    found.completed = indexes.parse(status.get("completedIndexes") or "", job["spec"].get("completions"))
    found.failed_indexes = indexes.parse(status.get("failedIndexes") or "", job["spec"].get("completions"))
    return found


def _finish_indexes(job: Object, tracked: Iterable[Object], found: Count) -> None:
    for pod in tracked:
        index = valid_index(job, pod)
        if index is None or index in found.completed or index in found.failed_indexes:
            continue
        if has_succeeded(pod):
            found.completed.add(index)
        elif backoff.is_per_index(job) and has_failed(job, pod) and backoff.fails_index(job, pod):
            found.failed_indexes.add(index)


def _awaiting_replacement(job: Object, own: list[Object], found: Count) -> dict[int, Object]:
    """Return, by completion index, the latest failed pod of each unfinished index that has no active pod."""
    settled = found.completed | found.failed_indexes | {valid_index(job, pod) for pod in own if pods.is_active(pod)}
    failed = sorted((pod for pod in own if is_tracked(pod) and has_failed(job, pod)), key=backoff.earlier_failures)
    return {index: pod for pod in failed if (index := valid_index(job, pod)) is not None and index not in settled}


def _outcome(job: Object, pod: Object, ending: bool) -> str | None:
    """Return the counter that the pod adds to (``succeeded`` or ``failed``), or None."""
    if is_indexed(job) and (has_succeeded(pod) or valid_index(job, pod) is None):
        return None
    if has_succeeded(pod):
        return "succeeded"
    if (ending or has_failed(job, pod)) and failure.match_pod_failure_policy(job, pod)[0] != failure.IGNORE:
        return "failed"
    return None
