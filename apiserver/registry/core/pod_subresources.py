"""The pod subresources ``binding``, ``ephemeralcontainers`` and ``resize``, which change fields that a plain update may
not.
"""

from minik8s.api.podresources import is_sidecar, qos_class
from minik8s.api.validation import objectmeta
from minik8s.api.validation.pod_annotations import MIRROR, validate_annotations_update
from minik8s.api.validation.pod_rules import validate_pod
from minik8s.apimachinery import errors, meta, v1
from minik8s.apimachinery.equality import semantic_equal
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value
from minik8s.apiserver.registry.diff import diff

_RESIZABLE = ("cpu", "memory")


# --- binding ----------------------------------------------------------------------------------------------------


def bind(pod: v1.Pod, node: str, annotations: dict[str, str] | None = None, now: str | None = None) -> None:
    """Assign a pod to a node. Raise ValueError with upstream's message if the pod cannot be bound, for example a second
    time.
    """
    spec = pod["spec"]
    if pod["metadata"].get("deletionTimestamp"):
        raise ValueError(f"pod {pod['metadata']['name']} is being deleted, cannot be assigned to a host")
    if spec.get("nodeName"):
        raise ValueError(f"pod {pod['metadata']['name']} is already assigned to node {errors.quote(spec['nodeName'])}")
    if spec.get("schedulingGates"):
        raise ValueError(f"pod {pod['metadata']['name']} has non-empty .spec.schedulingGates")
    spec["nodeName"] = node
    if annotations:
        pod["metadata"].setdefault("annotations", {}).update(annotations)
    condition = {"type": "PodScheduled", "status": "True", "lastProbeTime": None}
    meta.set_condition(pod.setdefault("status", {}), condition, now)


# --- ephemeral containers ---------------------------------------------------------------------------------------


def keep_all_but_ephemeral_containers(new: v1.Pod, old: v1.Pod) -> None:
    """Reset ``new`` to the stored pod, keeping only the ephemeral containers that the client sent."""
    containers = (new.get("spec") or {}).get("ephemeralContainers")
    new["spec"] = meta.omit(old["spec"], "ephemeralContainers")
    if containers:
        new["spec"]["ephemeralContainers"] = containers
    new["status"] = old.get("status") or {}
    objectmeta.keep_for_status(new["metadata"], old["metadata"])


def validate_ephemeral_containers_update(new: v1.Pod, old: v1.Pod) -> list[FieldError]:
    """Validate that ephemeral containers are only added, never changed or removed."""
    annotations = new["metadata"].get("annotations") or {}
    old_annotations = old["metadata"].get("annotations") or {}
    if MIRROR in old_annotations:
        return [forbidden_field("", "static pods do not support ephemeral containers")]
    field_errors = validate_pod(new)
    field_errors += validate_annotations_update(annotations, old_annotations, "metadata.annotations")
    new_by_name = {c.get("name"): c for c in new["spec"].get("ephemeralContainers") or ()}
    path = "spec.ephemeralContainers"
    for container in old["spec"].get("ephemeralContainers") or ():
        name = container.get("name", "")
        if name not in new_by_name:
            detail = f"existing ephemeral containers {errors.quote(name)} may not be removed\n"
            field_errors.append(forbidden_field(path, detail))
        elif not semantic_equal(new_by_name[name], container, "core.v1.EphemeralContainer"):
            changes = diff(container, new_by_name[name], name)
            detail = f"existing ephemeral containers {errors.quote(name)} may not be changed\n{changes}"
            field_errors.append(forbidden_field(path, detail))
    return field_errors


# --- resize -----------------------------------------------------------------------------------------------------


def keep_all_but_resources(new: v1.Pod, old: v1.Pod) -> None:
    """Reset ``new`` to the stored pod, keeping only the resources and resize policies that the client sent."""
    sent_spec = new.get("spec") or {}
    spec = old["spec"].copy()
    for field in ("containers", "initContainers"):
        sent = sent_spec.get(field) or []
        stored = spec.get(field) or []
        if _names(sent) != _names(stored):
            spec[field] = sent  # for validation to refuse
        elif stored:
            spec[field] = list(map(_resized, stored, sent, strict=False))
    if sent_spec.get("resources"):
        spec["resources"] = sent_spec["resources"]
    new["spec"] = spec
    new["status"] = old.get("status") or {}
    objectmeta.keep_for_status(new["metadata"], old["metadata"])


def _names(containers: list[v1.Container]) -> list[str]:
    return [container.get("name", "") for container in containers]


def _resized(container: v1.Container, sent: v1.Container) -> v1.Container:
    """Return the stored container with the resources and resize policy of the one that the client sent."""
    return meta.omit(container, "resources", "resizePolicy") | meta.pick(sent, "resources", "resizePolicy")


