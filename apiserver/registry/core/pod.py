"""The strategy of Pods, including their row in ``kubectl get pods``. Upstream: ``pkg/registry/core/pod``."""

from collections.abc import Callable, Sequence
from typing import Any, Final, override

from minik8s.api.pod import TERMINAL_PHASES
from minik8s.api.poddefaults import default_pod, default_pod_level_resources
from minik8s.api.podresources import qos_class
from minik8s.api.validation import objectmeta
from minik8s.api.validation.address_rules import warn_of_ip
from minik8s.api.validation.pod_rules import validate_new_pod, validate_pod
from minik8s.apimachinery import duration, meta, v1
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.table import Column
from minik8s.apiserver.migrations import keep_stored_pod_defaults, validate_unless_controlled
from minik8s.apiserver.registry.core.apparmor import apparmor_warnings, set_profiles
from minik8s.apiserver.registry.core.pod_label_keys import merge_label_keys
from minik8s.apiserver.registry.core.pod_status import validate_pod_status
from minik8s.apiserver.registry.core.pod_subresources import (
    keep_all_but_ephemeral_containers,
    keep_all_but_resources,
    validate_ephemeral_containers_update,
    validate_resize,
)
from minik8s.apiserver.registry.core.pod_update import validate_pod_update
from minik8s.apiserver.registry.core.pod_warnings import annotation_warnings, name_warnings, pod_warnings
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy, age

_COLUMNS = (
    NAME,
    Column("Ready", description="Ready and total containers."),
    Column("Status", description="The pod's phase, or the reason for its state."),
    Column(
        "Restarts",
        description="The number of container restarts, and the time since the last.",
    ),
    AGE,
    Column(
        "IP",
        description="The pod's address.",
        priority=1,
    ),
    Column(
        "Node",
        description="The node that runs the pod.",
        priority=1,
    ),
    Column(
        "Nominated Node",
        description="The node on which the pod has preempted others.",
        priority=1,
    ),
    Column(
        "Readiness Gates",
        description="Passed and total readiness gates.",
        priority=1,
    ),
)


