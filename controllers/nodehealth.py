"""Pure functions for node health: the conditions of an unresponsive Node, and the taints that its conditions imply."""

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.tolerations import matching

NOT_READY = "node.kubernetes.io/not-ready"
UNREACHABLE = "node.kubernetes.io/unreachable"
UNSCHEDULABLE = "node.kubernetes.io/unschedulable"

#: The NoSchedule taint for each (condition, status).
_NO_SCHEDULE = {
    ("Ready", "False"): NOT_READY,
    ("Ready", "Unknown"): UNREACHABLE,
    ("MemoryPressure", "True"): "node.kubernetes.io/memory-pressure",
    ("DiskPressure", "True"): "node.kubernetes.io/disk-pressure",
    ("PIDPressure", "True"): "node.kubernetes.io/pid-pressure",
    ("NetworkUnavailable", "True"): "node.kubernetes.io/network-unavailable",
}
_OURS = frozenset({*_NO_SCHEDULE.values(), UNSCHEDULABLE})
#: The conditions that a kubelet reports; they become Unknown when it stops.
_REPORTED = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure")


def ready_state(node: Object) -> str:
    """Return the status of the Node's Ready condition; ``Unknown`` if it has never reported."""
    condition = meta.get_condition(node, "Ready")
    return (condition or {}).get("status") or "Unknown"


def unknown_conditions(node: Object, now: str) -> list[Object] | None:
    """Return the Node's conditions set to Unknown because it stopped reporting, or None if they already are."""
    conditions = [dict(c) for c in (node.get("status") or {}).get("conditions") or ()]
    by_type = {c["type"]: c for c in conditions}
    changed = False
    for type_ in _REPORTED:
        condition = by_type.get(type_)
        if condition is None:
            created = node["metadata"].get("creationTimestamp")
            fresh = {"type": type_, "lastHeartbeatTime": created, "lastTransitionTime": now}
            conditions.append(fresh)
            reason = "NodeStatusNeverUpdated"
            message = "Kubelet never posted node status."
        elif condition.get("status") == "Unknown":
            continue
        else:
            fresh = condition
            reason = "NodeStatusUnknown"
            message = "Kubelet stopped posting node status."
        fresh.update(status="Unknown", reason=reason, message=message, lastTransitionTime=now)
        changed = True
    return conditions if changed else None


def desired_taints(node: Object, *, evict: bool, now: str) -> list[Object] | None:
    """Return the Node's desired taints, or None if they are up to date.

    NoSchedule taints always reflect the Node's conditions. The not-ready or unreachable NoExecute taint, which
    evicts pods, is added only if ``evict`` is true, and is removed when the Ready condition no longer calls for it.
    """
    current = (node.get("spec") or {}).get("taints") or []
    state = ready_state(node)
    keys = {
        _NO_SCHEDULE[(c["type"], c["status"])]
        for c in (node.get("status") or {}).get("conditions") or ()
        if (c["type"], c["status"]) in _NO_SCHEDULE
    }
    if meta.get_condition(node, "Ready") is None:
        keys.add(NOT_READY)
    if (node.get("spec") or {}).get("unschedulable"):
        keys.add(UNSCHEDULABLE)
    execute = {"False": NOT_READY, "Unknown": UNREACHABLE}.get(state)
    if meta.get_condition(node, "Ready") is None:
        execute = None

    def stays(taint: Object) -> bool:
        if taint["effect"] == "NoSchedule":
            return taint["key"] not in _OURS or taint["key"] in keys
        if taint["effect"] == "NoExecute" and taint["key"] in (NOT_READY, UNREACHABLE):
            return taint["key"] == execute
        return True

    taints = [t for t in current if stays(t)]
    have = {(t["key"], t["effect"]) for t in taints}
    for key in sorted(keys):
        if (key, "NoSchedule") not in have:
            taints.append({"key": key, "effect": "NoSchedule", "timeAdded": now})
    if execute and evict and (execute, "NoExecute") not in have:
        taints.append({"key": execute, "effect": "NoExecute", "timeAdded": now})
    return taints if taints != current else None


def zone_of(node: Object) -> str:
    labels = meta.labels(node)
    region = labels.get("topology.kubernetes.io/region", "")
    return f"{region}/{labels.get('topology.kubernetes.io/zone', '')}"


def disruption(states: list[str], threshold: float) -> str:
    """Return a zone's disruption state, given the status of each of its Nodes' Ready conditions.

    The state is ``full`` if no Node is ready, ``partial`` if more than two Nodes and at least the fraction
    ``threshold`` are not ready, and ``normal`` otherwise.
    """
    bad = len(states) - states.count("True")
    if bad and bad == len(states):
        return "full"
    if bad > 2 and bad / len(states) >= threshold:
        return "partial"
    return "normal"


def eviction_time(pod: Object, taints: list[Object], first_seen: float) -> float | None:
    """Return when the pod must be evicted (seconds since the epoch): 0 for now, None for never.

    ``taints`` are the Node's NoExecute taints. Each must be tolerated; the shortest toleration counts, from the
    taint's ``timeAdded`` or else from ``first_seen``.
    """
    if not taints:
        return None
    deadline: float | None = None
    for taint in taints:
        bearing = matching(pod["spec"].get("tolerations") or (), taint)
        if not bearing:
            return 0.0
        seconds = [t["tolerationSeconds"] for t in bearing if t.get("tolerationSeconds") is not None]
        if seconds:
            since = meta.parse_time(taint["timeAdded"]) if taint.get("timeAdded") else first_seen
            leave = since + max(0, min(seconds))
            deadline = leave if deadline is None else min(deadline, leave)
    return deadline
