"""Validation of resource names and quantities in requests and limits. Upstream: ``validateResourceRequirements``."""

from dataclasses import replace

from minik8s.api import podresources
from minik8s.api.resourcequota import is_extended, is_native
from minik8s.api.validation.objectmeta import NON_NEGATIVE
from minik8s.apimachinery import names, quantity, v1
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_found_value,
    not_supported,
    required,
)

_COMPUTE = ("cpu", "memory", "ephemeral-storage")
_COUNTED = (
    "pods", "services", "replicationcontrollers", "resourcequotas", "secrets", "configmaps", "persistentvolumeclaims",
    "services.nodeports", "services.loadbalancers",
)  # fmt: skip
#: The unprefixed resource names allowed in quotas and in containers.
QUOTA_NAMES = frozenset(
    (
        *_COMPUTE,
        *(f"requests.{name}" for name in _COMPUTE),
        *(f"limits.{name}" for name in _COMPUTE),
        "requests.storage",
        *_COUNTED,
    )
)
_STANDARD = QUOTA_NAMES | {"storage"}
_HUGE_PAGES = "hugepages-"


def is_huge_pages(name: str) -> bool:
    return name.startswith(_HUGE_PAGES)


def overcommits(name: str) -> bool:
    """Return whether a resource may be overcommitted, that is, have a request below its limit."""
    return is_native(name) and not is_huge_pages(name)


def validate_resource_name(name: str, path: str) -> list[FieldError]:
    problems = names.qualified_name(name)
    if problems:
        return [invalid_value(path, name, problem) for problem in problems]
    if "/" not in name and name not in _STANDARD and not name.startswith((_HUGE_PAGES, "requests." + _HUGE_PAGES)):
        return [invalid_value(path, name, "must be a standard resource type or fully qualified")]
    return []


def validate_container_resource_name(name: str, path: str) -> list[FieldError]:
    if name in _COMPUTE:
        return []
    errors = validate_resource_name(name, path)
    if "/" not in name:
        if not is_huge_pages(name):
            errors.append(invalid_value(path, name, "must be a standard resource for containers"))
    elif not is_native(name) and (not is_extended(name) or names.qualified_name("requests." + name)):
        errors.append(invalid_value(path, name, "doesn't follow extended resource name standard"))
    return errors


def validate_quota_resource_name(name: str, path: str) -> list[FieldError]:
    errors = validate_resource_name(name, path)
    if "/" not in name and name not in QUOTA_NAMES and not name.startswith((_HUGE_PAGES, "requests." + _HUGE_PAGES)):
        errors.append(invalid_value(path, name, "must be a standard resource for quota"))
    return errors


def validate_amount(name: str, amount: str, path: str) -> list[FieldError]:
    """Validate that a quantity is not negative, and is an integer for countable resources."""
    parsed = quantity.parse(amount)
    errors = [invalid_value(path, amount, NON_NEGATIVE)] if parsed.unscaled < 0 else []
    if (name in _COUNTED or is_extended(name)) and parsed.milli_value % 1000:
        errors.append(invalid_value(path, amount, "must be an integer"))
    return errors


def validate_resources(
    resources: v1.ResourceRequirements, path: str, claims: frozenset[str] = frozenset()
) -> list[FieldError]:
    """Validate requests and limits: no request above its limit, and both equal for resources that cannot be
    overcommitted.
    """
    limits = resources.get("limits") or {}
    requests = resources.get("requests") or {}
    errors: list[FieldError] = []
    for name, amount in limits.items():
        errors += _validate_limit(name, amount, f"{path}.limits[{name}]")
    for name, amount in requests.items():
        item_path = f"{path}.requests[{name}]"
        errors += validate_container_resource_name(name, item_path) + validate_amount(name, amount, item_path)
        if name in limits:
            comparison = quantity.compare(amount, limits[name])
            if comparison and not overcommits(name):
                detail = f"must be equal to {name} limit of {limits[name]}"
                errors.append(invalid_value(f"{path}.requests", amount, detail))
            elif comparison > 0:
                detail = f"must be less than or equal to {name} limit of {limits[name]}"
                errors.append(invalid_value(f"{path}.requests", amount, detail))
        elif not overcommits(name):
            errors.append(required(f"{path}.limits", "Limit must be set for non overcommitable resources"))
        errors += _validate_huge_pages(name, amount, item_path)

    resource_names = {*limits, *requests}
    if any(map(is_huge_pages, resource_names)) and not resource_names & {"cpu", "memory"}:
        errors.append(forbidden_field(path, "HugePages require cpu or memory"))
    if claim_refs := resources.get("claims"):
        errors += _validate_claims(claim_refs, claims, f"{path}.claims")
    return errors