class PodStrategy(Strategy[v1.Pod]):
    columns = _COLUMNS
    has_status = True
    has_generation = True
    selectable = (
        "spec.nodeName",
        "spec.restartPolicy",
        "spec.schedulerName",
        "spec.serviceAccountName",
        "spec.hostNetwork",
        "status.phase",
        "status.podIP",
        "status.podIPs",
        "status.nominatedNodeName",
    )

    @override
    def default(self, obj: v1.Pod) -> None:
        default_pod(obj)

    @override
    def keep_stored_defaults(self, new: v1.Pod, old: v1.Pod) -> None:
        keep_stored_pod_defaults(new.get("spec") or {}, old["spec"])

    @override
    def prepare_for_create(self, obj: v1.Pod) -> None:
        obj["metadata"]["generation"] = 1
        merge_label_keys(obj)
        set_profiles(obj)
        default_pod_level_resources(obj["spec"])
        obj["status"] = {"phase": "Pending", "qosClass": qos_class(obj["spec"])}
        if obj["spec"].get("schedulingGates"):
            obj["status"]["conditions"] = [
                {
                    "type": "PodScheduled",
                    "status": "False",
                    "lastProbeTime": None,
                    "lastTransitionTime": obj["metadata"].get("creationTimestamp"),
                    "reason": "SchedulingGated",
                    "message": "Scheduling is blocked due to non-empty scheduling gates",
                }
            ]

    @override
    def prepare_for_update(self, new: v1.Pod, old: v1.Pod) -> None:
        if "resources" in old["spec"]:  # a client that predates the field drops it
            new["spec"].setdefault("resources", old["spec"]["resources"])
        super().prepare_for_update(new, old)

    @override
    def prepare_for_status_update(self, new: v1.Pod, old: v1.Pod) -> None:
        super().prepare_for_status_update(new, old)
        # A status update may not change the deletion timestamp or the owners.
        meta.copy_fields(new["metadata"], old["metadata"], "deletionTimestamp", "ownerReferences")
        status = new.setdefault("status", {})
        status.setdefault("qosClass", (old.get("status") or {}).get("qosClass") or qos_class(new["spec"]))
        _keep_observed_generations(status, old.get("status") or {})
        addresses = status.get("podIPs") or [{}]
        if status.get("podIP") and status["podIP"] != addresses[0].get("ip"):  # an old client sets only this one
            status["podIPs"] = [{"ip": status["podIP"]}]
        elif status.get("podIPs") and not status.get("podIP"):
            status["podIP"] = addresses[0].get("ip", "")

    def before_ephemeral_containers_update(self, new: v1.Pod, old: v1.Pod) -> None:
        """Prepare and validate an update of ``/ephemeralcontainers``, which ``kubectl debug`` sends."""
        self._before_subresource(new, old, keep_all_but_ephemeral_containers, validate_ephemeral_containers_update)

    def before_resize(self, new: v1.Pod, old: v1.Pod) -> None:
        """Prepare and validate an update of ``/resize``, which changes the resources of running containers."""
        self._before_subresource(new, old, keep_all_but_resources, validate_resize)

    def _before_subresource(
        self,
        new: v1.Pod,
        old: v1.Pod,
        reset_other_fields: Callable[[v1.Pod, v1.Pod], None],
        validate: Callable[[v1.Pod, v1.Pod], list[FieldError]],
    ) -> None:
        self._carry_over(new, old)
        reset_other_fields(new, old)
        if self.differs(new["spec"], old["spec"], "spec"):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1
        field_errors = objectmeta.validate_update(new["metadata"], old["metadata"]) + validate(new, old)
        self._raise_if_invalid(new, self._without_stored_errors(field_errors, new, old))

    @override
    def validate(self, obj: v1.Pod) -> list[FieldError]:
        return super().validate(obj) + validate_new_pod(obj)

    @override
    def validate_update(self, new: v1.Pod, old: v1.Pod) -> list[FieldError]:
        if new["spec"] == old["spec"] and meta.annotations(new) == meta.annotations(old):
            return objectmeta.validate_update(new["metadata"], old["metadata"])  # the rest could only be stored faults
        return super().validate_update(new, old)

    @override
    def rules(self, obj: v1.Pod) -> list[FieldError]:
        return validate_pod(obj) + validate_unless_controlled(obj, obj, "")

    @override
    def update_rules(self, new: v1.Pod, old: v1.Pod) -> list[FieldError]:
        return validate_pod_update(new, old)

    @override
    def status_rules(self, new: v1.Pod, old: v1.Pod) -> list[FieldError]:
        return validate_pod_status(new, old)

    @override
    def warnings(self, obj: v1.Pod, old: v1.Pod | None = None) -> list[str]:
        """Return warnings for a new pod; updates get none, because most of a pod is immutable."""
        if old:
            return []
        warnings = name_warnings(obj, "the Pod's hostname") + pod_warnings(obj.get("spec") or {}, "spec")
        return warnings + annotation_warnings(obj, "metadata")

    @override
    def status_warnings(self, obj: v1.Pod) -> list[str]:
        warnings = []
        for field in ("podIPs", "hostIPs"):
            for i, address in enumerate(obj["status"].get(field) or ()):
                warnings += warn_of_ip(address.get("ip", ""), f"status.{field}[{i}].ip")
        return warnings

    @override
    def preparation_warnings(self, obj: v1.Pod) -> list[str]:
        return apparmor_warnings(obj, "metadata")

    @override
    def grace_period(self, obj: v1.Pod, requested: int | None) -> int | None:
        """Return the deletion grace period: the requested one, else the pod's own; zero if the pod is unscheduled or
        finished.
        """
        spec = obj.get("spec") or {}
        status = obj.get("status") or {}
        period = requested if requested is not None else spec.get("terminationGracePeriodSeconds", 30)
        if not spec.get("nodeName") or status.get("phase") in TERMINAL_PHASES:
            return 0
        return 1 if period < 0 else period

    @override
    def check_field_label(self, label: str) -> str:
        if label == "spec.host":
            return "spec.nodeName"
        return super().check_field_label(label)

    @override
    def selectable_fields(self, obj: v1.Pod) -> dict[str, str]:
        metadata = obj["metadata"]
        spec = obj.get("spec") or {}
        status = obj.get("status") or {}
        addresses = status.get("podIPs") or []
        return {
            "metadata.name": metadata.get("name", ""),
            "metadata.namespace": metadata.get("namespace", ""),
            "spec.nodeName": spec.get("nodeName", ""),
            "spec.restartPolicy": spec.get("restartPolicy", ""),
            "spec.schedulerName": spec.get("schedulerName", ""),
            "spec.serviceAccountName": spec.get("serviceAccountName", ""),
            "spec.hostNetwork": "true" if spec.get("hostNetwork") else "false",
            "status.phase": status.get("phase", ""),
            "status.podIP": addresses[0].get("ip", "") if addresses else status.get("podIP", ""),
            "status.podIPs": addresses[0].get("ip", "") if addresses else status.get("podIP", ""),
            "status.nominatedNodeName": status.get("nominatedNodeName", ""),
        }

    @override
    def cells(self, obj: v1.Pod, now: float) -> list[Any]:
        spec = obj.get("spec") or {}
        status = obj.get("status") or {}
        ready, total, reason, restarts = _summary(obj, now)
        addresses = status.get("podIPs") or []
        return [
            obj["metadata"].get("name", ""),
            f"{ready}/{total}",
            reason,
            restarts,
            age(obj, now),
            (addresses[0].get("ip") if addresses else status.get("podIP")) or "<none>",
            spec.get("nodeName") or "<none>",
            status.get("nominatedNodeName") or "<none>",
            _readiness_gates(obj),
        ]

    @override
    def row_conditions(self, obj: v1.Pod) -> Sequence[v1.Condition]:
        return _COMPLETED_CONDITIONS.get((obj.get("status") or {}).get("phase", ""), ())


