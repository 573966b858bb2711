"""Computes a pod's status from its spec, previous status, runtime state and probe results.

Pure, and follows upstream's ``getPhase`` and ``convertToAPIContainerStatuses``; conditions are in
:mod:`.conditions`. Only observed state is reported, and a terminal phase never changes.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from minik8s.api.pod import TERMINAL_PHASES, is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.kubelet.container import restartall, spec
from minik8s.kubelet.container.failures import Failure
from minik8s.kubelet.container.labels import container_name, restart_count
from minik8s.kubelet.container.mounts import mount_statuses
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.criapi import ContainerState, ContainerUser
from minik8s.kubelet.criapi import ContainerStatus as RuntimeContainer
from minik8s.kubelet.kuberuntime.actions import should_restart
from minik8s.kubelet.probes.results import ProbeType, ResultsManager
from minik8s.kubelet.status import conditions
from minik8s.kubelet.status.termination import NEVER_STARTED

_MAX_MESSAGES = 12 * 1024  # shared evenly by a pod's containers (upstream's normalizeStatus)
_NOT_FOUND_MESSAGE = "The container could not be located when the pod was {}.  The container used to be Running"
_UNSEEN_MESSAGE = (
    "Unable to get init container status from container runtime and pod has been initialized, "
    "treat it as exited normally"
)
type _StatusList = Literal["initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"]


@dataclass(slots=True)
class Inputs:
    """The inputs of a pod's status other than the pod and its runtime state.

    ``failures`` maps a container name to its last start failure. ``rejected`` is (reason, message) if the pod was
    rejected or exceeded its deadline. ``runtime`` is the scheme of container IDs. ``terminating`` means that the
    containers are being stopped for good, and ``was_initialized`` is ``is_initialized`` from before that.
    """

    now: str
    host_ips: list[str]
    runtime: str
    probes: ResultsManager
    failures: Mapping[str, Failure] = field(default_factory=dict)
    rejected: tuple[str, str] | None = None
    terminating: bool = False
    recursive_read_only_supported: bool = False
    was_initialized: bool = False


def generate(pod: v1.Pod, observed: ObservedPod, inputs: Inputs) -> v1.PodStatus:
    """Return the pod's full status, keeping what others own: qosClass, their conditions and nominatedNodeName."""
    old = pod.get("status") or {}
    status = _carried_over(old)
    status.setdefault("startTime", inputs.now)
    if (generation := pod["metadata"].get("generation")) and not is_terminal(pod):  # else nothing acts on it
        status["observedGeneration"] = generation
    status["hostIP"] = inputs.host_ips[0]
    status["hostIPs"] = [{"ip": ip} for ip in inputs.host_ips]
    _set_pod_ips(pod, observed, inputs, status)
    containers_by_list: dict[_StatusList, list[v1.Container]] = {
        "initContainerStatuses": spec.init_containers(pod),
        "containerStatuses": sorted(spec.containers(pod), key=lambda c: c["name"]),
        "ephemeralContainerStatuses": sorted(spec.ephemeral_containers(pod), key=lambda c: c["name"]),
    }
    for key, containers in containers_by_list.items():
        if containers:
            status[key] = _container_statuses(pod, containers, observed, inputs, old.get(key) or [])
    _truncate_messages(pod, status)
    _set_ready(pod, status, observed, inputs)
    # A restart rule with the action RestartAllContainers has matched.
    restarting = not inputs.terminating and bool(restartall.causes(pod, observed))
    if inputs.rejected:
        status["phase"] = "Failed"
        status["reason"], status["message"] = inputs.rejected
        if not observed.containers and not old.get("containerStatuses"):
            status.pop("initContainerStatuses", None)
            status.pop("containerStatuses", None)
    elif old.get("phase") in TERMINAL_PHASES:
        status["phase"] = old["phase"]
    elif restarting:  # the containers that are killed for it have not failed
        status["phase"] = "Pending" if phase(pod, status) == "Pending" else "Running"
    else:
        status["phase"] = phase(pod, status, terminal=inputs.terminating)
    has_sandbox = bool(observed.ready_sandboxes)
    cut_short = status["phase"] == "Failed" and not inputs.rejected and _ended_while_pending(pod, status)
    if inputs.terminating and status["phase"] in TERMINAL_PHASES and not has_sandbox:
        _end_waiting_containers(status, was_initialized=inputs.was_initialized)
    conditions.update(pod, status, has_sandbox=has_sandbox, now=inputs.now, cut_short=cut_short, restarting=restarting)
    return status


def _carried_over(old: v1.PodStatus) -> v1.PodStatus:
    """Copy the previous status. Its ``reason`` and ``message`` are kept only if the pod has ended."""
    status = old.copy()
    if old.get("phase") not in TERMINAL_PHASES:
        status.pop("reason", None)
        status.pop("message", None)
    status["conditions"] = [c.copy() for c in old.get("conditions") or []]
    return status


