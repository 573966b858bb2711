"""Validation of the users and devices that a pod's status reports. Part of upstream's ``ValidatePodStatusUpdate``."""

from collections.abc import Iterator

from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.security import MAX_ID
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
    too_long,
)

_LISTS = {
    "containerStatuses": "containers",
    "initContainerStatuses": "initContainers",
    "ephemeralContainerStatuses": "ephemeralContainers",
}
_HEALTH = ("Healthy", "Unhealthy", "Unknown")
_MAX_MESSAGE = 1024


def validate_container_reports(status: v1.PodStatus, spec: v1.PodSpec) -> Iterator[FieldError]:
    for field, spec_field in _LISTS.items():
        containers = {container["name"]: container for container in spec.get(spec_field) or ()}
        for i, reported in enumerate(status.get(field) or ()):
            if (user := (reported.get("user") or {}).get("linux")) is not None:
                yield from _validate_user(user, spec, f"status.{field}[{i}].user.linux")
            if allocated := reported.get("allocatedResourcesStatus"):
                path = f"status.{field}[{i}].allocatedResourcesStatus"
                if spec_field == "ephemeralContainers":
                    yield forbidden_field(path, "must not be specified in container status")
                    continue
                for j, resource in enumerate(allocated):
                    yield from _validate_resource(resource, containers.get(reported.get("name", "")), f"{path}[{j}]")
    if "extendedResourceClaimStatus" in status:
        yield from _validate_claim(status["extendedResourceClaimStatus"], spec, "status.extendedResourceClaimStatus")


def _validate_user(user: v1.LinuxContainerUser, spec: v1.PodSpec, path: str) -> Iterator[FieldError]:
    if (spec.get("os") or {}).get("name") == "windows":
        yield forbidden_field(path, "cannot be set for a windows pod")
        return
    groups = {f"supplementalGroups[{i}]": group for i, group in enumerate(user.get("supplementalGroups") or ())}
    for field, number in {"uid": user.get("uid", 0), "gid": user.get("gid", 0), **groups}.items():
        if not 0 <= number <= MAX_ID:
            yield invalid_value(f"{path}.{field}", number, names.between(0, MAX_ID))


def _validate_resource(resource: v1.ResourceStatus, container: v1.Container | None, path: str) -> Iterator[FieldError]:
    name = resource.get("name", "")
    if container is not None and name.startswith("claim:"):
        claims = (container.get("resources") or {}).get("claims") or ()
        if name not in (f"claim:{claim['name']}/{claim.get('request', '')}".removesuffix("/") for claim in claims):
            form = "'claim:<claimName>/<request>' or 'claim:<claimName>' if request is empty"
            yield invalid_value(
                f"{path}.name", name, f"must match one of the container's resource claims in a format {form}"
            )
    elif container is not None and name not in _requests(container):
        yield invalid_value(f"{path}.name", name, "must match one of the container's resource requests")
    devices = resource.get("resources") or []
    is_duplicate = repeated([device.get("resourceID", "") for device in devices])
    for i, device in enumerate(devices):
        if device.get("health") not in _HEALTH:
            yield not_supported(f"{path}.resources[{i}].health", device.get("health", ""), _HEALTH)
        if device.get("message") == "":
            yield required(f"{path}.resources[{i}].message", "must be non-empty if specified")
        elif len(device.get("message", "").encode()) > _MAX_MESSAGE:
            yield too_long(f"{path}.resources[{i}].message", _MAX_MESSAGE)
        if is_duplicate[i]:
            yield duplicate(f"{path}.resources[{i}].resourceID", device.get("resourceID", ""))


def _validate_claim(claim: v1.PodExtendedResourceClaimStatus, spec: v1.PodSpec, path: str) -> Iterator[FieldError]:
    containers = {each["name"]: each for field in ("initContainers", "containers") for each in spec.get(field) or ()}
    fields = ("containerName", "resourceName", "requestName")
    mappings = [tuple(mapping.get(field, "") for field in fields) for mapping in claim.get("requestMappings") or ()]
    if not mappings:
        yield required(f"{path}.requestMappings", "at least one request mapping is required")
    for i, (mapping, is_duplicate) in enumerate(zip(mappings, repeated(mappings), strict=True)):
        container, resource, request = mapping
        item = f"{path}.requestMappings[{i}]"
        if container not in containers:
            detail = "must match the name of an entry in spec.initContainers.name or spec.containers.name"
            yield invalid_value(f"{item}.containerName", container, detail)
        elif resource not in _requests(containers[container]):
            lists = "spec.initContainers.resources.requests or spec.containers.resources.requests"
            yield invalid_value(
                f"{item}.resourceName", resource, f"must match the extended resource name of an entry in {lists}"
            )
        yield from (invalid_value(f"{path}.requestName", request, problem) for problem in names.dns1123_label(request))
        if is_duplicate:
            yield from (duplicate(f"{item}.{field}", value) for field, value in zip(fields, mapping, strict=True))
    if name := claim.get("resourceClaimName"):
        yield from (invalid_value(f"{path}.resourceClaimName", name, p) for p in names.dns1123_subdomain(name))
    else:
        yield required(f"{path}.resourceClaimName")


def _requests(container: v1.Container) -> dict[str, str]:
    return (container.get("resources") or {}).get("requests") or {}
