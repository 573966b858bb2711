"""Pure functions for node health: the conditions of an unresponsive Node, and the taints that its conditions imply."""

from minik8s.api.tolerations import matching
from minik8s.apimachinery import meta, v1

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
_MANAGED_KEYS = frozenset({*_NO_SCHEDULE.values(), UNSCHEDULABLE})
#: The conditions that a kubelet reports; they become Unknown when it stops.
_REPORTED = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure")


def ready_state(node: v1.Node) -> str:
    """Return the status of the Node's Ready condition; ``Unknown`` if it has never reported."""
    condition = meta.get_condition(node, "Ready")
    return (condition or {}).get("status") or "Unknown"


def unknown_conditions(node: v1.Node, now: str) -> list[v1.Condition] | None:
    """Return the Node's conditions set to Unknown because it stopped reporting, or None if they already are."""
    conditions = [c.copy() for c in (node.get("status") or {}).get("conditions") or ()]
    by_type = {c["type"]: c for c in conditions}
    changed = False
    for type_ in _REPORTED:
        condition = by_type.get(type_)
        if condition is None:
            created = node["metadata"].get("creationTimestamp")
            updated: v1.Condition = {"type": type_, "lastHeartbeatTime": created, "lastTransitionTime": now}
            conditions.append(updated)
            reason = "NodeStatusNeverUpdated"
            message = "Kubelet never posted node status."
        elif condition.get("status") == "Unknown":
            continue
        else:
            updated = condition
            reason = "NodeStatusUnknown"
            message = "Kubelet stopped posting node status."
        updated.update({"status": "Unknown", "reason": reason, "message": message, "lastTransitionTime": now})
        changed = True
    return conditions if changed else None


def _no_schedule_keys(node: v1.Node) -> set[str]:
    """Return the keys of the NoSchedule taints that the Node's conditions and ``spec.unschedulable`` call for."""
    conditions = (node.get("status") or {}).get("conditions") or ()
    states = {(condition["type"], condition["status"]) for condition in conditions}
    keys = {key for state, key in _NO_SCHEDULE.items() if state in states}
    if (node.get("spec") or {}).get("unschedulable"):
        keys.add(UNSCHEDULABLE)
    return keys


def _no_execute_key(node: v1.Node) -> str | None:
    """Return the key of the NoExecute taint that the Node's Ready condition calls for, if any."""
    if meta.get_condition(node, "Ready") is None:
        return None
    return {"False": NOT_READY, "Unknown": UNREACHABLE}.get(ready_state(node))


def desired_taints(node: v1.Node, *, evict: bool, now: str, all_down: bool = False) -> list[v1.Taint] | None:
    """Return the Node's desired taints, or None if they are up to date.

    NoSchedule taints always reflect the Node's conditions. The not-ready or unreachable NoExecute taint, which
    evicts pods, is added only if ``evict`` is true, and is removed when the Ready condition no longer calls for it,
    or if ``all_down`` says that no Node is ready.
    """
    current = (node.get("spec") or {}).get("taints") or []
    no_schedule = _no_schedule_keys(node)
    no_execute = None if all_down else _no_execute_key(node)

    def stays(taint: v1.Taint) -> bool:
        if taint["effect"] == "NoSchedule":
            return taint["key"] not in _MANAGED_KEYS or taint["key"] in no_schedule
        if taint["effect"] == "NoExecute" and taint["key"] in (NOT_READY, UNREACHABLE):
            return taint["key"] == no_execute
        return True

    taints = [t for t in current if stays(t)]
    present = {(t["key"], t["effect"]) for t in taints}
    for key in sorted(no_schedule):
        if (key, "NoSchedule") not in present:
            taints.append({"key": key, "effect": "NoSchedule", "timeAdded": now})
    if no_execute and evict and (no_execute, "NoExecute") not in present:
        taints.append({"key": no_execute, "effect": "NoExecute", "timeAdded": now})
    return taints if taints != current else None


def zone_of(node: v1.Node) -> str:
    """Return the Node's ``region/zone``. The deprecated labels take precedence, as upstream."""
    labels = meta.labels(node)
    return "/".join(
        labels.get(f"failure-domain.beta.kubernetes.io/{level}", labels.get(f"topology.kubernetes.io/{level}", ""))
        for level in ("region", "zone")
    )


def disruption(states: list[str], threshold: float) -> str:
    """Return a zone's disruption state, given the status of each of its Nodes' Ready conditions.

    The state is ``full`` if no Node is ready, ``partial`` if more than two Nodes and at least the fraction
    ``threshold`` are not ready, and ``normal`` otherwise.
    """
    not_ready = len(states) - states.count("True")
    if not_ready and not_ready == len(states):
        return "full"
    if not_ready > 2 and not_ready / len(states) >= threshold:
        return "partial"
    return "normal"


def eviction_time(pod: v1.Pod, taints: list[v1.Taint], first_seen: float) -> float | None:
    """Return when the pod must be evicted (seconds since the epoch): 0 for now, None for never.

    ``taints`` are the Node's NoExecute taints. Each must be tolerated, and the first toleration that matches it
    counts. The shortest of these runs from ``first_seen``, when the pod was first seen on the tainted Node.
    """
    periods = []
    for taint in taints:
        tolerations = matching(pod["spec"].get("tolerations") or (), taint)
        if not tolerations:
            return 0.0
        if (seconds := tolerations[0].get("tolerationSeconds")) is not None:
            periods.append(max(0, seconds))
    return first_seen + min(periods) if periods else None
