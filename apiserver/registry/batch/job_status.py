"""Validation of a Job's status, which an external controller (``spec.managedBy``) may write too.

Most rules apply only when a field that they read changes, so that a status which already breaks one can still be
updated. Upstream: ``ValidateJobStatusUpdate`` and ``getStatusValidationOptions``.
"""

from collections.abc import Iterator
from typing import Final, Literal

from minik8s.api.validation.job_rules import count_indexes
from minik8s.api.validation.rules import validate_non_negative
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.errors import OMITTED, FieldError, duplicate, invalid_value, required

_COMPLETE = "Complete"
_FAILED = "Failed"
_FAILURE_TARGET = "FailureTarget"
_CRITERIA_MET = "SuccessCriteriaMet"
_FINISHED = frozenset((_COMPLETE, _FAILED))


def validate_job_status(new: v1.Job, old: v1.Job) -> list[FieldError]:
    update = _StatusUpdate(new, old)
    return [
        *validate_non_negative(update.status, "status", "active", "succeeded", "failed", "ready", "terminating"),
        *update.uncounted_pods(),
        *update.conditions(),
        *update.completion_time(),
        *update.finished_job(),
        *update.indexes(),
        *update.ready_pods(),
        *update.transitions(),
    ]


def _condition_types(status: v1.JobStatus, state: str = "True") -> set[str]:
    return {
        condition.get("type", "") for condition in status.get("conditions") or () if condition.get("status") == state
    }


def _invalid_conditions(detail: str) -> FieldError:
    return invalid_value("status.conditions", OMITTED, detail)


def _intervals(text: str, completions: int) -> list[range]:
    """Return the well-formed intervals of a list such as ``1,3-5``."""
    intervals = []
    for interval in text.split(","):
        try:
            count = count_indexes(interval, completions)
        except ValueError:
            continue
        if count:
            start = int(interval.partition("-")[0])
            intervals.append(range(start, start + count))
    return intervals


def _first_overlap(completed: list[range], failed: list[range]) -> int | None:
    """Return the first index that is in both sorted lists of intervals, or None."""
    i = 0
    j = 0
    while i < len(completed) and j < len(failed):
        start = max(completed[i].start, failed[j].start)
        if start in completed[i] and start in failed[j]:
            return start
        if completed[i].start <= failed[j].start:
            i += 1
        else:
            j += 1
    return None


