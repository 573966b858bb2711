"""Pure functions for in-place pod resize: they decide whether a resize fits the node and whether it restarts a
container, and write the status fields that report it.
"""

from collections.abc import Iterable, Mapping

import orjson

from minik8s.api import podresources
from minik8s.api.podresources import whole
from minik8s.apimachinery import meta, quantity, v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.kubelet import admission
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.resources import pod_requests

PENDING = "PodResizePending"
IN_PROGRESS = "PodResizeInProgress"
_NAMES = ("cpu", "memory")
type Resources = dict[str, v1.ResourceRequirements]  # by the container's name


def resizable(pod: v1.Pod) -> list[v1.Container]:
    """Return the containers that can be resized: all but ephemeral ones."""
    return [*spec.init_containers(pod), *spec.containers(pod)]


def resources_of(pod: v1.Pod) -> Resources:
    return {container["name"]: container.get("resources") or {} for container in resizable(pod)}


def changed(before: v1.ResourceRequirements, after: v1.ResourceRequirements) -> set[str]:
    """Compare two ``resources`` fields of a container, and return the names (``cpu``, ``memory``) whose request or
    limit differs. Quantities are compared by value, so ``1`` equals ``1000m``.
    """
    return {
        name
        for name in _NAMES
        for kind in ("limits", "requests")
        if _amount(before, kind, name) != _amount(after, kind, name)
    }


def _amount(resources: ReadOnlyObject, kind: str, name: str) -> int:
    return quantity.milli((resources.get(kind) or {}).get(name, "0"))


def with_resources(pod: v1.Pod, resources: Resources) -> v1.Pod:
    """Return the pod with these container resources, or the same object if nothing differs."""
    if not any(changed(current, resources.get(name, current)) for name, current in resources_of(pod).items()):
        return pod

    def replaced(container: v1.Container) -> v1.Container:
        return {**container, "resources": resources.get(container["name"], container.get("resources") or {})}

    new: v1.PodSpec = {**pod["spec"], "containers": [replaced(container) for container in spec.containers(pod)]}
    if spec.init_containers(pod):
        new["initContainers"] = [replaced(container) for container in spec.init_containers(pod)]
    return {**pod, "spec": new}


def check_feasibility(pod: v1.Pod, allocatable: Mapping[str, str], others: Iterable[v1.Pod]) -> tuple[str, str] | None:
    """Check whether the resized ``pod`` fits the node. Return None if it does, otherwise ``(reason, message)``.

    The reason is ``Infeasible`` if its requests exceed ``allocatable``, and ``Deferred`` if they fail to fit only
    because of the pods ``others``.
    """
    requested = pod_requests(pod)
    for name in ("memory", "cpu"):
        capacity = whole(name, allocatable.get(name, "0"))
        if requested.get(name, 0) > capacity:
            text = f"Node didn't have enough capacity: {name}, requested: {requested[name]}, capacity: {capacity}"
            return "Infeasible", text
    rejection = admission.insufficient(pod, allocatable, list(others))
    if rejection is None:
        return None
    _reason, message = rejection
    return "Deferred", message


def event_message(pod: v1.Pod, stage: str, error: str = "") -> str:
    """Return upstream's message for an event about a resize, which has the containers' resources as JSON."""
    groups = {"initContainers": spec.init_containers(pod), "containers": spec.containers(pod)}
    summary: dict[str, object] = {
        field: [{"name": each["name"], "resources": each.get("resources") or {}} for each in containers]
        for field, containers in groups.items()
        if containers
    }
    summary["generation"] = pod["metadata"].get("generation", 0)
    if error:
        summary["error"] = error
    return f"Pod resize {stage}: {orjson.dumps(summary).decode()}"


def needs_restart(container: v1.Container, names: set[str]) -> bool:
    """Return whether the container's ``resizePolicy`` requires a restart for any of these resources."""
    policies = {p["resourceName"]: p["restartPolicy"] for p in container.get("resizePolicy") or ()}
    return any(policies.get(name) == "RestartContainer" for name in names)


def update_status(
    status: v1.PodStatus, pod: v1.Pod, actual: Resources, pending: tuple[str, str] | None, error: str
) -> None:
    """Write the pod's totals, the resources of its created containers, and the resize conditions into ``status``.

    ``pod`` has the allocated resources in its spec.
    ``actual`` maps the names of running containers to the resources actually applied to them.
    ``pending`` is ``(reason, message)`` for PodResizePending, or None.
    ``error`` is the runtime's error in applying the resize, or "".
    """
    _set_totals(status, pod, actual)
    allocated = resources_of(pod)
    in_progress = False
    for entry in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        name = entry["name"]
        if name not in allocated or not entry.get("containerID"):
            continue
        entry["resources"] = actual.get(name, allocated[name])
        in_progress = in_progress or bool(changed(entry["resources"], allocated[name]))
        if requests := allocated[name].get("requests"):
            entry["allocatedResources"] = requests
    conditions: dict[str, v1.Condition | None] = {PENDING: None, IN_PROGRESS: None}
    if pending is not None:
        reason, message = pending
        conditions[PENDING] = {"reason": reason, "message": message}
    if in_progress:
        conditions[IN_PROGRESS] = {"reason": "Error", "message": error} if error else {}
    for kind, condition in conditions.items():
        if condition is None:
            meta.remove_condition(status, kind)
            continue
        earlier = meta.get_condition({"status": status}, kind) or {}
        generation = (pod.get("metadata") or {}).get("generation")
        if kind == IN_PROGRESS and pending is not None:  # the latest generation has not been allocated
            generation = earlier.get("observedGeneration")
        if generation:
            condition["observedGeneration"] = generation
        meta.set_condition(status, {"type": kind, "status": "True", "lastProbeTime": None, **condition})


def _set_totals(status: v1.PodStatus, pod: v1.Pod, actual: Resources) -> None:
    """Write the pod's allocated requests, and the requests and limits in effect, with its overhead, into ``status``.

    As upstream, the limits are those of the containers that have one, even if another has none.
    """
    allocated = _texts(podresources.pod_requests(pod))
    applied = with_resources(pod, actual)
    resources: v1.ResourceRequirements = {}
    if allocated:
        status["allocatedResources"] = allocated
    if requests := allocated if applied is pod else _texts(podresources.pod_requests(applied)):
        resources["requests"] = requests
    if limits := _texts(podresources.pod_limits(applied)):
        resources["limits"] = limits
    status["resources"] = resources


def _texts(amounts: podresources.Amounts) -> dict[str, str]:
    return {name: str(amount) for name, amount in amounts.items()}
