"""Computes a Job's next actions as a pure function of its pods and the time."""

import math
from dataclasses import dataclass, field
from itertools import islice

from minik8s.api.pod import is_active, is_ready, is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.controllers.job import backoff, indexes, success
from minik8s.controllers.job.backoff import BackoffRecord
from minik8s.controllers.job.counting import Count, count
from minik8s.controllers.job.pod import index_of, is_indexed, is_tracked, only_replaces_failed, valid_index
from minik8s.controllers.util import pods

#: The most pods created or deleted in one sync.
_BURST = 500
_DEFAULT_BACKOFF_LIMIT = 6
_PHASES = {"Pending": 0, "Unknown": 1, "Running": 2}


@dataclass
class Plan:
    """The actions of one Job sync.

    - ``status``: the Job's new status. It must be written before any finalizer is removed.
    - ``release``: pods whose tracking finalizer is removed.
    - ``delete``: pods to delete.
    - ``drop``: pods to delete after removing their finalizer, so that they do not count as failed.
    - ``create``: the completion index of each pod to create (None unless the Job is Indexed).
    - ``annotations``: extra annotations for the new pods, by index.
    - ``events``: the events to record, as ``(type, reason, message)``.
    - ``recheck_after``: seconds until the Job must be synced again, or None.
    """

    status: v1.JobStatus = field(default_factory=v1.JobStatus)
    release: list[v1.Pod] = field(default_factory=list)
    delete: list[v1.Pod] = field(default_factory=list)
    drop: list[v1.Pod] = field(default_factory=list)
    create: list[int | None] = field(default_factory=list)
    events: list[tuple[str, str, str]] = field(default_factory=list)
    recheck_after: float | None = None
    annotations: dict[int | None, dict[str, str]] = field(default_factory=dict)


def end_of(job: v1.Job) -> v1.Condition | None:
    """Return the Job's Complete or Failed condition, or None if it has not finished."""
    for type_ in ("Complete", "Failed"):
        if meta.condition_is_true(job, type_):
            return meta.get_condition(job, type_)
    return None


def reconcile(job: v1.Job, job_pods: list[v1.Pod], now: float, failures: BackoffRecord | None = None) -> Plan:
    """Plan one sync of a Job. ``failures`` carries the back-off state between syncs, and is updated in place."""
    if end_of(job) is not None:
        return Plan(status={**(job.get("status") or {})}, release=[pod for pod in job_pods if is_tracked(pod)])
    failures = failures or BackoffRecord()
    if not backoff.is_per_index(job):
        failures.observe(job, job_pods, now)
    return _JobSync(job, job_pods, now, failures).run()


