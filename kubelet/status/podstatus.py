"""Computes a pod's status from its spec, previous status, runtime state and probe results.

Pure, and follows upstream's ``getPhase`` and ``convertToAPIContainerStatuses``; conditions are in
:mod:`.conditions`. Only observed state is reported, and a terminal phase never changes.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.failures import Failure
from minik8s.kubelet.container.labels import restart_count
from minik8s.kubelet.container.mounts import mount_statuses
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.cri.api import ContainerState
from minik8s.kubelet.cri.api import ContainerStatus as RuntimeContainer
from minik8s.kubelet.kuberuntime.actions import should_restart
from minik8s.kubelet.probes.results import ProbeType, ResultsManager
from minik8s.kubelet.status import conditions

_MAX_MESSAGES = 12 * 1024  # shared evenly by a pod's containers (upstream's normalizeStatus)
_GONE = "The container could not be located when the pod was {}.  The container used to be Running"


@dataclass(slots=True)
class Inputs:
    """The inputs of a pod's status other than the pod and its runtime state.

    ``failures`` maps a container name to its last start failure. ``rejected`` is (reason, message) if the pod was
    rejected or exceeded its deadline. ``runtime`` is the scheme of container IDs. ``terminating`` means that the
    containers are being stopped for good.
    """

    now: str
    host_ips: list[str]
    runtime: str
    probes: ResultsManager
    failures: Mapping[str, Failure] = field(default_factory=dict)
    rejected: tuple[str, str] | None = None
    terminating: bool = False
    recursive_read_only_supported: bool = False


def generate(pod: Object, observed: ObservedPod, inputs: Inputs) -> Object:
    """Return the pod's full status, preserving the fields that others own (qosClass, their conditions,
    nominatedNodeName).
    """
    old = pod.get("status") or {}
    status: Object = {k: v for k, v in old.items() if k not in ("reason", "message")}
    if old.get("phase") in ("Succeeded", "Failed"):
        status.update({k: old[k] for k in ("reason", "message") if k in old})
    status["conditions"] = [dict(c) for c in old.get("conditions") or []]
    status.setdefault("startTime", inputs.now)
    if generation := pod["metadata"].get("generation"):
        status["observedGeneration"] = generation
    status["hostIP"] = inputs.host_ips[0]
    status["hostIPs"] = [{"ip": ip} for ip in inputs.host_ips]
    _set_pod_ips(pod, observed, inputs, status)
    for field_, containers in (
        ("initContainerStatuses", spec.init_containers(pod)),
        ("containerStatuses", spec.containers(pod)),
        ("ephemeralContainerStatuses", spec.ephemeral_containers(pod)),
    ):
        if containers:
            status[field_] = _container_statuses(pod, containers, observed, inputs, old.get(field_) or [])
    _truncate_messages(pod, status)
    _set_ready(pod, status, observed, inputs)
    if inputs.rejected:
        status["phase"], (status["reason"], status["message"]) = "Failed", inputs.rejected
        if not observed.containers and not old.get("containerStatuses"):
            for field_ in ("initContainerStatuses", "containerStatuses"):
                status.pop(field_, None)
    elif old.get("phase") in ("Succeeded", "Failed"):
        status["phase"] = old["phase"]
    else:
        status["phase"] = phase(pod, status, terminal=inputs.terminating)
    conditions.update(pod, status, has_sandbox=bool(observed.ready_sandboxes), now=inputs.now)
    return status


def _set_pod_ips(pod: Object, observed: ObservedPod, inputs: Inputs, status: Object) -> None:
    ready = observed.ready_sandboxes
    if not ready:
        return  # a terminated pod keeps its last IP
    ips = observed.ips
    if not ips:
        # A host-network pod reports the node's IPs once its sandbox is ready.
        ips = inputs.host_ips
    status["podIP"] = ips[0]
    status["podIPs"] = [{"ip": ip} for ip in ips]


# --- containers -------------------------------------------------------------------------------------------------


def _container_statuses(
    pod: Object, containers: list[Object], observed: ObservedPod, inputs: Inputs, old: list[Object]
) -> list[Object]:
    earlier = {s["name"]: s for s in old}
    return [_container_status(pod, c, observed, inputs, earlier.get(c["name"])) for c in containers]


def _container_status(
    pod: Object, container: Object, observed: ObservedPod, inputs: Inputs, old: Object | None
) -> Object:
    name = container["name"]
    seen = observed.containers_named(name)
    if not seen:
        status = _missing_container_status(pod, container, inputs, old)
    else:
        status = _converted(pod, container, seen[0], inputs)
        if len(seen) > 1 and seen[1].state is ContainerState.EXITED:
            status["lastState"] = {"terminated": _terminated(seen[1], inputs.runtime)}
        elif old and restart_count(seen[0]) and old.get("restartCount") == status["restartCount"]:
            status["lastState"] = old.get("lastState") or {}
        elif old and old.get("restartCount", 0) < status["restartCount"]:
            # The runtime lost the previous run after it had ended: the last report is all that is known of it.
            ended = "terminated" in (old.get("state") or {})
            status["lastState"] = old["state"] if ended else old.get("lastState") or {}
    if mounts := mount_statuses(container, recursive_supported=inputs.recursive_read_only_supported):
        status["volumeMounts"] = mounts
    failure = inputs.failures.get(name)
    if failure and not inputs.terminating and should_restart(container, pod, observed):
        if "terminated" in status["state"]:
            status["lastState"] = {"terminated": status["state"]["terminated"]}
        waiting = {"reason": failure.reason, "message": failure.message}
        status["state"] = {"waiting": {k: v for k, v in waiting.items() if v}}
    return status


def _truncate_messages(pod: Object, status: Object) -> None:
    """Truncate termination messages, which containers control and which end up in the store."""
    share = _MAX_MESSAGES // max(1, len(list(spec.every_container(pod))))
    for field_ in ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"):
        for container in status.get(field_) or []:
            for state in ("state", "lastState"):
                ended = container[state].get("terminated")
                if ended and len(ended.get("message", "").encode()) > share:
                    message = ended["message"].encode()[:share].decode(errors="ignore")
                    container[state] = {"terminated": {**ended, "message": message}}


def _not_started(pod: Object) -> Object:
    return {"waiting": {"reason": "PodInitializing" if spec.init_containers(pod) else "ContainerCreating"}}


def _converted(pod: Object, container: Object, seen: RuntimeContainer, inputs: Inputs) -> Object:
    status: Object = {
        "name": container["name"],
        "state": {},
        "lastState": {},
        "ready": False,
        "restartCount": restart_count(seen),
        "image": seen.image or container.get("image", ""),
        "imageID": seen.image_ref,
        "containerID": f"{inputs.runtime}://{seen.id}",
        "started": False,
    }
    if seen.state is ContainerState.RUNNING:
        status["state"] = {"running": {"startedAt": meta.format_time(seen.started_at / 1e9)}}
    elif seen.state is ContainerState.EXITED:
        status["state"] = {"terminated": _terminated(seen, inputs.runtime)}
    else:
        status["state"] = _not_started(pod)
    return status


def _terminated(seen: RuntimeContainer, runtime: str) -> Object:
    reason = seen.reason or ("Completed" if seen.exit_code == 0 else "Error")
    found: Object = {
        "exitCode": seen.exit_code,
        "reason": reason,
        "startedAt": meta.format_time(seen.started_at / 1e9) if seen.started_at else None,
        "finishedAt": meta.format_time(seen.finished_at / 1e9) if seen.finished_at else None,
        "containerID": f"{runtime}://{seen.id}",
    }
    if seen.message:
        found["message"] = seen.message
    return found


def _missing_container_status(pod: Object, container: Object, inputs: Inputs, old: Object | None) -> Object:
    """Return the status of a container that the runtime does not have, because it is not yet created or was removed."""
    status: Object = {
        "name": container["name"],
        "state": _not_started(pod),
        "lastState": {},
        "ready": False,
        "restartCount": 0,
        "image": container.get("image", ""),
        "imageID": "",
        "started": False,
    }
    if old is None:
        return status
    status["restartCount"], status["lastState"] = old.get("restartCount", 0), old.get("lastState") or {}
    state = old.get("state") or {}
    if "terminated" in state:
        # Removed after it exited: keep the reported state.
        return {**status, **{k: old[k] for k in ("state", "imageID", "containerID", "image") if k in old}}
    if "running" in state:
        deleted = spec.is_deleting(pod) or inputs.terminating
        gone = {
            "exitCode": 137,
            "reason": "ContainerStatusUnknown",
            "message": _GONE.format("deleted" if deleted else "terminated"),
            "startedAt": None,
            "finishedAt": None,
        }
        if deleted or spec.runs_once(pod, container):
            status["state"] = {"terminated": gone}
        else:
            status["lastState"], status["restartCount"] = {"terminated": gone}, status["restartCount"] + 1
    return status


def _set_ready(pod: Object, status: Object, observed: ObservedPod, inputs: Inputs) -> None:
    """Set ``started`` and ``ready`` of each container, by its probes."""
    for field_ in ("initContainerStatuses", "containerStatuses"):
        for entry in status.get(field_) or []:
            container = spec.container_named(pod, entry["name"])
            seen = observed.container(entry["name"])
            if container is None:
                continue
            running = "running" in entry["state"] and seen is not None
            started = ready = False
            if running and seen is not None:
                started = not container.get("startupProbe") or bool(inputs.probes.get(ProbeType.STARTUP, seen.id))
                ready = started and (
                    not container.get("readinessProbe") or bool(inputs.probes.get(ProbeType.READINESS, seen.id))
                )
            if field_ == "initContainerStatuses" and not spec.is_sidecar(container):
                ready = entry["state"].get("terminated", {}).get("exitCode") == 0
            entry["started"], entry["ready"] = started, ready


# --- phase ------------------------------------------------------------------------------------------------------


def phase(pod: Object, status: Object, *, terminal: bool = False) -> str:
    """Return the pod's phase. ``terminal`` means that no container will run again, whatever the restart policy."""
    by_name = {s["name"]: s for s in status.get("initContainerStatuses") or []}
    pending, failed = 0, 0
    for container in spec.init_containers(pod):
        waits, broke = _init_step(pod, container, by_name.get(container["name"]))
        pending, failed = pending + waits, failed + broke
    if failed:
        return "Failed"
    counts = _count(pod, status)
    started = counts["running"] + counts["stopped"]
    if terminal and not counts["running"] and not started and pending:
        return "Failed"
    if pending and not started:
        return "Pending"
    if counts["waiting"] and not terminal:
        return "Pending"
    if counts["running"]:
        return "Running"
    if counts["stopped"]:
        if counts["returning"] and not terminal:
            return "Running"
        return "Succeeded" if counts["stopped"] == counts["succeeded"] and not counts["waiting"] else "Failed"
    return "Failed" if terminal and counts["waiting"] else "Pending"