def _ended_while_pending(pod: v1.Pod, status: v1.PodStatus) -> bool:
    """Return whether a pod is Failed only because it was terminated before all its containers had started."""
    if is_terminal(pod):
        return (meta.get_condition(pod, "ContainersReady") or {}).get("reason") == "ContainersNotReady"
    return phase(pod, status) == "Pending"


def _end_waiting_containers(status: v1.PodStatus, *, was_initialized: bool) -> None:
    """Report the containers that a finished pod was waiting for as terminated. Upstream: ``TerminatePod``.

    Those whose turn never came keep waiting: the init containers after the current one, and all others until the pod
    has been initialized.
    """

    def has_run(entry: v1.ContainerStatus) -> bool:
        return "waiting" not in entry["state"] or "terminated" in entry["lastState"]

    init = status.get("initContainerStatuses") or []
    regular = status.get("containerStatuses") or []
    reached = init[: max((number for number, entry in enumerate(init, 1) if has_run(entry)), default=1)]
    initialized = was_initialized or not init or any(map(has_run, regular))
    for entry in (*reached, *(regular if initialized else ())):
        if "waiting" in entry["state"]:
            unknown: v1.ContainerStateTerminated = {
                "exitCode": 137,
                "reason": "ContainerStatusUnknown",
                "message": NEVER_STARTED,
            }
            entry["state"] = {"terminated": {**unknown, "startedAt": None, "finishedAt": None}}


def _set_pod_ips(pod: v1.Pod, observed: ObservedPod, inputs: Inputs, status: v1.PodStatus) -> None:
    if observed.ready_sandboxes:
        ips = observed.ips or inputs.host_ips
    elif spec.is_host_network(pod) and not inputs.terminating and not is_terminal(pod):
        ips = inputs.host_ips  # known before there is a sandbox
    else:
        return  # a terminated pod keeps its last IP
    status["podIP"] = ips[0]
    status["podIPs"] = [{"ip": ip} for ip in ips]


# --- containers -------------------------------------------------------------------------------------------------


def _container_statuses(
    pod: v1.Pod, containers: list[v1.Container], observed: ObservedPod, inputs: Inputs, old: list[v1.ContainerStatus]
) -> list[v1.ContainerStatus]:
    old_by_name = {s["name"]: s for s in old}
    return [_container_status(pod, c, observed, inputs, old_by_name.get(c["name"])) for c in containers]


def _container_status(
    pod: v1.Pod, container: v1.Container, observed: ObservedPod, inputs: Inputs, old: v1.ContainerStatus | None
) -> v1.ContainerStatus:
    name = container["name"]
    instances = observed.containers_named(name)
    if not instances:
        status = _missing_container_status(pod, container, inputs, old)
        if _has_completed_unseen(pod, container, observed, old):
            completed: v1.ContainerStateTerminated = {"exitCode": 0, "reason": "Completed", "message": _UNSEEN_MESSAGE}
            status["state"] = {"terminated": {**completed, "startedAt": None, "finishedAt": None}}
            status["lastState"] = (old.get("lastState") or {}) if old else {}
            status["restartCount"] = old.get("restartCount", 0) if old else 0
    else:
        status = _convert_container_status(pod, container, instances[0], inputs)
        if len(instances) > 1 and instances[1].state is ContainerState.EXITED:
            status["lastState"] = {"terminated": _terminated_state(instances[1], inputs.runtime)}
        elif old and restart_count(instances[0]) and old.get("restartCount") == status["restartCount"]:
            status["lastState"] = old.get("lastState") or {}
        elif old and old.get("restartCount", 0) < status["restartCount"]:
            # The runtime lost the previous run after it had ended: the last report is all that is known of it.
            had_ended = "terminated" in (old.get("state") or {})
            status["lastState"] = old["state"] if had_ended else old.get("lastState") or {}
    if mounts := mount_statuses(container, recursive_supported=inputs.recursive_read_only_supported):
        status["volumeMounts"] = mounts
    failure = inputs.failures.get(name)
    if failure and _shows_failure(pod, container, observed, inputs, status):
        if "terminated" in status["state"]:
            status["lastState"] = {"terminated": status["state"]["terminated"]}
        waiting: v1.ContainerStateWaiting = {"reason": failure.reason, "message": failure.message}
        status["state"] = {"waiting": meta.omit_empty(waiting)}
    return status