class _JobSync:
    """The state of one sync of an unfinished Job, from which :meth:`run` builds the plan."""

    def __init__(self, job: v1.Job, job_pods: list[v1.Pod], now: float, failures: BackoffRecord) -> None:
        self.job = job
        self.spec = job["spec"]
        self.now = now
        self.failures = failures
        self.plan = Plan()
        self.job_pods = job_pods
        self.active = [p for p in job_pods if is_active(p)]
        self.terminating = [p for p in job_pods if meta.is_deleting(p) and not is_terminal(p)]
        self.old_status = job.get("status") or {}
        self.status = meta.omit_empty(meta.pick(self.old_status, "startTime", "completionTime"))
        self.status["conditions"] = [c.copy() for c in self.old_status.get("conditions") or ()]
        self.suspended = bool(self.spec.get("suspend"))

    def run(self) -> Plan:
        """Count the finished pods, and then finish, suspend or scale the Job."""
        deleting = meta.is_deleting(self.job)
        counts = count(self.job, self.job_pods, ending=False, release_all=deleting)
        if self.suspended:
            self.status.pop("startTime", None)
        elif "startTime" not in self.status:
            self.status["startTime"] = meta.format_time(self.now)
        target = self._decided_outcome() or self._outcome_condition(counts)
        if target is not None:
            counts = count(self.job, self.job_pods, ending=target["type"] == "FailureTarget", release_all=True)
            self._finish(target, counts)
        elif self.suspended and not deleting:
            self._suspend()
        elif not deleting:
            self._resume()
            self._manage_pods(counts)
        dropped = {meta.uid(pod) for pod in self.plan.drop}
        self.plan.release = [pod for pod in counts.listed if meta.uid(pod) not in dropped]
        self._fill_status(counts)
        return self.plan

    # --- completion

    def _decided_outcome(self) -> v1.Condition | None:
        """Return the FailureTarget or SuccessCriteriaMet condition, if the Job's outcome is already decided."""
        for type_ in ("FailureTarget", "SuccessCriteriaMet"):
            if meta.condition_is_true(self.job, type_):
                return meta.get_condition(self.job, type_)
        return None

    def _outcome_condition(self, counts: Count) -> v1.Condition | None:
        """Return a FailureTarget or SuccessCriteriaMet condition if the Job must end now, else None."""
        if counts.fatal:
            return _condition("FailureTarget", "PodFailurePolicy", counts.fatal)
        limit = self.spec.get("backoffLimit")
        limit = _DEFAULT_BACKOFF_LIMIT if limit is None else limit
        if counts.failed > limit or self._restarted_too_often(limit):
            return _condition("FailureTarget", "BackoffLimitExceeded", "Job has reached the specified backoff limit")
        if self._past_deadline():
            return _condition("FailureTarget", "DeadlineExceeded", "Job was active longer than specified deadline")
        completions = self.spec.get("completions")
        max_failed_indexes = self.spec.get("maxFailedIndexes")
        if max_failed_indexes is not None and len(counts.failed_indexes) > max_failed_indexes:
            message = "Job has exceeded the specified maximal number of failed indexes"
            return _condition("FailureTarget", "MaxFailedIndexesExceeded", message)
        if counts.failed_indexes and len(counts.failed_indexes) + len(counts.completed) >= self.spec["completions"]:
            return _condition("FailureTarget", "FailedIndexes", "Job has failed indexes")
        if (rule := success.matched_rule(self.job, counts.completed)) is not None:
            return _condition("SuccessCriteriaMet", "SuccessPolicy", f"Matched rules at index {rule}")
        # Without completions it is a work queue: done when one pod has succeeded and no other stays active.
        is_idle = not self.active or (self.suspended and not meta.is_deleting(self.job))
        if completions is None:
            is_complete = counts.succeeded > 0 and is_idle
        else:
            is_complete = counts.succeeded >= completions
        if is_complete:
            return _condition("SuccessCriteriaMet", "CompletionsReached", "Reached expected number of succeeded pods")
        return None

    def _restarted_too_often(self, limit: int) -> bool:
        """Return whether container restarts under ``restartPolicy: OnFailure`` have used up the backoff limit."""
        if self.spec["template"]["spec"].get("restartPolicy") != "OnFailure":
            return False
        restarts = 0
        for pod in self.job_pods:
            status = pod.get("status") or {}
            if status.get("phase") in ("Running", "Pending"):
                containers = [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]
                restarts += sum(c.get("restartCount") or 0 for c in containers)
        return restarts > 0 if limit == 0 else restarts >= limit

    def _past_deadline(self) -> bool:
        """Return whether ``activeDeadlineSeconds`` has passed. If it is still ahead, schedule a resync for then."""
        deadline = self.spec.get("activeDeadlineSeconds")
        if deadline is None or self.suspended or "startTime" not in self.status:
            return False
        seconds_left = meta.parse_time(self.status["startTime"]) + deadline - self.now
        if seconds_left > 0:
            self._recheck(seconds_left)
        return seconds_left <= 0

    def _finish(self, target: v1.Condition, counts: Count) -> None:
        """Finish the Job: set the condition ``target`` (FailureTarget or SuccessCriteriaMet) and delete the active
        pods. Once all pods have stopped and been counted, also set Failed or Complete.
        """
        stamp = meta.format_time(self.now)
        meta.set_condition(self.status, {"lastProbeTime": stamp, **target}, stamp)
        succeeded = target["type"] == "SuccessCriteriaMet"
        if succeeded:
            self.plan.drop = list(self.active)
        else:
            self.plan.delete = list(self.active)
        # No pod of a finished Job has the finalizer.
        if self.active or self.terminating or counts.listed:
            return
        final: v1.Condition = {**target, "type": "Complete" if succeeded else "Failed"}
        final.pop("lastTransitionTime", None)
        final["lastProbeTime"] = stamp
        meta.set_condition(self.status, final, stamp)
        if self.spec.get("completions") != 0:  # a suspended Job has lost the start time that a finished one needs
            self.status.setdefault("startTime", self.old_status.get("startTime") or stamp)
        if not succeeded:
            self.plan.events.append(("Warning", target.get("reason", ""), target.get("message", "")))
            return
        self.status["completionTime"] = max(stamp, self.status.get("startTime", ""))  # the clock may have gone back
        if self.spec.get("completions") is not None and counts.succeeded > self.spec["completions"]:
            message = "Too many succeeded pods running after completion count reached"
            self.plan.events.append(("Warning", "TooManySucceededPods", message))
        self.plan.events.append(("Normal", "Completed", "Job completed"))

    # --- suspension

    def _suspend(self) -> None:
        self.plan.drop = list(self.active)
        if not meta.condition_is_true(self.job, "Suspended"):
            self._set_suspended("True", "Suspended")

    def _resume(self) -> None:
        if meta.condition_is_true(self.job, "Suspended"):
            self._set_suspended("False", "Resumed")
            self.status["startTime"] = meta.format_time(self.now)

    def _set_suspended(self, state: str, change: str) -> None:
        stamp = meta.format_time(self.now)
        message = f"Job {change.lower()}"
        condition: v1.Condition = {
            **_condition("Suspended", f"Job{change}", message),
            "status": state,
            "lastProbeTime": stamp,
        }
        meta.set_condition(self.status, condition, stamp)
        self.plan.events.append(("Normal", change, message))

    # --- scaling

    def _manage_pods(self, counts: Count) -> None:
        """Plan the creations or deletions that bring the active pods to the wanted number."""
        parallelism = self.spec.get("parallelism")
        parallelism = 1 if parallelism is None else parallelism
        completions = self.spec.get("completions")
        if completions is None:
            wanted = len(self.active) if counts.succeeded > 0 else parallelism
        else:
            wanted = max(0, min(parallelism, completions - counts.succeeded))
        self.plan.drop = self._surplus(wanted)[:_BURST]
        occupied = len(self.active) + (len(self.terminating) if only_replaces_failed(self.job) else 0)
        missing = min(wanted - occupied, _BURST)
        if self.plan.drop or missing <= 0:
            return
        if (wait := self.failures.remaining(self.now)) > 0:
            self._recheck(wait)
        elif is_indexed(self.job):
            self._start_indexes(counts, missing)
        else:
            self.plan.create = [None] * missing

    def _surplus(self, wanted: int) -> list[v1.Pod]:
        """Return the active pods to delete. These are the pods with an invalid or duplicate completion index, if there
        are any; otherwise the pods in excess of ``wanted``, chosen by :func:`_deletion_order`.
        """
        if is_indexed(self.job):
            taken = {valid_index(self.job, pod) for pod in self.active} - {None}
            if len(taken) < len(self.active):
                preferred = {valid_index(self.job, pod): pod for pod in _deletion_order(self.active)}
                preferred.pop(None, None)
                return [pod for pod in self.active if preferred.get(valid_index(self.job, pod)) is not pod]
        extra = len(self.active) - wanted
        return _deletion_order(self.active)[:extra] if extra > 0 else []

    def _start_indexes(self, counts: Count, limit: int) -> None:
        """Plan a pod for each of the first ``limit`` completion indexes that still need one. An index in back-off is
        skipped, and a resync is scheduled for when its back-off ends.
        """
        occupying = self.active + (self.terminating if only_replaces_failed(self.job) else [])
        taken = counts.completed | counts.failed_indexes | {index_of(pod) for pod in occupying}
        for index in islice((i for i in range(self.spec["completions"]) if i not in taken), limit):
            failed = counts.held.get(index)
            if failed is not None and (wait := backoff.remaining_for_index(failed, self.now)) > 0:
                self._recheck(wait)
                continue
            self.plan.create.append(index)
            if backoff.is_per_index(self.job):
                self.plan.annotations[index] = backoff.annotations_after(self.job, failed)

    def _recheck(self, wait: float) -> None:
        after = self.plan.recheck_after
        self.plan.recheck_after = wait if after is None else min(after, wait)

    # --- the status

    def _fill_status(self, counts: Count) -> None:
        """Complete the status with the pod counts as they will be once the plan is applied."""
        status = self.status
        deleted_uids = {meta.uid(p) for p in (*self.plan.delete, *self.plan.drop)}
        still_active = [p for p in self.active if meta.uid(p) not in deleted_uids]
        numbers: v1.JobStatus = {
            "active": len(still_active) + len(self.plan.create),
            "succeeded": len(counts.completed) if is_indexed(self.job) else counts.counted["succeeded"],
            "failed": counts.counted["failed"],
        }
        status.update(meta.omit_empty(numbers))
        status["ready"] = sum(is_ready(p) for p in still_active)
        status["terminating"] = len(self.terminating) + len(self.plan.delete) + len(self.plan.drop)
        uncounted: v1.UncountedTerminatedPods = {
            "succeeded": counts.uncounted["succeeded"],
            "failed": counts.uncounted["failed"],
        }
        status["uncountedTerminatedPods"] = meta.omit_empty(uncounted)
        if is_indexed(self.job) and counts.completed:
            status["completedIndexes"] = indexes.render(counts.completed)
        if backoff.is_per_index(self.job):
            status["failedIndexes"] = indexes.render(counts.failed_indexes)
        if not status["conditions"]:
            del status["conditions"]
        self.plan.status = status


def _condition(type_: str, reason: str, message: str) -> v1.Condition:
    return {"type": type_, "status": "True", "reason": reason, "message": message}


def _deletion_order(active: list[v1.Pod]) -> list[v1.Pod]:
    """Sort pods so that those that have done the least work come first. Upstream: ``controller.ActivePods``.

    Unlike a ReplicaSet, a Job compares times exactly, and ignores the pod-deletion-cost annotation.
    """

    def progress(pod: v1.Pod) -> tuple[float, ...]:
        phase = _PHASES.get((pod.get("status") or {}).get("phase", ""), 0)
        ready = is_ready(pod)
        ready_since = pods.ready_since(pod) or math.inf  # an unknown time counts as the latest
        timestamp = pod["metadata"].get("creationTimestamp")
        created = meta.parse_time(timestamp) if timestamp else 0.0
        restarts = -pods.max_restarts(pod), -pods.max_sidecar_restarts(pod)
        return bool(pods.node_name(pod)), phase, ready, -ready_since, *restarts, -created

    return sorted(active, key=progress)
