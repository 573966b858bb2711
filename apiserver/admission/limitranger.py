"""The LimitRanger plugin: applies the default requests and limits of a namespace's LimitRanges, and enforces their
bounds.

Upstream: ``plugin/pkg/admission/limitranger``.
"""

from typing import Any, Literal, override

from minik8s.api.podresources import pod_limits, pod_requests
from minik8s.apimachinery import errors, meta, quantity, v1
from minik8s.apimachinery.quantity import Quantity
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.lister import Lister

type Amounts = dict[str, str]
ANNOTATION = "kubernetes.io/limit-ranger"


class LimitRanger(Plugin):
    resources = frozenset({"pods", "persistentvolumeclaims"})

    def __init__(self, limit_ranges: Lister[v1.LimitRange]) -> None:
        self._limit_ranges = limit_ranges

    @override
    async def admit(self, attributes: Attributes[Any]) -> None:
        if not _applies(attributes) or attributes.resource.plural != "pods":
            return
        for limit_range in self._limit_ranges.list(attributes.namespace):
            assert attributes.obj is not None, "an object is created or updated"
            apply_defaults(attributes.obj, limit_range)

    @override
    async def validate(self, attributes: Attributes[Any]) -> None:
        if not _applies(attributes):
            return
        for limit_range in self._limit_ranges.list(attributes.namespace):
            assert attributes.obj is not None, "an object is created or updated"
            find_violations = violations_of_pod if attributes.resource.plural == "pods" else violations_of_claim
            violations = find_violations(attributes.obj, limit_range)
            if violations:
                raise attributes.forbidden(errors.aggregate(violations))


def _applies(attributes: Attributes[Any]) -> bool:
    """Return whether LimitRanges apply to the request: to pods at creation and resize, and to claims also on update."""
    resource = attributes.resource
    operation = attributes.operation
    # A claim that is being deleted must be able to lose its finalizers, whatever limits came after it.
    if resource.group or (attributes.old is not None and meta.is_deleting(attributes.old)):
        return False
    if resource.plural == "pods":
        return (operation == "CREATE" and not attributes.subresource) or attributes.resource_path == "pods/resize"
    return resource.plural == "persistentvolumeclaims" and not attributes.subresource


# --- defaults ---------------------------------------------------------------------------------------------------


def apply_defaults(pod: v1.Pod, limit_range: v1.LimitRange) -> None:
    """Set the requests and limits that a pod's containers omit, and record that in the pod's annotation."""
    limits: Amounts = {}
    requests: Amounts = {}
    for item in _items(limit_range):
        if item.get("type") == "Container":
            requests.update(item.get("defaultRequest") or {})
            limits.update(item.get("default") or {})
    notes: list[str] = []
    for field, kind in (("containers", "container"), ("initContainers", "init container")):
        for container in pod["spec"].get(field) or ():
            for section in ("requests", "limits"):
                added = _add_missing(container, section, requests if section == "requests" else limits)
                if added:
                    notes.append(
                        f"{', '.join(sorted(added))} {section.removesuffix('s')} for {kind} {container.get('name', '')}"
                    )
    if notes:
        annotations = pod["metadata"].setdefault("annotations", {})
        annotations[ANNOTATION] = "LimitRanger plugin set: " + "; ".join(notes)


def _add_missing(container: v1.Container, section: Literal["requests", "limits"], amounts: Amounts) -> list[str]:
    """Add the amounts that a container's ``requests`` or ``limits`` lack, and return their names."""
    if not amounts:
        return []
    existing = container.setdefault("resources", {}).setdefault(section, {})
    added = [name for name in amounts if name not in existing]
    for name in added:
        existing[name] = amounts[name]
    return added


# --- bounds -----------------------------------------------------------------------------------------------------


def violations_of_pod(pod: v1.Pod, limit_range: v1.LimitRange) -> list[str]:
    """Return a message for each bound of the LimitRange that the pod violates."""
    spec = pod["spec"]
    violations: list[str] = []
    for item in _items(limit_range):
        if item.get("type") == "Container":
            for container in (*(spec.get("containers") or ()), *(spec.get("initContainers") or ())):
                resources = container.get("resources") or {}
                violations += _bound_violations(
                    item, _parse_amounts(resources.get("requests")), _parse_amounts(resources.get("limits"))
                )
        elif item.get("type") == "Pod":
            without_overhead = {"spec": {**spec, "overhead": None}}
            violations += _bound_violations(item, pod_requests(without_overhead), pod_limits(without_overhead))
    return violations