def _has_completed_unseen(
    pod: v1.Pod, container: v1.Container, observed: ObservedPod, old: v1.ContainerStatus | None
) -> bool:
    """Return whether a container that the runtime lacks is an init container whose success was never reported."""
    was_reported = old is not None and "terminated" in (old.get("state") or {})
    if was_reported or spec.is_sidecar(container) or container not in spec.init_containers(pod):
        return False
    running = {container_name(instance) for instance in observed.running}
    is_initialized = any(regular["name"] in running for regular in spec.containers(pod))
    return is_initialized and not meta.condition_is_true(pod, restartall.CONDITION)


def _shows_failure(
    pod: v1.Pod, container: v1.Container, observed: ObservedPod, inputs: Inputs, status: v1.ContainerStatus
) -> bool:
    """Return whether a container whose last start failed is reported as waiting for that reason."""
    has_succeeded = status["state"].get("terminated", {}).get("exitCode") == 0
    if has_succeeded and container in spec.init_containers(pod):
        return False
    is_cut_off = bool(inputs.rejected) and observed.container(container["name"]) is not None
    if inputs.terminating and not is_cut_off:  # only one that never ran keeps its reason
        return observed.container(container["name"]) is None and "waiting" in status["state"]
    return should_restart(container, pod, observed)


def _truncate_messages(pod: v1.Pod, status: v1.PodStatus) -> None:
    """Truncate termination messages, which containers control and which end up in the store."""
    limit = _MAX_MESSAGES // max(1, len(list(spec.every_container(pod))))
    for container in spec.container_statuses(status):
        for state in ("state", "lastState"):
            terminated = container[state].get("terminated")
            if terminated and len(terminated.get("message", "").encode()) > limit:
                message = terminated["message"].encode()[:limit].decode(errors="ignore")
                container[state] = {"terminated": {**terminated, "message": message}}


def _waiting_state(pod: v1.Pod) -> v1.ContainerState:
    return {"waiting": {"reason": "PodInitializing" if spec.init_containers(pod) else "ContainerCreating"}}


def _convert_container_status(
    pod: v1.Pod, container: v1.Container, instance: RuntimeContainer, inputs: Inputs
) -> v1.ContainerStatus:
    status: v1.ContainerStatus = {
        "name": container["name"],
        "state": {},
        "lastState": {},
        "ready": False,
        "restartCount": restart_count(instance),
        "image": instance.image or container.get("image", ""),
        "imageID": instance.image_ref,
        "containerID": f"{inputs.runtime}://{instance.id}",
        "started": False,
    }
    if instance.state is ContainerState.RUNNING:
        status["state"] = {"running": {"startedAt": meta.format_time(instance.started_at / 1e9)}}
    elif instance.state is ContainerState.EXITED:
        status["state"] = {"terminated": _terminated_state(instance, inputs.runtime)}
    else:
        status["state"] = _waiting_state(pod)
    if instance.user is not None:
        status["user"] = _user(instance.user)
    return status


def _user(user: ContainerUser) -> v1.ContainerUser:
    linux: v1.LinuxContainerUser = {"uid": user.uid, "gid": user.gid}
    if user.supplemental_groups:
        linux["supplementalGroups"] = list(user.supplemental_groups)
    return {"linux": linux}


def _terminated_state(instance: RuntimeContainer, runtime: str) -> v1.ContainerStateTerminated:
    reason = instance.reason or ("Completed" if instance.exit_code == 0 else "Error")
    state: v1.ContainerStateTerminated = {
        "exitCode": instance.exit_code,
        "reason": reason,
        "startedAt": meta.format_time(instance.started_at / 1e9) if instance.started_at else None,
        "finishedAt": meta.format_time(instance.finished_at / 1e9) if instance.finished_at else None,
        "containerID": f"{runtime}://{instance.id}",
    }
    if instance.message:
        state["message"] = instance.message
    return state


def _missing_container_status(
    pod: v1.Pod, container: v1.Container, inputs: Inputs, old: v1.ContainerStatus | None
) -> v1.ContainerStatus:
    """Return the status of a container that the runtime does not have, because it is not yet created or was removed."""
    status: v1.ContainerStatus = {
        "name": container["name"],
        "state": _waiting_state(pod),
        "lastState": {},
        "ready": False,
        "restartCount": 0,
        "image": container.get("image", ""),
        "imageID": "",
        "started": False,
    }
    if old is None:
        return status
    status["restartCount"] = old.get("restartCount", 0)
    status["lastState"] = old.get("lastState") or {}
    is_reset = meta.condition_is_true(pod, restartall.CONDITION) and container not in spec.ephemeral_containers(pod)
    if is_reset and old.get("containerID"):
        removed: v1.ContainerStateTerminated = {"reason": restartall.REASON, "message": restartall.MESSAGE}
        status["state"] = {"waiting": {"reason": restartall.REASON, "message": restartall.MESSAGE}}
        status["lastState"] = {"terminated": {"exitCode": 137, **removed, "startedAt": None, "finishedAt": None}}
        status["restartCount"] += 1
        return status
    state = old.get("state") or {}
    if "terminated" in state:
        # Removed after it exited: keep the reported state.
        return {**status, **meta.pick(old, "state", "imageID", "containerID", "image", "user")}
    if "running" in state:
        deleted = spec.is_deleting(pod) or inputs.terminating
        unknown_exit: v1.ContainerStateTerminated = {
            "exitCode": 137,
            "reason": "ContainerStatusUnknown",
            "message": _NOT_FOUND_MESSAGE.format("deleted" if deleted else "terminated"),
            "startedAt": None,
            "finishedAt": None,
        }
        if deleted or spec.runs_once(pod, container):
            status["state"] = {"terminated": unknown_exit}
        else:
            status["lastState"] = {"terminated": unknown_exit}
            status["restartCount"] = status["restartCount"] + 1
    return status