def validate_resize(new: v1.Pod, old: v1.Pod) -> list[FieldError]:
    """Validate a resize: only CPU and memory may change, and the pod's QoS class must stay the same."""
    field_errors = validate_pod(new)
    if MIRROR in (old["metadata"].get("annotations") or {}):
        return [forbidden_field("", "static pods cannot be resized")]
    if (old["spec"].get("os") or {}).get("name") == "windows":
        return [forbidden_field("", "windows pods cannot be resized")]
    if qos_class(new["spec"]) != qos_class(old["spec"]):
        detail = "Pod QOS Class may not change as a result of resizing"
        field_errors.append(invalid_value("spec", (new.get("status") or {}).get("qosClass", ""), detail))
    if not _node_can_resize(old):
        field_errors.append(forbidden_field("spec", "Pod running on node without support for resize"))
    if not semantic_equal(new["spec"].get("resources"), old["spec"].get("resources"), "core.v1.PodSpec", "resources"):
        detail = "pod-level resources cannot be resized in this cluster; resize the containers, or recreate the pod"
        field_errors.append(forbidden_field("spec.resources", detail))
    if order_errors := _validate_container_order(new["spec"], old["spec"]):
        return field_errors + order_errors
    for field in ("initContainers", "containers"):
        pairs = zip(new["spec"].get(field) or (), old["spec"].get(field) or (), strict=True)
        for i, (container, old_container) in enumerate(pairs):
            field_errors += _validate_container_resize(container, old_container, f"spec.{field}[{i}].resources")
    return field_errors + _validate_only_cpu_and_memory_changed(new["spec"], old["spec"])


def _validate_container_order(spec: v1.PodSpec, old_spec: v1.PodSpec) -> list[FieldError]:
    field_errors: list[FieldError] = []
    for field in ("containers", "initContainers"):
        names = _names(spec.get(field) or [])
        old_names = _names(old_spec.get(field) or [])
        if len(names) != len(old_names):
            field_errors.append(forbidden_field(f"spec.{field}", f"{field} may not be added or removed on resize"))
            continue
        detail = f"{field} may not be renamed or reordered on resize"
        changed = [i for i, name in enumerate(names) if name != old_names[i]]
        field_errors += [forbidden_field(f"spec.{field}[{i}].name", detail) for i in changed]
    return field_errors


def _node_can_resize(pod: v1.Pod) -> bool:
    """Return whether the pod's kubelet supports resizing, which it shows by reporting the resources of running
    containers.
    """
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    running = [s for s in statuses if (s.get("state") or {}).get("running") is not None]
    return not running or running[0].get("resources") is not None


def _validate_container_resize(container: v1.Container, old_container: v1.Container, path: str) -> list[FieldError]:
    """Validate one container's resize: requests and limits cannot be removed."""
    resources = container.get("resources") or {}
    old_resources = old_container.get("resources") or {}
    field_errors: list[FieldError] = []
    for field in ("requests", "limits"):
        if (old_resources.get(field) or {}).keys() - (resources.get(field) or {}).keys():
            field_errors.append(forbidden_field(f"{path}.{field}", f"resource {field} cannot be removed"))
    return field_errors


def _validate_only_cpu_and_memory_changed(new: v1.PodSpec, old: v1.PodSpec) -> list[FieldError]:
    """Validate that containers changed only in CPU and memory, and that no init container would have to restart."""
    field_errors: list[FieldError] = []
    for container, old_container in zip(new["containers"], old["containers"], strict=True):
        if not _is_same(_without_cpu_and_memory(container), _without_cpu_and_memory(old_container)):
            field_errors.append(forbidden_field("spec", "only cpu and memory resources are mutable"))
    pairs = zip(new.get("initContainers") or (), old.get("initContainers") or (), strict=True)
    for i, (container, old_container) in enumerate(pairs):
        path = f"spec.initContainers[{i}]"
        if not _is_same(_without_cpu_and_memory(container), _without_cpu_and_memory(old_container)):
            detail = "only cpu and memory resources for init or sidecar containers are mutable"
            field_errors.append(forbidden_field(path, detail))
        policies = {policy.get("restartPolicy") for policy in container.get("resizePolicy") or ()}
        if "RestartContainer" in policies and not is_sidecar(container) and not _is_same(container, old_container):
            detail = "non-sidecar init containers with a resize policy of RestartContainer cannot be resized"
            field_errors.append(forbidden_field(path, detail))
    return field_errors


def _is_same(container: v1.Container, other: v1.Container) -> bool:
    return semantic_equal(container, other, "core.v1.Container")


def _without_cpu_and_memory(container: v1.Container) -> v1.Container:
    resources = container.get("resources") or {}
    others: v1.ResourceRequirements = {}
    for field in ("limits", "requests"):
        amounts = resources.get(field) or {}
        others[field] = {name: amount for name, amount in amounts.items() if name not in _RESIZABLE}
    return {**container, "resources": resources | others}
