"""Validation of pod status updates. Upstream: ``ValidatePodStatusUpdate``."""

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import FieldError, duplicate, forbidden_field, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.restarts import could_restart_all, restarts
from minik8s.apiserver.registry.address_rules import validate_ip
from minik8s.apiserver.registry.duplicates import repeated
from minik8s.apiserver.registry.objectmeta import IMMUTABLE

_BUILT_IN_CONDITIONS = ("PodScheduled", "Ready", "Initialized")


def validate_pod_status(new: Object, old: Object) -> list[FieldError]:
    status = new.get("status") or {}
    before = old.get("status") or {}
    spec = old.get("spec") or {}
    found = _conditions(status.get("conditions") or [])
    nominated = status.get("nominatedNodeName", "")
    if nominated and nominated != before.get("nominatedNodeName"):
        problems = names.dns1123_subdomain(nominated)
        found += [invalid_value("status.nominatedNodeName", nominated, p) for p in problems]
    if status.get("qosClass") != before.get("qosClass") and before.get("qosClass"):
        found.append(invalid_value("status.qosClass", status.get("qosClass", ""), IMMUTABLE))
    policy = spec.get("restartPolicy", "Always")
    if not could_restart_all(spec):
        found += _transitions(status, before, "containerStatuses", policy, spec.get("containers") or [])
        found += _transitions(status, before, "initContainerStatuses", policy, spec.get("initContainers") or [])
    found += _transitions(status, before, "ephemeralContainerStatuses", "Never", [])
    found += _claims(status.get("resourceClaimStatuses") or [], spec)
    found += _addresses(status, before, "podIPs")
    hosts = status.get("hostIPs") or []
    if hosts and hosts[0].get("ip") != status.get("hostIP", ""):
        found.append(invalid_value("status.hostIPs[0].ip", hosts[0].get("ip", ""), "must be equal to `hostIP`"))
    return found + _addresses(status, before, "hostIPs")


def _conditions(conditions: list[Object]) -> list[FieldError]:
    """Validate the types of a pod's conditions, with upstream's error paths."""
    found: list[FieldError] = []
    for i, condition in enumerate(conditions):
        kind = condition.get("type", "")
        if kind not in _BUILT_IN_CONDITIONS:
            found += [invalid_value(f"metadata.conditions[{i}].Type", kind, p) for p in names.qualified_name(kind)]
    return found


def _transitions(status: Object, before: Object, field: str, policy: str, containers: list[Object]) -> list[FieldError]:
    """Reject a status update in which a terminated container is no longer terminated, unless its restart policy
    restarts it.

    ``field`` names the status list to compare, such as ``containerStatuses``; ``policy`` is the pod's restart
    policy.
    """
    found: list[FieldError] = []
    alive = {c.get("name") for c in status.get(field) or () if "terminated" not in (c.get("state") or {})}
    specs = {c["name"]: c for c in containers}
    for i, container in enumerate(before.get(field) or ()):
        terminated = (container.get("state") or {}).get("terminated")
        name = container.get("name")
        if terminated is None or name not in alive:
            continue
        if not restarts(specs.get(name, {}), policy, terminated.get("exitCode", 0)):
            detail = "may not be transitioned to non-terminated state"
            found.append(forbidden_field(f"status.{field}[{i}].state", detail))
    return found


def _claims(statuses: list[Object], spec: Object) -> list[FieldError]:
    known = {c.get("name") for c in spec.get("resourceClaims") or ()}
    given = [s.get("name", "") for s in statuses]
    again = repeated(given)
    found: list[FieldError] = []
    for i, status in enumerate(statuses):
        where = f"status.resourceClaimStatuses[{i}].name"
        if given[i] not in known:
            detail = "must match the name of an entry in `spec.resourceClaims`"
            found.append(invalid_value(where, given[i], detail))
        if again[i]:
            found.append(duplicate(where, given[i]))
        if claim := status.get("resourceClaimName"):
            found += [invalid_value(where, claim, p) for p in names.dns1123_subdomain(claim)]
    return found


def _addresses(status: Object, before: Object, field: str) -> list[FieldError]:
    """Validate pod or host IPs: well-formed, and at most one per family. Previously reported addresses are tolerated."""
    addresses = [a.get("ip", "") for a in status.get(field) or ()]
    known = {a.get("ip", "") for a in before.get(field) or ()}
    found: list[FieldError] = []
    for i, address in enumerate(addresses):
        if address not in known:
            found += validate_ip(address, f"status.{field}[{i}]")
    families = {":" in a for a in addresses}
    if len(addresses) > 1 and (len(addresses) > 2 or len(families) < 2):
        detail = "may specify no more than one IP for each IP family"
        found.append(invalid_value(f"status.{field}", [{"IP": a} for a in addresses], detail))
    return found