def _set_ready(pod: v1.Pod, status: v1.PodStatus, observed: ObservedPod, inputs: Inputs) -> None:
    """Set ``started`` and ``ready`` of each container, by its probes."""
    for entries, is_init in ((status.get("initContainerStatuses"), True), (status.get("containerStatuses"), False)):
        for entry in entries or []:
            container = spec.container_named(pod, entry["name"])
            instance = observed.container(entry["name"])
            if container is None:
                continue
            started = False
            ready = False
            if "running" in entry["state"] and instance is not None:
                started = not container.get("startupProbe") or bool(inputs.probes.get(ProbeType.STARTUP, instance.id))
                ready = started and (
                    not container.get("readinessProbe") or bool(inputs.probes.get(ProbeType.READINESS, instance.id))
                )
            if is_init and not spec.is_sidecar(container):
                ready = entry["state"].get("terminated", {}).get("exitCode") == 0
            entry["started"] = started
            entry["ready"] = ready
    for entry in status.get("ephemeralContainerStatuses") or ():  # nothing probes them
        entry.pop("started", None)
        if entry.get("containerID"):
            entry["resources"] = {}


# --- phase ------------------------------------------------------------------------------------------------------


def phase(pod: v1.Pod, status: v1.PodStatus, *, terminal: bool = False) -> str:
    """Return the pod's phase. ``terminal`` means that no container will run again, whatever the restart policy."""
    by_name = {s["name"]: s for s in status.get("initContainerStatuses") or []}
    pending = 0
    failed = 0
    for container in spec.init_containers(pod):
        is_pending, has_failed = _classify_init_container(pod, container, by_name.get(container["name"]))
        pending += is_pending
        failed += has_failed
    if failed:
        return "Failed"
    counts = _count_containers(pod, status)
    started = counts["running"] + counts["stopped"]
    if pending and not started:
        return "Failed" if terminal else "Pending"
    run_once = [container["name"] for container in spec.init_containers(pod) if not spec.is_sidecar(container)]
    if not terminal and any(name in by_name and "running" in by_name[name]["state"] for name in run_once):
        return "Pending"  # the init containers run again, as in a new sandbox
    if counts["waiting"] and (counts["running"] or not terminal):
        return "Pending"
    if counts["running"]:
        return "Running"
    if counts["stopped"]:
        if counts["restarting"] and not terminal:
            return "Running"
        return "Succeeded" if counts["stopped"] == counts["succeeded"] and not counts["waiting"] else "Failed"
    return "Failed" if terminal and counts["waiting"] else "Pending"


def _classify_init_container(
    pod: v1.Pod, container: v1.Container, status: v1.ContainerStatus | None
) -> tuple[int, int]:
    """Return ``(pending, failed)`` for one init container, each 0 or 1 so that they can be summed.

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
    last_exit = (status.get("lastState") or {}).get("terminated") or {}
    code = 0 if last_exit.get("reason") == restartall.REASON else last_exit.get("exitCode", 0)
    return 1, int("waiting" in state and code != 0 and not spec.restarts(pod, container, code))


def _count_containers(pod: v1.Pod, status: v1.PodStatus) -> dict[str, int]:
    by_name = {s["name"]: s for s in status.get("containerStatuses") or []}
    counts = {"running": 0, "waiting": 0, "stopped": 0, "succeeded": 0, "restarting": 0}
    for container in spec.containers(pod):
        state = (by_name.get(container["name"]) or {}).get("state") or {}
        last_exit = ((by_name.get(container["name"]) or {}).get("lastState") or {}).get("terminated")
        if "running" in state:
            counts["running"] += 1
        elif "terminated" in state:
            counts["stopped"] += 1
            counts["succeeded"] += state["terminated"]["exitCode"] == 0
            counts["restarting"] += spec.restarts(pod, container, state["terminated"]["exitCode"])
        elif last_exit:
            counts["stopped"] += 1  # between two runs
            counts["restarting"] += 1
        else:
            counts["waiting"] += 1
    return counts