def _keep_observed_generations(status: v1.PodStatus, old_status: v1.PodStatus) -> None:
    """Restore each ``observedGeneration`` that a client dropped because it predates the field."""
    field: Final = "observedGeneration"
    if field in old_status:
        status.setdefault(field, old_status[field])
    generations = {old.get("type"): old[field] for old in old_status.get("conditions") or () if field in old}
    for condition in status.get("conditions") or ():
        if condition.get("type") in generations:
            condition.setdefault(field, generations[condition.get("type")])


_COMPLETED_CONDITIONS: dict[str, tuple[v1.Condition]] = {
    phase: ({"type": "Completed", "status": "True", "reason": phase, "message": message},)
    for phase, message in (("Succeeded", "The pod has completed successfully."), ("Failed", "The pod failed."))
}


# --- printing ---------------------------------------------------------------------------------------------------


def _summary(pod: v1.Pod, now: float) -> tuple[int, int, str, str]:
    """Return the ready count, container count, STATUS and RESTARTS of a pod, like upstream's ``printPod``."""
    spec = pod.get("spec") or {}
    status = pod.get("status") or {}
    init_containers = spec.get("initContainers") or ()
    sidecars = {container["name"] for container in init_containers if container.get("restartPolicy") == "Always"}
    total = len(spec.get("containers") or ()) + len(sidecars)

    reached, ready, init_reason = _init_progress(status, sidecars, len(init_containers))
    reason = init_reason or _pod_reason(status)
    if not init_reason or meta.condition_is_true(pod, "Initialized"):
        containers = status.get("containerStatuses") or ()
        # Of the init containers, only sidecars still count.
        reached = [container for container in reached if container.get("name") in sidecars]
        reached += containers
        running, container_reason = _container_progress(containers)
        ready += running
        reason = container_reason or reason
        if reason == "Completed" and running:
            reason = "Running" if meta.condition_is_true(pod, "Ready") else "NotReady"

    if pod["metadata"].get("deletionTimestamp"):
        if status.get("reason") == "NodeLost":
            reason = "Unknown"
        elif status.get("phase") not in TERMINAL_PHASES:
            reason = "Terminating"
    return ready, total, reason, _restarts_cell(reached, now)


