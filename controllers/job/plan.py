"""Computes a Job's next actions as a pure function of its pods and the time."""

from dataclasses import dataclass, field
from itertools import islice

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers import pods
from minik8s.controllers.job import backoff, indexes, success
from minik8s.controllers.job.backoff import BackoffRecord
from minik8s.controllers.job.counting import Count, count
from minik8s.controllers.job.pod import index_of, is_indexed, is_tracked, only_replaces_failed, valid_index

_BURST = 500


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

    status: Object = field(default_factory=dict)
    release: list[Object] = field(default_factory=list)
    delete: list[Object] = field(default_factory=list)
    drop: list[Object] = field(default_factory=list)
    create: list[int | None] = field(default_factory=list)
    events: list[tuple[str, str, str]] = field(default_factory=list)
    recheck_after: float | None = None
    annotations: dict[int | None, dict[str, str]] = field(default_factory=dict)


def end_of(job: Object) -> Object | None:
    """Return the Job's Complete or Failed condition, or None if it has not finished."""
    for type_ in ("Complete", "Failed"):
        if meta.condition_is_true(job, type_):
            return meta.get_condition(job, type_)
    return None


def reconcile(job: Object, own: list[Object], now: float, failures: BackoffRecord | None = None) -> Plan:
    """Plan one sync of a Job. ``failures`` carries the back-off state between syncs, and is updated in place."""
    if end_of(job) is not None:
        return Plan(status=job.get("status") or {}, release=[pod for pod in own if is_tracked(pod)])
    failures = failures or BackoffRecord()
    if not backoff.is_per_index(job):
        failures.observe(job, own, now)
    return _Step(job, own, now, failures).take()


