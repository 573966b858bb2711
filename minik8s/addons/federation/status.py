"""Sums the status of a workload's copies into the status of its template. Pure.

Upstream: ``aggregatestatus`` and ``healthy`` in Karmada's ``pkg/resourceinterpreter/default/native``.
"""

import copy
from collections.abc import Mapping, Sequence

from minik8s.addons.federation.kinds import (
    CRON_JOB,
    DAEMON_SET,
    DEPLOYMENT,
    JOB,
    SCALABLE,
    STATEFUL_SET,
    Kind,
    is_finished,
)
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.util.formats import jsonvalue

_REPLICAS = ("replicas", "readyReplicas", "availableReplicas", "updatedReplicas")
_COUNTERS = {
    DEPLOYMENT: (*_REPLICAS, "unavailableReplicas"),
    STATEFUL_SET: (*_REPLICAS, "currentReplicas"),
    DAEMON_SET: (
        "currentNumberScheduled",
        "desiredNumberScheduled",
        "numberAvailable",
        "numberMisscheduled",
        "numberReady",
        "numberUnavailable",
        "updatedNumberScheduled",
    ),
    JOB: ("active", "ready", "succeeded", "failed"),
}


def condition(type_: str, holds: bool, reason: str, message: str = "") -> Object:
    """Build a condition for ``meta.set_condition``."""
    return {"type": type_, "status": str(holds), "reason": reason, "message": message}


def count(obj: Object, field: str) -> int:
    """Return a counter of an object's status; 0 if it is absent."""
    return (obj.get("status") or {}).get(field) or 0


def is_observed(obj: Object) -> bool:
    """Return whether a copy's status describes its current spec. Kinds that do not report that count as observed."""
    if Kind.from_object(obj) not in SCALABLE | {DAEMON_SET}:
        return True
    return count(obj, "observedGeneration") >= int(obj["metadata"].get("generation", 0))


def is_healthy(obj: Object) -> bool:
    """Return whether a copy is fully rolled out and available. Kinds without pods are healthy if they exist."""
    kind = Kind.from_object(obj)
    if kind in SCALABLE:
        wanted = obj["spec"].get("replicas", 1)
        fields = ("updatedReplicas", "availableReplicas")
    elif kind == DAEMON_SET:
        wanted = count(obj, "desiredNumberScheduled")
        fields = ("updatedNumberScheduled", "numberAvailable")
    else:
        return kind != JOB or not meta.condition_is_true(obj, "Failed")
    return is_observed(obj) and all(count(obj, field) >= wanted for field in fields)


def serving(obj: Object) -> int:
    """Return the ready replicas that a copy will keep. A DaemonSet counts as one, because members differ in size."""
    kind = Kind.from_object(obj)
    if kind in SCALABLE:
        return min(count(obj, "readyReplicas"), int(obj["spec"].get("replicas", 1)))
    return min(count(obj, "numberReady"), 1) if kind == DAEMON_SET else 0


def aggregate(template: Object, copies: Mapping[str, Object], *, current: bool) -> Object:
    """Return the status of a workload's template, given its ``copies`` in the reachable members.

    ``current`` says that every copy has the template's present spec, and a status that describes it.
    """
    kind = Kind.from_object(template)
    old = template.get("status") or {}
    if kind == CRON_JOB:
        return _cron_job([old, *(obj.get("status") or {} for obj in copies.values())])
    status: Object = {field: sum(count(obj, field) for obj in copies.values()) for field in _COUNTERS[kind]}
    if kind == JOB:
        return old if is_finished(template) else _job(template, status, list(copies.values()), current)
    if kind == STATEFUL_SET:
        for field in ("currentRevision", "updateRevision"):
            status[field] = ",".join(sorted({_revision(obj, field) for obj in copies.values()} - {""}))
        # Clients compare a StatefulSet's counters only with its spec, which the sums of duplicated copies reach early.
        has_surplus = sum(obj["spec"].get("replicas", 1) for obj in copies.values()) > template["spec"].get(
            "replicas", 1
        )
        current = current and (not has_surplus or all(map(_is_rolled_out, copies.values())))
    status["observedGeneration"] = template["metadata"]["generation"] if current else old.get("observedGeneration", 0)
    if "collisionCount" in old:
        status["collisionCount"] = old["collisionCount"]  # the API server does not let it decrease
    if kind == DEPLOYMENT:
        status["conditions"] = copy.deepcopy([c for c in old.get("conditions") or () if c["type"] != "ReplicaFailure"])
        for new in _deployment_conditions(template, copies, status, current):
            meta.set_condition(status, new)
    return status


