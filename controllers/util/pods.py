"""Pod predicates (active, ready, available), pod construction, and the ranking of pods for scale-down."""

import functools
import math
import re
from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from minik8s.api.pod import is_active, is_ready
from minik8s.api.podresources import is_sidecar
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import ReadOnlyObject

DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"

_COST = re.compile(r"-\d{1,10}|0|[1-9]\d{0,9}", re.ASCII)

_PHASES = {"Pending": 0, "Unknown": 1, "Running": 2}


def ready_since(pod: v1.Pod) -> float:
    """Return when the pod became ready, in seconds since the epoch, or 0 if it is not ready."""
    condition = meta.get_condition(pod, "Ready")
    if condition is None or condition.get("status") != "True":
        return 0.0
    since = condition.get("lastTransitionTime")
    return meta.parse_time(since) if since else 0.0


def is_available(pod: v1.Pod, min_ready_seconds: int, now: float) -> bool:
    """Return whether the pod has been ready for at least ``min_ready_seconds``."""
    if not is_ready(pod):
        return False
    since = ready_since(pod)
    return min_ready_seconds == 0 or (since > 0 and since + min_ready_seconds <= now)


def node_name(pod: v1.Pod) -> str:
    return pod["spec"].get("nodeName") or ""


def max_restarts(pod: v1.Pod) -> int:
    status = pod.get("status") or {}
    return max((c.get("restartCount") or 0 for c in status.get("containerStatuses") or ()), default=0)


def max_sidecar_restarts(pod: v1.Pod) -> int:
    sidecars = {container["name"] for container in pod["spec"].get("initContainers") or () if is_sidecar(container)}
    statuses = (pod.get("status") or {}).get("initContainerStatuses") or ()
    return max((c.get("restartCount") or 0 for c in statuses if c["name"] in sidecars), default=0)


def deletion_cost(pod: v1.Pod) -> int:
    """Return the pod-deletion-cost annotation, or 0 unless it is a plain 32-bit integer, as upstream."""
    text = meta.annotations(pod).get(DELETION_COST, "")
    cost = int(text) if _COST.fullmatch(text) else 0
    return cost if -(2**31) <= cost < 2**31 else 0


def disrupted(pod: v1.Pod, reason: str, message: str, now: float) -> v1.PodStatus:
    """Return the pod's status with a DisruptionTarget condition added."""
    status: v1.PodStatus = {**(pod.get("status") or {})}
    status["conditions"] = list(status.get("conditions") or ())
    condition: v1.Condition = {"type": "DisruptionTarget", "status": "True", "reason": reason, "message": message}
    if generation := pod["metadata"].get("generation"):
        condition["observedGeneration"] = generation
    meta.set_condition(status, condition, meta.format_time(now))
    return status


def from_template(template: v1.PodTemplateSpec, owner: ReadOnlyObject) -> v1.Pod:
    """Build a pod from ``template``, with a ``generateName`` and a controller reference to ``owner``."""
    template_metadata = template.get("metadata") or {}
    metadata: v1.ObjectMeta = {
        "generateName": f"{meta.name(owner)}-",
        "namespace": meta.namespace(owner),
        "ownerReferences": [meta.controller_reference(owner)],
    }
    for field in ("labels", "annotations"):
        if template_metadata.get(field):
            metadata[field] = dict(template_metadata[field])
    if template_metadata.get("finalizers"):
        metadata["finalizers"] = list(template_metadata["finalizers"])
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}


def deletion_order(candidates: Iterable[v1.Pod], related: Iterable[v1.Pod], now: float) -> list[v1.Pod]:
    """Return the ``candidates`` sorted for scale-down, with the pod to delete first at the front.

    The criteria are upstream's. The first one that differs decides:

    1. Unscheduled before scheduled.
    2. Pending before Unknown before Running.
    3. Not ready before ready.
    4. Lower pod-deletion-cost.
    5. More active ``related`` pods on the same node.
    6. Ready for a shorter time.
    7. More restarts of a container, then of a sidecar.
    8. Created more recently.

    Times are compared on a log scale, and ties are broken by uid.
    """
    pods_per_node = Counter(node_name(pod) for pod in related if is_active(pod))

    def compare(a: _Ranked, b: _Ranked) -> int:
        if a.rank != b.rank:
            return -1 if a.rank < b.rank else 1
        return (
            _younger_first(a.ready_since, b.ready_since, a.pod, b.pod, now)
            or b.restarts - a.restarts
            or b.sidecar_restarts - a.sidecar_restarts
            or _younger_first(a.created, b.created, a.pod, b.pod, now)
        )

    ranked = [
        _Ranked(
            pod,
            _rank(pod, pods_per_node),
            ready_since(pod),
            max_restarts(pod),
            max_sidecar_restarts(pod),
            _created(pod),
        )
        for pod in candidates
    ]
    return [entry.pod for entry in sorted(ranked, key=functools.cmp_to_key(compare))]


class _Ranked(NamedTuple):
    pod: v1.Pod
    rank: tuple[int, ...]
    ready_since: float
    restarts: int
    sidecar_restarts: int
    created: float


def _rank(pod: v1.Pod, pods_per_node: Counter[str]) -> tuple[int, ...]:
    node = node_name(pod)
    phase = _PHASES.get((pod.get("status") or {}).get("phase") or "Pending", 0)
    return (1 if node else 0, phase, int(is_ready(pod)), deletion_cost(pod), -pods_per_node[node])


def _created(pod: v1.Pod) -> float:
    created = pod["metadata"].get("creationTimestamp")
    return meta.parse_time(created) if created else 0.0


def _younger_first(time_a: float, time_b: float, pod_a: v1.Pod, pod_b: v1.Pod, now: float) -> int:
    """Compare two pods by a timestamp on a log scale. A missing time sorts first, and ties are broken by uid."""
    if time_a == time_b:
        return 0
    if not time_a or not time_b:
        return -1 if not time_a else 1
    magnitude_a = _magnitude(now - time_a)
    magnitude_b = _magnitude(now - time_b)
    if magnitude_a == magnitude_b:
        return -1 if meta.uid(pod_a) < meta.uid(pod_b) else 1
    return -1 if magnitude_a < magnitude_b else 1


def _magnitude(age: float) -> int:
    """Return the base-2 logarithm of an age in nanoseconds, rounded down. ``age`` is in seconds."""
    return int(math.log2(age * 1e9)) if age > 0 else -1