def validate_pod_resources(spec: v1.PodSpec, path: str) -> list[FieldError]:
    """Validate a pod's own ``spec.resources``: only CPU, memory and huge pages are allowed, and the amounts must be at
    least what its containers need.
    """
    pod_resources = spec["resources"]
    limits = pod_resources.get("limits") or {}
    requests = pod_resources.get("requests") or {}
    errors: list[FieldError] = []
    if pod_resources.get("claims"):
        errors.append(forbidden_field(f"{path}.claims", "claims cannot be set for Resources at pod-level"))
    for field, amounts in (("limits", limits), ("requests", requests)):
        unsupported = [name for name in amounts if name not in ("cpu", "memory") and not is_huge_pages(name)]
        errors += [
            not_supported(f"{path}.{field}[{name}]", name, ("cpu", _HUGE_PAGES, "memory")) for name in unsupported
        ]
    if errors:
        return errors

    errors = validate_resources({"limits": limits, "requests": requests}, path)
    for name, amount in podresources.of_containers(spec, "requests").items():
        if name in requests and quantity.parse(requests[name]) < amount:
            detail = f"must be greater than or equal to aggregate container requests of {amount}"
            errors.append(invalid_value(f"{path}.requests[{name}]", requests[name], detail))
    for i, container in enumerate(spec.get("containers") or ()):
        for name, text in ((container.get("resources") or {}).get("limits") or {}).items():
            if name in limits and quantity.compare(text, limits[name]) > 0:
                detail = f"must be less than or equal to pod limits of {limits[name]}"
                errors.append(invalid_value(f"{path}.containers[{i}][{name}].limits", text, detail))
    return errors


def _validate_limit(name: str, amount: str, path: str) -> list[FieldError]:
    errors = validate_container_resource_name(name, path)
    return errors + validate_amount(name, amount, path) + _validate_huge_pages(name, amount, path)


def _validate_huge_pages(name: str, amount: str, path: str) -> list[FieldError]:
    """Validate that a huge pages quantity is a multiple of the page size."""
    if not is_huge_pages(name):
        return []
    try:
        page_size = quantity.parse(name.removeprefix(_HUGE_PAGES)).value
    except ValueError:
        page_size = 0
    if page_size > 0 and quantity.value(amount) % page_size == 0:
        return []
    return [invalid_value(path, amount, f"{amount} is not positive integer multiple of {name}")]


def _validate_claims(claims: list[v1.ContainerResourceClaim], declared: frozenset[str], path: str) -> list[FieldError]:
    """Validate that a container's resource claims are among those that its pod declares."""
    errors: list[FieldError] = []
    seen: set[str] = set()
    used_by_request: set[str] = set()
    not_found_detail = "must be one of the names in pod.spec.resourceClaims"
    not_found_detail += ": " + ", ".join(sorted(declared)) if declared else " which is empty"
    for i, claim in enumerate(claims):
        item_path = f"{path}[{i}]"
        name = claim.get("name", "")
        request = claim.get("request", "")
        if not name:
            errors.append(required(item_path))
            continue
        if request:
            for problem in names.dns1123_label(request):
                errors.append(invalid_value(f"{item_path}.request", request, problem))

        key = f"{name}/{request}" if request else name
        # A reference to a whole claim overlaps with a reference to any of its requests.
        if name in seen or (not request and name in used_by_request):
            errors.append(duplicate(item_path, name))
        elif key in seen:
            errors.append(duplicate(item_path, key))
        seen.add(key)
        if request:
            used_by_request.add(name)
        if name not in declared:
            errors.append(replace(not_found_value(item_path, name), detail=not_found_detail))
    return errors