def _revision(stateful_set: Object, field: str) -> str:
    return (stateful_set.get("status") or {}).get(field) or ""


def _is_rolled_out(stateful_set: Object) -> bool:
    """Return whether a StatefulSet's pods are ready, and updated as far as its strategy does that."""
    spec = stateful_set["spec"]
    wanted = spec.get("replicas", 1)
    strategy = spec.get("updateStrategy") or {}
    kept = wanted if strategy.get("type") == "OnDelete" else (strategy.get("rollingUpdate") or {}).get("partition", 0)
    return count(stateful_set, "readyReplicas") >= wanted and count(stateful_set, "updatedReplicas") >= wanted - kept


def _cron_job(statuses: Sequence[Object]) -> Object:
    """Return the latest of each time in the statuses of a CronJob."""
    latest = {}
    for field in ("lastScheduleTime", "lastSuccessfulTime"):
        if time := max(status.get(field) or "" for status in statuses):
            latest[field] = time
    return latest


def _deployment_conditions(
    template: Object, copies: Mapping[str, Object], status: Object, current: bool
) -> list[Object]:
    """Return a Deployment's Available and Progressing conditions. One stalled copy stalls the whole."""
    wanted = template["spec"].get("replicas", 1)
    lacking = [name for name, obj in copies.items() if not meta.condition_is_true(obj, "Available")]
    available = status["availableReplicas"] >= wanted or (current and not lacking)
    reason = "MinimumReplicasAvailable" if available else "MinimumReplicasUnavailable"
    is_rolled_out = current and all(map(is_healthy, copies.values()))
    progressing = condition("Progressing", True, "NewReplicaSetAvailable" if is_rolled_out else "ReplicaSetUpdated")
    for name, obj in sorted(copies.items()):
        if (own := meta.get_condition(obj, "Progressing")) and own["status"] == "False":
            progressing = condition("Progressing", False, own.get("reason", ""), f"{name}: {own.get('message')}")
    return [condition("Available", available, reason, "Summed over the member clusters."), progressing]


def _job(template: Object, status: Object, copies: Sequence[Object], current: bool) -> Object:
    """Complete the summed counters of a Job, within what the API server accepts from an external Job controller."""
    for field in ("succeeded", "failed"):
        status[field] = max(status[field], count(template, field))
    starts = [start for job in copies if (start := (job.get("status") or {}).get("startTime"))]
    if start := (template.get("status") or {}).get("startTime") or min(starts, default=""):
        status["startTime"] = start
    if not (current and copies and all(map(is_finished, copies))):
        return status
    failed = [job for job in copies if meta.condition_is_true(job, "Failed")]
    end_types = ("FailureTarget", "Failed") if failed else ("SuccessCriteriaMet", "Complete")
    last = meta.get_condition((failed or copies)[0], end_types[1]) or {}
    status |= {"active": 0, "ready": 0, "conditions": [{**last, "type": end} for end in end_types]}
    if not failed:
        status["completionTime"] = max([start or "", *(job["status"].get("completionTime") or "" for job in copies)])
    return status


def differs(old: Object | None, new: Object) -> bool:
    """Return whether writing the status ``new`` would change ``old``. The API server omits zero and empty values."""

    def stored(value: object) -> object:
        if isinstance(value, dict):
            return {key: stored(inner) for key, inner in value.items() if inner}
        return [stored(item) for item in value] if isinstance(value, list) else value

    return not jsonvalue.equal(stored(old or {}), stored(new))