class _StatusUpdate:
    """A Job's new and old status. Each public method yields the errors of one group of fields."""

    def __init__(self, new: v1.Job, old: v1.Job) -> None:
        self.spec: v1.JobSpec = new.get("spec") or {}
        self.status: v1.JobStatus = new.get("status") or {}
        self.old_status: v1.JobStatus = old.get("status") or {}
        self.true_conditions = _condition_types(self.status)
        self.old_true_conditions = _condition_types(self.old_status)

    def _changed(self, *fields: str) -> bool:
        """Return whether one of these fields, or the truth of one of these conditions, has changed."""
        flipped = self.true_conditions ^ self.old_true_conditions
        return any(name in flipped or self.status.get(name) != self.old_status.get(name) for name in fields)

    def _invalid(self, field: str, detail: str) -> FieldError:
        return invalid_value(f"status.{field}", self.status.get(field), detail)

    def uncounted_pods(self) -> Iterator[FieldError]:
        uncounted = self.status.get("uncountedTerminatedPods") or {}
        seen = set()
        for outcome in ("succeeded", "failed"):
            for i, uid in enumerate(uncounted.get(outcome) or ()):
                path = f"status.uncountedTerminatedPods.{outcome}[{i}]"
                if not uid:
                    yield invalid_value(path, uid, "must not be empty")
                elif uid in seen:
                    yield duplicate(path, uid)
                seen.add(uid)

    def conditions(self) -> Iterator[FieldError]:
        """Yield errors for terminal conditions that contradict each other or lack their precursor."""
        true_conditions = self.true_conditions
        for other in (_FAILED, _FAILURE_TARGET):
            if {_COMPLETE, other} <= true_conditions and self._changed(_COMPLETE, other):
                yield _invalid_conditions(f"cannot set Complete=True and {other}=true conditions")
            if {_CRITERIA_MET, other} <= true_conditions:
                yield _invalid_conditions(f"cannot set SuccessCriteriaMet=True and {other}=true conditions")
        if (
            _FAILED in true_conditions
            and _FAILURE_TARGET not in true_conditions
            and self._changed(_FAILED, "failedIndexes")
        ):
            yield _invalid_conditions("cannot set Failed=True condition without the FailureTarget=true condition")
        if _COMPLETE not in true_conditions or _CRITERIA_MET in true_conditions:
            return
        if self._changed(_COMPLETE, _CRITERIA_MET):
            detail = "cannot set Complete=True condition without the SuccessCriteriaMet=true condition"
            yield _invalid_conditions(detail)
        if "successPolicy" in self.spec:
            detail = "cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True"
            yield _invalid_conditions(detail)

    def completion_time(self) -> Iterator[FieldError]:
        start = self.status.get("startTime")
        end = self.status.get("completionTime")
        if self._changed(_COMPLETE, "completionTime"):
            if end and _COMPLETE not in self.true_conditions:
                detail = "cannot set completionTime when there is no Complete=True condition"
                yield self._invalid("completionTime", detail)
            elif not end and _COMPLETE in self.true_conditions:
                yield required("status.completionTime", "completionTime is required for Complete jobs")
        is_backwards = start and end and meta.parse_time(end) < meta.parse_time(start)
        if is_backwards and self._changed("startTime", "completionTime"):
            yield self._invalid("completionTime", "must be equal to or after `startTime`")

    def finished_job(self) -> Iterator[FieldError]:
        if not self.true_conditions & _FINISHED:
            return
        just_finished = not self.old_true_conditions & _FINISHED
        for field in ("active", "terminating"):
            if self.status.get(field, 0) > 0 and (just_finished or self._changed(field)):
                yield self._invalid(field, f"{field}>0 is invalid for finished job")
        never_starts = self.spec.get("suspend") and self.spec.get("completions") == 0
        if not self.status.get("startTime") and not never_starts and (just_finished or self._changed("startTime")):
            yield required("status.startTime", "startTime is required for finished job")
        uncounted: Final = "uncountedTerminatedPods"
        if any((self.status.get(uncounted) or {}).values()) and (just_finished or self._changed(uncounted)):
            yield self._invalid(uncounted, "must be empty for finished job")

    def indexes(self) -> Iterator[FieldError]:
        completed = self.status.get("completedIndexes") or ""
        failed = self.status.get("failedIndexes")
        if completed and self._changed("completedIndexes"):
            yield from self._index_format("completedIndexes")
            if self.spec.get("completionMode") != "Indexed":
                detail = "cannot set non-empty completedIndexes when non-indexed completion mode"
                yield self._invalid("completedIndexes", detail)
        if failed is not None and self._changed("failedIndexes"):
            if "backoffLimitPerIndex" in self.spec:
                yield from self._index_format("failedIndexes")
            else:
                detail = "cannot set non-null failedIndexes when backoffLimitPerIndex is null"
                yield self._invalid("failedIndexes", detail)
        if failed and self._changed("completedIndexes", "failedIndexes"):
            completions = self.spec.get("completions", 0)
            index = _first_overlap(_intervals(completed, completions), _intervals(failed, completions))
            if index is not None:
                yield self._invalid("failedIndexes", f"failedIndexes and completedIndexes overlap at index: {index}")

    def _index_format(self, field: Literal["completedIndexes", "failedIndexes"]) -> Iterator[FieldError]:
        if "completions" in self.spec:
            try:
                count_indexes(self.status[field], self.spec["completions"])
            except ValueError as error:
                yield self._invalid(field, f"error parsing {field}: {error}")

    def ready_pods(self) -> Iterator[FieldError]:
        ready = self.status.get("ready")
        if ready is not None and ready > self.status.get("active", 0) and self._changed("ready", "active"):
            yield self._invalid("ready", "cannot set more ready pods than active")

    def transitions(self) -> Iterator[FieldError]:
        """Yield errors for changes that a Job cannot make, such as leaving a terminal condition."""
        disabled = self.old_true_conditions - self.true_conditions
        for condition in (_FAILED, _COMPLETE, _FAILURE_TARGET):
            if condition in disabled:
                yield _invalid_conditions(f"cannot disable the terminal {condition}=True condition")
        if _CRITERIA_MET in disabled:
            yield _invalid_conditions("cannot disable the SuccessCriteriaMet=True condition")
        if _COMPLETE in self.old_true_conditions and _CRITERIA_MET in self.true_conditions - self.old_true_conditions:
            yield _invalid_conditions("cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions")

        spec = self.spec
        # Scaling an elastic Job down drops the removed indexes from the succeeded count.
        is_elastic = spec.get("completionMode") == "Indexed" and spec.get("completions") == spec.get("parallelism")
        for counter in ("failed",) if is_elastic else ("failed", "succeeded"):
            if (count := self.status.get(counter, 0)) < self.old_status.get(counter, 0):
                yield invalid_value(f"status.{counter}", count, f"cannot decrease the {counter} counter")
        if (
            self.old_status.get("completionTime")
            and self.status.get("completionTime")
            and self._changed("completionTime")
        ):
            yield self._invalid("completionTime", "field is immutable")
        resumes = "Suspended" in self.old_true_conditions and "Suspended" in _condition_types(self.status, "False")
        may_reset_start = spec.get("suspend") or resumes
        if self.old_status.get("startTime") and self._changed("startTime") and not may_reset_start:
            yield self._invalid("startTime", "field is immutable for unsuspended job once set")