class _Step:
    def __init__(self, job: Object, own: list[Object], now: float, failures: BackoffRecord) -> None:
        self.job = job
        self.spec = job["spec"]
        self.now = now
        self.failures = failures
        self.plan = Plan()
        self.own = own
        self.active = [p for p in own if pods.is_active(p)]
        self.terminating = [p for p in own if meta.is_deleting(p) and not pods.is_terminal(p)]
        self.before = job.get("status") or {}
        self.status: Object = {
            k: v for k, v in self.before.items() if k in ("startTime", "completionTime") and v is not None
        }
        self.status["conditions"] = [dict(c) for c in self.before.get("conditions") or ()]
        self.suspended = bool(self.spec.get("suspend"))

    def take(self) -> Plan:
        deleting = meta.is_deleting(self.job)
        found = count(self.job, self.own, ending=False, release_all=deleting)
        if self.suspended:
            self.status.pop("startTime", None)
        elif "startTime" not in self.status:
            self.status["startTime"] = meta.format_time(self.now)
        target = self._target() or self._outcome_condition(found)
        if target is not None:
            found = count(self.job, self.own, ending=target["type"] == "FailureTarget", release_all=True)
            self._end(target, found)
        elif self.suspended and not deleting:
            self._suspend()
        elif not deleting:
            self._resume()
            self._manage(found)
        dropped = {meta.uid(pod) for pod in self.plan.drop}
        self.plan.release = [pod for pod in found.listed if meta.uid(pod) not in dropped]
        self._fill_status(found)
        return self.plan

    # --- completion

    def _target(self) -> Object | None:
        """Return the FailureTarget or SuccessCriteriaMet condition, if the Job's outcome is already decided."""
        for type_ in ("FailureTarget", "SuccessCriteriaMet"):
            if meta.condition_is_true(self.job, type_):
                return meta.get_condition(self.job, type_)
        return None

    def _outcome_condition(self, found: Count) -> Object | None:
        if found.fatal:
            return _condition("FailureTarget", "PodFailurePolicy", found.fatal)
        limit = self.spec.get("backoffLimit")
        limit = 6 if limit is None else limit
        if found.failed > limit or self._restarted_too_often(limit):
            return _condition("FailureTarget", "BackoffLimitExceeded", "Job has reached the specified backoff limit")
        if self._is_late():
            return _condition("FailureTarget", "DeadlineExceeded", "Job was active longer than specified deadline")
        completions = self.spec.get("completions")
        most = self.spec.get("maxFailedIndexes")
        if most is not None and len(found.failed_indexes) > most:
            message = "Job has exceeded the specified maximal number of failed indexes"
            return _condition("FailureTarget", "MaxFailedIndexesExceeded", message)
        if found.failed_indexes and len(found.failed_indexes) + len(found.completed) >= completions:
            return _condition("FailureTarget", "FailedIndexes", "Job has failed indexes")
        if (rule := success.matched_rule(self.job, found.completed)) is not None:
            return _condition("SuccessCriteriaMet", "SuccessPolicy", f"Matched rules at index {rule}")
        # Without completions it is a work queue: done when one pod has succeeded and no other stays active.
        is_idle = not self.active or (self.suspended and not meta.is_deleting(self.job))
        done = found.succeeded > 0 and is_idle if completions is None else found.succeeded >= completions
        if done:
            return _condition("SuccessCriteriaMet", "CompletionsReached", "Reached expected number of succeeded pods")
        return None

    def _restarted_too_often(self, limit: int) -> bool:
        if self.spec["template"]["spec"].get("restartPolicy") != "OnFailure":
            return False
        restarts = 0
        for pod in self.active:
            status = pod.get("status") or {}
            if status.get("phase") in ("Running", "Pending"):
                both = [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]
                restarts += sum(c.get("restartCount") or 0 for c in both)
        return restarts > 0 if limit == 0 else restarts >= limit

    def _is_late(self) -> bool:
        deadline = self.spec.get("activeDeadlineSeconds")
        if deadline is None or self.suspended or "startTime" not in self.status:
            return False
        left = meta.parse_time(self.status["startTime"]) + deadline - self.now
        if left > 0:
            self._recheck(left)
        return left <= 0

    def _end(self, target: Object, found: Count) -> None:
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
        if self.active or self.terminating or found.listed:
            return
        final = {**target, "type": "Complete" if succeeded else "Failed"}
        final.pop("lastTransitionTime", None)
        final["lastProbeTime"] = stamp
        meta.set_condition(self.status, final, stamp)
        if self.spec.get("completions") != 0:  # a suspended Job has lost the start time that a finished one needs
            self.status.setdefault("startTime", self.before.get("startTime") or stamp)
        if not succeeded:
            self.plan.events.append(("Warning", target["reason"], target["message"]))
            return
        self.status["completionTime"] = max(stamp, self.status.get("startTime", ""))  # the clock may have gone back
        if self.spec.get("completions") is not None and found.succeeded > self.spec["completions"]:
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
        condition = {**_condition("Suspended", f"Job{change}", message), "status": state, "lastProbeTime": stamp}
        meta.set_condition(self.status, condition, stamp)
        self.plan.events.append(("Normal", change, message))

    # --- scaling

    def _manage(self, found: Count) -> None:
        parallelism = self.spec.get("parallelism")
        parallelism = 1 if parallelism is None else parallelism
        completions = self.spec.get("completions")
        if completions is None:
            wanted = len(self.active) if found.succeeded > 0 else parallelism
        else:
            wanted = max(0, min(parallelism, completions - found.succeeded))
        self.plan.drop = self._surplus(wanted)[:_BURST]
        occupied = len(self.active) + (len(self.terminating) if only_replaces_failed(self.job) else 0)
        missing = min(wanted - occupied, _BURST)
        if self.plan.drop or missing <= 0:
            return
        if (wait := self.failures.remaining(self.now)) > 0:
            self._recheck(wait)
        elif is_indexed(self.job):
            self._start_indexes(found, missing)
        else:
            self.plan.create = [None] * missing

    def _surplus(self, wanted: int) -> list[Object]:
        """Return the active pods to delete. These are the pods with an invalid or duplicate completion index, if there
        are any; otherwise the pods in excess of ``wanted``, chosen by :func:`_deletion_order`.
        """
        if is_indexed(self.job):
            taken = {valid_index(self.job, pod) for pod in self.active} - {None}
            if len(taken) < len(self.active):
                best = {valid_index(self.job, pod): pod for pod in _deletion_order(self.active)}
                return [p for p in self.active if (i := valid_index(self.job, p)) is None or best[i] is not p]
        extra = len(self.active) - wanted
        return _deletion_order(self.active)[:extra] if extra > 0 else []

    def _start_indexes(self, found: Count, most: int) -> None:
        """Plan a pod for each of the first ``most`` completion indexes that still need one. An index in back-off is
        skipped, and a resync is scheduled for when its back-off ends.
        """
        occupying = self.active + (self.terminating if only_replaces_failed(self.job) else [])
        taken = found.completed | found.failed_indexes | {index_of(pod) for pod in occupying}
        for index in islice((i for i in range(self.spec["completions"]) if i not in taken), most):
            failed = found.held.get(index)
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

    def _fill_status(self, found: Count) -> None:
        status = self.status
        gone = {meta.uid(p) for p in (*self.plan.delete, *self.plan.drop)}
        staying = [p for p in self.active if meta.uid(p) not in gone]
        numbers = {
            "active": len(staying) + len(self.plan.create),
            "succeeded": len(found.completed) if is_indexed(self.job) else found.counted["succeeded"],
            "failed": found.counted["failed"],
        }
        status.update({k: v for k, v in numbers.items() if v})
        status["ready"] = sum(pods.is_ready(p) for p in staying)
        status["terminating"] = len(self.terminating) + len(self.plan.delete) + len(self.plan.drop)
        status["uncountedTerminatedPods"] = {k: v for k, v in found.uncounted.items() if v}
        if is_indexed(self.job) and found.completed:
            status["completedIndexes"] = indexes.render(found.completed)
        if backoff.is_per_index(self.job):
            status["failedIndexes"] = indexes.render(found.failed_indexes)
        if not status["conditions"]:
            del status["conditions"]
        self.plan.status = status


def _condition(type_: str, reason: str, message: str) -> Object:
    return {"type": type_, "status": "True", "reason": reason, "message": message}


def _deletion_order(active: list[Object]) -> list[Object]:
    """Sort pods so that those that have done the least work come first. Upstream: ``controller.ActivePods``.

    Unlike a ReplicaSet, a Job compares times exactly, and ignores the pod-deletion-cost annotation.
    """

    def progress(pod: Object) -> tuple[float, ...]:
        is_running = (pod.get("status") or {}).get("phase") == "Running"
        is_ready = pods.is_ready(pod)
        ready_since = pods.ready_since(pod) if is_ready else 0.0
        created = meta.parse_time(stamp) if (stamp := pod["metadata"].get("creationTimestamp")) else 0.0
        return bool(pods.node_name(pod)), is_running, is_ready, -ready_since, -pods.max_restarts(pod), -created

    return sorted(active, key=progress)
