"""Rules for pod specs that apply only to objects without a controller.

Earlier releases ran workloads that break them. Their controllers must still be able to create ReplicaSets, Jobs and
pods, while a new workload is refused as upstream refuses it.
"""

from minik8s.api import podresources
from minik8s.api.validation.resource_rules import is_huge_pages
from minik8s.api.validation.security import containers_with_path
from minik8s.apimachinery import meta, quantity
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value
from minik8s.apimachinery.meta import Object

#: A pod spec with none of these fields breaks no rule here.
_FIELDS = frozenset({"initContainers", "hostUsers", "resources"})


def validate_unless_controlled(obj: Object, spec: Object, path: str) -> list[FieldError]:
    """Validate the pod spec of ``obj``, which is at ``path``."""
    if _FIELDS.isdisjoint(spec) or meta.controller_of(obj) is not None:
        return []
    return _validate_init_resizes(spec, path) + _validate_devices(spec, path) + _validate_pod_resources(spec, path)


def _validate_init_resizes(spec: Object, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for i, container in enumerate(spec.get("initContainers") or ()):
        for j, policy in enumerate(container.get("resizePolicy") or ()):
            if policy.get("restartPolicy") == "RestartContainer" and not podresources.is_sidecar(container):
                field = f"{path}.initContainers[{i}].resizePolicy[{j}].restartPolicy"
                detail = "must not be set to 'RestartContainer' for non-sidecar initContainers"
                errors.append(invalid_value(field, "RestartContainer", detail))
    return errors


def _validate_devices(spec: Object, path: str) -> list[FieldError]:
    if spec.get("hostUsers") is not False:
        return []
    return [
        forbidden_field(f"{container_path}.volumeDevices", "when `hostUsers` is false")
        for container, container_path in containers_with_path(spec, path)
        if container.get("volumeDevices")
    ]


def _validate_pod_resources(spec: Object, path: str) -> list[FieldError]:
    if "resources" not in spec:
        return []
    if (spec.get("os") or {}).get("name") == "windows":
        return [forbidden_field(f"{path}.resources", "may not be set for a windows pod")]
    limits = spec["resources"].get("limits") or {}
    errors: list[FieldError] = []
    for name, total in podresources.of_containers(spec, "limits").items():
        if is_huge_pages(name) and name in limits and quantity.parse(limits[name]) < total:
            detail = f"must be greater than or equal to aggregate container limits of {total}"
            errors.append(invalid_value(f"{path}.resources.limits[{name}]", limits[name], detail))
    return errors