def violations_of_claim(claim: v1.PersistentVolumeClaim, limit_range: v1.LimitRange) -> list[str]:
    requests = _parse_amounts(((claim.get("spec") or {}).get("resources") or {}).get("requests"))
    violations: list[str | None] = []
    for item in _items(limit_range):
        if item.get("type") == "PersistentVolumeClaim":
            violations += [_check_minimum(item, name, Quantities(requests, {})) for name in item.get("min") or ()]
            violations += [_check_maximum_request(item, name, requests) for name in item.get("max") or ()]
    return [text for text in violations if text]


class Quantities:
    """The resource requests and limits of a container or pod."""

    __slots__ = ("limits", "requests")

    def __init__(self, requests: dict[str, Quantity], limits: dict[str, Quantity]) -> None:
        self.requests = requests
        self.limits = limits


def _items(limit_range: v1.LimitRange) -> list[v1.LimitRangeItem]:
    return (limit_range.get("spec") or {}).get("limits") or []


def _parse_amounts(amounts: Amounts | None) -> dict[str, Quantity]:
    return {name: quantity.parse(amount) for name, amount in (amounts or {}).items()}


def _bound_violations(item: v1.LimitRangeItem, requests: dict[str, Quantity], limits: dict[str, Quantity]) -> list[str]:
    usage = Quantities(requests, limits)
    violations = [_check_minimum(item, name, usage) for name in item.get("min") or ()]
    violations += [_check_maximum(item, name, usage) for name in item.get("max") or ()]
    violations += [_check_ratio(item, name, usage) for name in item.get("maxLimitRequestRatio") or ()]
    return [text for text in violations if text]


def _check_minimum(item: v1.LimitRangeItem, name: str, usage: Quantities) -> str | None:
    enforced = quantity.parse(item["min"][name])
    rule = f"minimum {name} usage per {item['type']} is {enforced}"
    request = usage.requests.get(name)
    limit = usage.limits.get(name)
    if request is None:
        return f"{rule}.  No request is specified"
    if request < enforced:
        return f"{rule}, but request is {request}"
    if limit is not None and limit < enforced:
        return f"{rule}, but limit is {limit}"
    return None


def _check_maximum(item: v1.LimitRangeItem, name: str, usage: Quantities) -> str | None:
    enforced = quantity.parse(item["max"][name])
    rule = f"maximum {name} usage per {item['type']} is {enforced}"
    request = usage.requests.get(name)
    limit = usage.limits.get(name)
    if limit is None:
        return f"{rule}.  No limit is specified"
    if limit > enforced:
        return f"{rule}, but limit is {limit}"
    if request is not None and request > enforced:
        return f"{rule}, but request is {request}"
    return None


def _check_maximum_request(item: v1.LimitRangeItem, name: str, requests: dict[str, Quantity]) -> str | None:
    """Check a claim's request against the maximum; claims have no limits to check."""
    enforced = quantity.parse(item["max"][name])
    rule = f"maximum {name} usage per {item['type']} is {enforced}"
    request = requests.get(name)
    if request is None:
        return f"{rule}.  No request is specified"
    return f"{rule}, but request is {request}" if request > enforced else None


def _check_ratio(item: v1.LimitRangeItem, name: str, usage: Quantities) -> str | None:
    enforced = quantity.parse(item["maxLimitRequestRatio"][name])
    rule = f"{name} max limit to request ratio per {item['type']} is {enforced}"
    request = usage.requests.get(name)
    limit = usage.limits.get(name)
    if request is None or not request.unscaled:
        return f"{rule}, but no request is specified or request is 0"
    if limit is None or not limit.unscaled:
        return f"{rule}, but no limit is specified or limit is 0"
    observed = limit.milli_value / request.milli_value
    return f"{rule}, but provided ratio is {observed:f}" if observed * 1000 > enforced.milli_value else None
