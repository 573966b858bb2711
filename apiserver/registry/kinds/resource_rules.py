"""Validation of resource names and quantities in requests and limits. Upstream: ``validateResourceRequirements``."""

from dataclasses import replace

from minik8s.apimachinery import names, podresources, quantity
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_found_value,
    not_supported,
    required,
)
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resourcequota import is_extended, is_native
from minik8s.apiserver.registry.objectmeta import NON_NEGATIVE

_COMPUTE = ("cpu", "memory", "ephemeral-storage")
_COUNTED = (
    "pods", "services", "replicationcontrollers", "resourcequotas", "secrets", "configmaps", "persistentvolumeclaims",
    "services.nodeports", "services.loadbalancers",
)  # fmt: skip
#: The unprefixed resource names allowed in quotas and in containers.
QUOTA_NAMES = frozenset((
    *_COMPUTE, *(f"{p}.{name}" for p in ("requests", "limits") for name in _COMPUTE), "requests.storage", *_COUNTED,
))  # fmt: skip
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
        return [invalid_value(path, name, p) for p in problems]
    if "/" not in name and name not in _STANDARD and not name.startswith((_HUGE_PAGES, "requests." + _HUGE_PAGES)):
        return [invalid_value(path, name, "must be a standard resource type or fully qualified")]
    return []


def validate_container_resource_name(name: str, path: str) -> list[FieldError]:
    if name in _COMPUTE:
        return []
    found = validate_resource_name(name, path)
    if "/" not in name:
        if not is_huge_pages(name):
            found.append(invalid_value(path, name, "must be a standard resource for containers"))
    elif not is_native(name) and (not is_extended(name) or names.qualified_name("requests." + name)):
        found.append(invalid_value(path, name, "doesn't follow extended resource name standard"))
    return found


def validate_quota_resource_name(name: str, path: str) -> list[FieldError]:
    found = validate_resource_name(name, path)
    if "/" not in name and name not in QUOTA_NAMES and not name.startswith((_HUGE_PAGES, "requests." + _HUGE_PAGES)):
        found.append(invalid_value(path, name, "must be a standard resource for quota"))
    return found


def validate_amount(name: str, amount: str, path: str) -> list[FieldError]:
    """Validate that a quantity is not negative, and is an integer for countable resources."""
    parsed = quantity.parse(amount)
    found = [invalid_value(path, amount, NON_NEGATIVE)] if parsed.unscaled < 0 else []
    if (name in _COUNTED or is_extended(name)) and parsed.milli_value % 1000:
        found.append(invalid_value(path, amount, "must be an integer"))
    return found


def validate_resources(resources: Object, path: str, claims: frozenset[str] = frozenset()) -> list[FieldError]:
    """Validate requests and limits: no request above its limit, and both equal for resources that cannot be
    overcommitted.
    """
    limits = resources.get("limits") or {}
    requests = resources.get("requests") or {}
    found: list[FieldError] = []
    for name, amount in limits.items():
        found += _one(name, amount, f"{path}.limits[{name}]")
    for name, amount in requests.items():
        where = f"{path}.requests[{name}]"
        found += validate_container_resource_name(name, where) + validate_amount(name, amount, where)
        if name in limits:
            larger = quantity.compare(amount, limits[name])
            if larger and not overcommits(name):
                detail = f"must be equal to {name} limit of {limits[name]}"
                found.append(invalid_value(f"{path}.requests", amount, detail))
            elif larger > 0:
                detail = f"must be less than or equal to {name} limit of {limits[name]}"
                found.append(invalid_value(f"{path}.requests", amount, detail))
        elif not overcommits(name):
            found.append(required(f"{path}.limits", "Limit must be set for non overcommitable resources"))
        found += _huge_pages(name, amount, where)
    given = {*limits, *requests}
    if any(map(is_huge_pages, given)) and not given & {"cpu", "memory"}:
        found.append(forbidden_field(path, "HugePages require cpu or memory"))
    if used := resources.get("claims"):
        found += _claims(used, claims, f"{path}.claims")
    return found


def validate_pod_resources(spec: Object, path: str) -> list[FieldError]:
    """Validate a pod's own ``spec.resources``: only CPU, memory and huge pages are allowed, and the amounts must be at
    least what its containers need.
    """
    own = spec["resources"]
    limits = own.get("limits") or {}
    requests = own.get("requests") or {}
    found: list[FieldError] = []
    if own.get("claims"):
        found.append(forbidden_field(f"{path}.claims", "claims cannot be set for Resources at pod-level"))
    for which, amounts in (("limits", limits), ("requests", requests)):
        odd = [name for name in amounts if name not in ("cpu", "memory") and not is_huge_pages(name)]
        found += [not_supported(f"{path}.{which}[{name}]", name, ("cpu", _HUGE_PAGES, "memory")) for name in odd]
    if found:
        return found
    found = validate_resources({"limits": limits, "requests": requests}, path)
    for name, amount in podresources.of_containers(spec, "requests").items():
        if name in requests and quantity.parse(requests[name]) < amount:
            detail = f"must be greater than or equal to aggregate container requests of {amount}"
            found.append(invalid_value(f"{path}.requests[{name}]", requests[name], detail))
    for i, container in enumerate(spec.get("containers") or ()):
        for name, text in ((container.get("resources") or {}).get("limits") or {}).items():
            if name in limits and quantity.compare(text, limits[name]) > 0:
                detail = f"must be less than or equal to pod limits of {limits[name]}"
                found.append(invalid_value(f"{path}.containers[{i}][{name}].limits", text, detail))
    return found


def _one(name: str, amount: str, path: str) -> list[FieldError]:
    found = validate_container_resource_name(name, path)
    return found + validate_amount(name, amount, path) + _huge_pages(name, amount, path)


def _huge_pages(name: str, amount: str, path: str) -> list[FieldError]:
    """Validate that a huge pages quantity is a multiple of the page size."""
    if not is_huge_pages(name):
        return []
    try:
        page = quantity.parse(name.removeprefix(_HUGE_PAGES)).value
    except ValueError:
        page = 0
    if page > 0 and quantity.value(amount) % page == 0:
        return []
    return [invalid_value(path, amount, f"{amount} is not positive integer multiple of {name}")]


def _claims(claims: list[Object], known: frozenset[str], path: str) -> list[FieldError]:
    """Validate that a container's resource claims are among those that its pod declares."""
    found: list[FieldError] = []
    seen: set[str] = set()
    in_part: set[str] = set()
    missing = "must be one of the names in pod.spec.resourceClaims"
    missing += ": " + ", ".join(sorted(known)) if known else " which is empty"
    for i, claim in enumerate(claims):
        where = f"{path}[{i}]"
        name = claim.get("name", "")
        request = claim.get("request", "")
        if not name:
            found.append(required(where))
            continue
        if request:
            found += [invalid_value(f"{where}.request", request, p) for p in names.dns1123_label(request)]
        key = f"{name}/{request}" if request else name
        overlaps = not request and name in in_part
        if name in seen or key in seen or overlaps:
            found.append(duplicate(where, name if name in seen or overlaps else key))
        seen.add(key)
        in_part.update([name] if request else [])
        if name not in known:
            found.append(replace(not_found_value(where, name), detail=missing))
    return found
