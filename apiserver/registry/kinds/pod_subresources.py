"""The pod subresources ``binding``, ``ephemeralcontainers`` and ``resize``, which change fields that a plain update may
not.
"""

from minik8s.apimachinery import errors, meta
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.podresources import qos_class
from minik8s.apiserver.registry import objectmeta
from minik8s.apiserver.registry.kinds._diff import diff
from minik8s.apiserver.registry.kinds.pod_annotations import MIRROR, validate_annotations_update
from minik8s.apiserver.registry.kinds.pod_rules import validate_pod

_RESIZABLE = ("cpu", "memory")


# --- binding ----------------------------------------------------------------------------------------------------


def bind(pod: Object, node: str, annotations: dict[str, str] | None = None, now: str | None = None) -> None:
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


def validate_binding(binding: Object) -> list[FieldError]:
    target = binding.get("target") or {}
    found: list[FieldError] = []
    if target.get("kind", "") not in ("", "Node"):
        found.append(errors.not_supported("target.kind", target["kind"], ("Node", "<empty>")))
    if not target.get("name"):
        found.append(errors.required("target.name"))
    return found


# --- ephemeral containers ---------------------------------------------------------------------------------------


def keep_all_but_ephemeral_containers(new: Object, old: Object) -> None:
    """Reset ``new`` to the stored pod, keeping only the ephemeral containers that the client sent."""
    wanted = (new.get("spec") or {}).get("ephemeralContainers")
    spec = {k: v for k, v in old["spec"].items() if k != "ephemeralContainers"}
    new["spec"] = {**spec, "ephemeralContainers": wanted} if wanted else spec
    new["status"] = old.get("status") or {}
    objectmeta.keep_for_status(new["metadata"], old["metadata"])


def validate_ephemeral_containers_update(new: Object, old: Object) -> list[FieldError]:
    """Validate that ephemeral containers are only added, never changed or removed."""
    annotations = [(pod["metadata"].get("annotations") or {}) for pod in (new, old)]
    if MIRROR in annotations[1]:
        return [forbidden_field("", "static pods do not support ephemeral containers")]
    found = validate_pod(new)
    found += validate_annotations_update(annotations[0], annotations[1], "metadata.annotations")
    wanted = {c.get("name"): c for c in new["spec"].get("ephemeralContainers") or ()}
    path = "spec.ephemeralContainers"
    for container in old["spec"].get("ephemeralContainers") or ():
        name = container.get("name", "")
        if name not in wanted:
            found.append(
                forbidden_field(path, f"existing ephemeral containers {errors.quote(name)} may not be removed\n")
            )
        elif wanted[name] != container:
            changes = diff(container, wanted[name], name)
            detail = f"existing ephemeral containers {errors.quote(name)} may not be changed\n{changes}"
            found.append(forbidden_field(path, detail))
    return found


# --- resize -----------------------------------------------------------------------------------------------------


def keep_all_but_resources(new: Object, old: Object) -> None:
    """Reset ``new`` to the stored pod, keeping only the resources and resize policies that the client sent."""
    sent = new.get("spec") or {}
    spec = dict(old["spec"])
    for field in ("containers", "initContainers"):
        wanted = {c.get("name"): c for c in sent.get(field) or ()}
        if spec.get(field):
            spec[field] = [_resized(c, wanted.get(c.get("name"))) for c in spec[field]]
    new["spec"], new["status"] = spec, old.get("status") or {}
    objectmeta.keep_for_status(new["metadata"], old["metadata"])


def _resized(container: Object, wanted: Object | None) -> Object:
    if wanted is None:
        return container
    kept = {k: v for k, v in container.items() if k not in ("resources", "resizePolicy")}
    return kept | {k: wanted[k] for k in ("resources", "resizePolicy") if k in wanted}


def validate_resize(new: Object, old: Object) -> list[FieldError]:
    """Validate a resize: only CPU and memory may change, and the pod's QoS class must stay the same."""
    found = validate_pod(new)
    if MIRROR in (old["metadata"].get("annotations") or {}):
        return [forbidden_field("", "static pods cannot be resized")]
    if (old["spec"].get("os") or {}).get("name") == "windows":
        return [forbidden_field("", "windows pods cannot be resized")]
    if qos_class(new["spec"]) != qos_class(old["spec"]):
        detail = "Pod QOS Class may not change as a result of resizing"
        found.append(invalid_value("spec", (new.get("status") or {}).get("qosClass", ""), detail))
    if not _node_can_resize(old):
        found.append(forbidden_field("spec", "Pod running on node without support for resize"))
    for field in ("initContainers", "containers"):
        pairs = zip(new["spec"].get(field) or (), old["spec"].get(field) or (), strict=True)
        for i, (container, before) in enumerate(pairs):
            if field == "containers" or container.get("restartPolicy") == "Always":
                found += _resize(container, before, f"spec.{field}[{i}].resources")
    return found + _only_compute(new["spec"], old["spec"])


def _node_can_resize(pod: Object) -> bool:
    """Return whether the pod's kubelet supports resizing, which it shows by reporting the resources of running
    containers.
    """
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    running = [s for s in statuses if (s.get("state") or {}).get("running") is not None]
    return not running or running[0].get("resources") is not None


def _resize(container: Object, before: Object, path: str) -> list[FieldError]:
    """Validate one container's resize: requests and limits cannot be removed."""
    wanted = container.get("resources") or {}
    had = before.get("resources") or {}
    found: list[FieldError] = []
    for field in ("requests", "limits"):
        if (had.get(field) or {}).keys() - (wanted.get(field) or {}).keys():
            found.append(forbidden_field(f"{path}.{field}", f"resource {field} cannot be removed"))
    return found


def _only_compute(new: Object, old: Object) -> list[FieldError]:
    """Validate that containers changed only in CPU and memory, and that init containers other than sidecars did not
    change.
    """
    found: list[FieldError] = []
    for container, before in zip(new["containers"], old["containers"], strict=True):
        if _without_compute(container) != _without_compute(before):
            found.append(forbidden_field("spec", "only cpu and memory resources are mutable"))
    for container, before in zip(new.get("initContainers") or (), old.get("initContainers") or (), strict=True):
        if container.get("restartPolicy") == "Always":
            if _without_compute(container) != _without_compute(before):
                detail = "only cpu and memory resources for sidecar containers are mutable"
                found.append(forbidden_field("spec", detail))
        elif container != before:
            found.append(forbidden_field("spec", "resources for non-sidecar init containers are immutable"))
    return found


def _without_compute(container: Object) -> Object:
    resources = container.get("resources") or {}
    fields = ("limits", "requests")
    rest = {f: {k: v for k, v in (resources.get(f) or {}).items() if k not in _RESIZABLE} for f in fields}
    return {**container, "resources": rest}
