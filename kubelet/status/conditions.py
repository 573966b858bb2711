"""Derives the kubelet's pod conditions from the rest of the status. Upstream: ``pkg/kubelet/status/generate.go``."""

from minik8s.api import restarts
from minik8s.api.pod import TERMINAL_PHASES
from minik8s.apimachinery import meta, v1
from minik8s.kubelet.container import restartall, spec
from minik8s.kubelet.status.termination import NEVER_STARTED

#: The reason that marks a ``DisruptionTarget`` condition as the kubelet's; other components set that condition too.
BY_KUBELET = "TerminationByKubelet"
#: The condition types that the kubelet owns, in display order.
OWN = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", restartall.CONDITION)
_OTHERS = len(OWN)  # the place of other writers' conditions
_ORDER = {name: i for i, name in enumerate(OWN)} | {restartall.CONDITION: _OTHERS + 1}


def update(
    pod: v1.Pod, status: v1.PodStatus, *, has_sandbox: bool, now: str, cut_short: bool = False, restarting: bool = False
) -> None:
    """Update the kubelet's conditions in ``status`` to match its other fields, leaving other writers' conditions alone.

    A Failed pod that was ``cut_short`` has the conditions of a Pending one, which name the containers that it lacked.
    ``restarting`` means that all containers are being removed to be restarted.
    """
    conditions: list[v1.Condition] = [
        {"type": "PodReadyToStartContainers", "status": "True" if has_sandbox else "False"},
        _initialized(pod, status),
        *_ready(pod, status | {"phase": "Pending"} if cut_short else status),
        {"type": "PodScheduled", "status": "True"},
    ]
    if generation := status.get("observedGeneration"):
        for condition in conditions:
            condition["observedGeneration"] = generation
    if restarts.could_restart_all(pod["spec"]):
        conditions.append(_all_restarting(status, restarting=restarting))
    for condition in conditions:
        condition.setdefault("lastProbeTime", None)
        meta.set_condition(status, condition, now)
    status["conditions"].sort(key=lambda c: _ORDER.get(c["type"], _OTHERS))


def foreign(status: v1.PodStatus) -> list[v1.Condition]:
    """Return the conditions that the kubelet does not own, such as readiness gates and the scheduler's."""
    return [c for c in status.get("conditions") or [] if c["type"] not in OWN]


def _all_restarting(status: v1.PodStatus, *, restarting: bool) -> v1.Condition:
    condition: v1.Condition = {"type": restartall.CONDITION, "status": "False"}
    if status["phase"] in TERMINAL_PHASES:
        return {**condition, "reason": "PodCompleted" if status["phase"] == "Succeeded" else "PodFailed"}
    if not restarting:
        return condition
    message = "container exited with restart policy rule"
    return {**condition, "status": "True", "reason": "RestartAllContainersStarted", "message": message}


def _initialized(pod: v1.Pod, status: v1.PodStatus) -> v1.Condition:
    """Build ``Initialized``. It is false until the init containers are complete or a regular one starts."""
    if status["phase"] == "Succeeded":
        return {"type": "Initialized", "status": "True", "reason": "PodCompleted"}
    by_name = {s["name"]: s for s in status.get("initContainerStatuses") or []}
    regular_started = any(_has_started(s.get("state") or {}) for s in status.get("containerStatuses") or [])
    incomplete = []
    for container in spec.init_containers(pod):
        entry = by_name.get(container["name"])
        is_complete = entry is not None and (entry["started"] if spec.is_sidecar(container) else entry["ready"])
        if not is_complete and not (regular_started and not spec.is_sidecar(container)):
            incomplete.append(container["name"])
    if incomplete and not regular_started and not meta.condition_is_true({"status": status}, "Initialized"):
        message = f"containers with incomplete status: [{' '.join(incomplete)}]"
        return {"type": "Initialized", "status": "False", "reason": "ContainersNotInitialized", "message": message}
    return {"type": "Initialized", "status": "True"}


def _has_started(state: v1.ContainerState) -> bool:
    return "running" in state or ("terminated" in state and state["terminated"].get("message") != NEVER_STARTED)


def _ready(pod: v1.Pod, status: v1.PodStatus) -> list[v1.Condition]:
    """Build ``Ready`` and ``ContainersReady``. The first also needs all readiness gates to be true."""
    containers_ready = _containers_ready(pod, status)
    if containers_ready["status"] != "True":
        return [{**containers_ready, "type": "Ready"}, containers_ready]
    missing = []
    status_by_type = {c["type"]: c["status"] for c in status["conditions"]}
    for gate in pod["spec"].get("readinessGates") or []:
        name = gate["conditionType"]
        if name not in status_by_type:
            missing.append(f'corresponding condition of pod readiness gate "{name}" does not exist.')
        elif status_by_type[name] != "True":
            missing.append(f'the status of pod readiness gate "{name}" is not "True", but {status_by_type[name]}')
    if missing:
        message = ", ".join(missing)
        ready: v1.Condition = {
            "type": "Ready",
            "status": "False",
            "reason": "ReadinessGatesNotReady",
            "message": message,
        }
        return [ready, containers_ready]
    return [{"type": "Ready", "status": "True"}, containers_ready]


def _containers_ready(pod: v1.Pod, status: v1.PodStatus) -> v1.Condition:
    """Build ``ContainersReady``, which is true if all regular containers and sidecars are ready."""
    condition: v1.Condition = {"type": "ContainersReady", "status": "False"}
    if status["phase"] == "Succeeded":
        return {**condition, "reason": "PodCompleted"}
    if status["phase"] == "Failed":
        return {**condition, "reason": "PodFailed"}
    by_name = {s["name"]: s for s in (status.get("initContainerStatuses") or [])}
    by_name.update({s["name"]: s for s in (status.get("containerStatuses") or [])})
    unready = []
    unknown = []
    for container in (*(c for c in spec.init_containers(pod) if spec.is_sidecar(c)), *spec.containers(pod)):
        entry = by_name.get(container["name"])
        if entry is None:
            unknown.append(container["name"])
        elif not entry["ready"]:
            unready.append(container["name"])
    messages = []
    if unknown:
        messages.append(f"containers with unknown status: [{' '.join(unknown)}]")
    if unready:
        messages.append(f"containers with unready status: [{' '.join(unready)}]")
    if messages:
        return {**condition, "reason": "ContainersNotReady", "message": ", ".join(messages)}
    return {**condition, "status": "True"}