def _pod_reason(status: v1.PodStatus) -> str:
    """Return the STATUS of a pod whose containers give no reason of their own."""
    for condition in status.get("conditions") or ():
        if condition.get("type") == "PodScheduled" and condition.get("reason") == "SchedulingGated":
            return "SchedulingGated"
    return status.get("reason") or status.get("phase", "")


def _init_progress(status: v1.PodStatus, sidecars: set[str], count: int) -> tuple[list[v1.ContainerStatus], int, str]:
    """Follow the init containers up to the first that blocks the pod.

    Return the statuses up to and including that one, the number of ready sidecars among them, and the STATUS that it
    causes, which is empty if none blocks.
    """
    reached = []
    ready = 0
    for i, container in enumerate(status.get("initContainerStatuses") or ()):
        reached.append(container)
        state = container.get("state") or {}
        terminated = state.get("terminated")
        if terminated is not None and not terminated.get("exitCode"):
            continue
        if container.get("name") not in sidecars or not container.get("started"):
            return reached, ready, _init_reason(state, i, count)
        ready += bool(container.get("ready"))
    return reached, ready, ""


def _container_progress(containers: Sequence[v1.ContainerStatus]) -> tuple[int, str]:
    """Return how many containers are running and ready, and the first reason why one is waiting or terminated."""
    running = 0
    first_reason = ""
    for container in containers:
        state = container.get("state") or {}
        if reason := _state_reason(state):
            first_reason = first_reason or reason
        elif container.get("ready") and "running" in state:
            running += 1
    return running, first_reason


def _restarts_cell(containers: list[v1.ContainerStatus], now: float) -> str:
    restarts = sum(container.get("restartCount", 0) for container in containers)
    last_restart = max(map(_last_finish, containers)) if restarts else ""
    return f"{restarts} ({duration.age(last_restart, now)} ago)" if last_restart else str(restarts)


def _last_finish(container: v1.ContainerStatus) -> str:
    """Return when the container's previous run ended, as an RFC 3339 string that sorts by time."""
    return ((container.get("lastState") or {}).get("terminated") or {}).get("finishedAt") or ""


def _state_reason(state: v1.ContainerState) -> str:
    waiting = state.get("waiting")
    terminated = state.get("terminated")
    if waiting is not None and waiting.get("reason"):
        return waiting["reason"]
    if terminated is None:
        return ""
    if terminated.get("reason"):
        return terminated["reason"]
    if terminated.get("signal"):
        return f"Signal:{terminated['signal']}"
    return f"ExitCode:{terminated.get('exitCode', 0)}"


def _init_reason(state: v1.ContainerState, index: int, count: int) -> str:
    if state.get("terminated") is not None:
        return "Init:" + _state_reason({"terminated": state["terminated"]})
    waiting = (state.get("waiting") or {}).get("reason")
    if waiting and waiting != "PodInitializing":
        return "Init:" + waiting
    return f"Init:{index}/{count}"


def _readiness_gates(pod: v1.Pod) -> str:
    gates = (pod.get("spec") or {}).get("readinessGates") or []
    if not gates:
        return "<none>"
    conditions = reversed((pod.get("status") or {}).get("conditions") or ())
    status = {c.get("type"): c.get("status") for c in conditions}  # the first condition of each type wins
    passed = sum(status.get(g.get("conditionType", "")) == "True" for g in gates)
    return f"{passed}/{len(gates)}"