def _init_step(pod: Object, container: Object, status: Object | None) -> tuple[int, int]:
    """Classify one init container for computing the pod's phase. Return ``(pending, failed)``, each 0 or 1 so that they
    can be summed.

    ``pending`` is 1 if it has not yet exited or, for a sidecar, neither started nor exited. ``failed`` is 1 if it
    exited with an error and will not be restarted.
    """
    if status is None:
        return 1, 0
    state = status.get("state") or {}
    if spec.is_sidecar(container):
        return (0, 0) if status.get("started") or "terminated" in state else (1, 0)
    if "terminated" in state:
        code = state["terminated"]["exitCode"]
        return 0, int(code != 0 and not spec.restarts(pod, container, code))
    code = ((status.get("lastState") or {}).get("terminated") or {}).get("exitCode", 0)
    return 1, int("waiting" in state and code != 0 and not spec.restarts(pod, container, code))


def _count(pod: Object, status: Object) -> dict[str, int]:
    by_name = {s["name"]: s for s in status.get("containerStatuses") or []}
    counts = {"running": 0, "waiting": 0, "stopped": 0, "succeeded": 0, "returning": 0}
    for container in spec.containers(pod):
        state = (by_name.get(container["name"]) or {}).get("state") or {}
        last = ((by_name.get(container["name"]) or {}).get("lastState") or {}).get("terminated")
        if "running" in state:
            counts["running"] += 1
        elif "terminated" in state:
            counts["stopped"] += 1
            counts["succeeded"] += state["terminated"]["exitCode"] == 0
            counts["returning"] += spec.restarts(pod, container, state["terminated"]["exitCode"])
        elif last:
            counts["stopped"] += 1  # between two runs
            counts["returning"] += 1
        else:
            counts["waiting"] += 1
    return counts
