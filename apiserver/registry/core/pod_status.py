"""Validation of pod status updates. Upstream: ``ValidatePodStatusUpdate``."""

from typing import Literal

from minik8s.api.restarts import could_restart_all, restarts
from minik8s.api.validation.address_rules import validate_ip
from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.objectmeta import IMMUTABLE, NON_NEGATIVE
from minik8s.api.validation.pod_annotations import validate_annotations, validate_annotations_update
from minik8s.apimachinery import meta, names, v1
from minik8s.apimachinery.errors import FieldError, duplicate, forbidden_field, invalid_value
from minik8s.apiserver.registry.core.container_status import validate_container_reports

_BUILT_IN_CONDITIONS = ("PodScheduled", "Ready", "Initialized")


type _StatusList = Literal["containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"]


def validate_pod_status(new: v1.Pod, old: v1.Pod) -> list[FieldError]:
    """Validate the new status of a pod against its old status and spec."""
    status = new.get("status") or {}
    old_status = old.get("status") or {}
    spec = old.get("spec") or {}
    errors = _validate_changed_annotations(new, old)
    errors += _validate_conditions(status.get("conditions") or [])
    nominated = status.get("nominatedNodeName", "")
    if nominated and nominated != old_status.get("nominatedNodeName"):
        problems = names.dns1123_subdomain(nominated)
        errors += [invalid_value("status.nominatedNodeName", nominated, problem) for problem in problems]
        if spec.get("nodeName"):
            detail = "may not be set on pods that are already bound to a node"
            errors.append(forbidden_field("status.nominatedNodeName", detail))
    if status.get("observedGeneration", 0) < 0:
        errors.append(invalid_value("status.observedGeneration", status["observedGeneration"], NON_NEGATIVE))
    if status.get("qosClass") != old_status.get("qosClass") and old_status.get("qosClass"):
        errors.append(invalid_value("status.qosClass", status.get("qosClass", ""), IMMUTABLE))

    policy = spec.get("restartPolicy", "Always")
    if not could_restart_all(spec):
        errors += _validate_state_transitions(
            status, old_status, "containerStatuses", policy, spec.get("containers") or []
        )
        errors += _validate_state_transitions(
            status, old_status, "initContainerStatuses", policy, spec.get("initContainers") or []
        )
    errors += _validate_state_transitions(status, old_status, "ephemeralContainerStatuses", "Never", [])
    errors += _validate_claim_statuses(status.get("resourceClaimStatuses") or [], spec)
    errors += validate_container_reports(status, spec)
    errors += _validate_addresses(status, old_status, "podIPs")
    host_ips = status.get("hostIPs") or []
    if host_ips and host_ips[0].get("ip") != status.get("hostIP", ""):
        errors.append(invalid_value("status.hostIPs[0].ip", host_ips[0].get("ip", ""), "must be equal to `hostIP`"))
    return errors + _validate_addresses(status, old_status, "hostIPs")


def _validate_changed_annotations(new: v1.Pod, old: v1.Pod) -> list[FieldError]:
    """Validate annotations as in any update, so that a kubelet cannot turn a pod into a mirror pod, or back."""
    annotations = meta.annotations(new)
    old_annotations = meta.annotations(old)
    if annotations == old_annotations:
        return []
    errors = validate_annotations_update(annotations, old_annotations, "metadata.annotations")
    return errors + validate_annotations(annotations, old.get("spec") or {}, "metadata.annotations")


def _validate_conditions(conditions: list[v1.Condition]) -> list[FieldError]:
    """Validate the types and generations of a pod's conditions, with upstream's error paths."""
    errors: list[FieldError] = []
    for i, condition in enumerate(conditions):
        kind = condition.get("type", "")
        if "observedGeneration" in condition and condition["observedGeneration"] < 0:
            path = f"status.conditions[{i}].observedGeneration"
            errors.append(invalid_value(path, condition["observedGeneration"], NON_NEGATIVE))
        if kind not in _BUILT_IN_CONDITIONS:
            for problem in names.qualified_name(kind):
                errors.append(invalid_value(f"status.conditions[{i}].Type", kind, problem))
    return errors


def _validate_state_transitions(
    status: v1.PodStatus, old_status: v1.PodStatus, field: _StatusList, policy: str, containers: list[v1.Container]
) -> list[FieldError]:
    """Reject a status update in which a terminated container is no longer terminated, unless its restart policy
    restarts it.

    ``field`` names the status list to compare, such as ``containerStatuses``; ``policy`` is the pod's restart
    policy.
    """
    errors: list[FieldError] = []
    not_terminated = {c.get("name") for c in status.get(field) or () if "terminated" not in (c.get("state") or {})}
    specs = {c["name"]: c for c in containers}
    for i, container in enumerate(old_status.get(field) or ()):
        terminated = (container.get("state") or {}).get("terminated")
        name = container.get("name")
        if terminated is None or name not in not_terminated:
            continue
        if not restarts(specs.get(name or "", {}), policy, terminated.get("exitCode", 0)):
            detail = "may not be transitioned to non-terminated state"
            errors.append(forbidden_field(f"status.{field}[{i}].state", detail))
    return errors


def _validate_claim_statuses(statuses: list[v1.PodResourceClaimStatus], spec: v1.PodSpec) -> list[FieldError]:
    declared = {c.get("name") for c in spec.get("resourceClaims") or ()}
    claim_names = [s.get("name", "") for s in statuses]
    is_duplicate = repeated(claim_names)
    errors: list[FieldError] = []
    for i, status in enumerate(statuses):
        name_path = f"status.resourceClaimStatuses[{i}].name"
        if claim_names[i] not in declared:
            detail = "must match the name of an entry in `spec.resourceClaims`"
            errors.append(invalid_value(name_path, claim_names[i], detail))
        if is_duplicate[i]:
            errors.append(duplicate(name_path, claim_names[i]))
        if (claim := status.get("resourceClaimName")) is not None:
            claim_path = f"status.resourceClaimStatuses[{i}].resourceClaimName"
            errors += [invalid_value(claim_path, claim, problem) for problem in names.dns1123_subdomain(claim)]
    return errors


def _validate_addresses(
    status: v1.PodStatus, old_status: v1.PodStatus, field: Literal["podIPs", "hostIPs"]
) -> list[FieldError]:
    """Validate pod or host IPs: well-formed, and at most one per family. Addresses already stored may stay."""
    addresses = [a.get("ip", "") for a in status.get(field) or ()]
    old_addresses = {a.get("ip", "") for a in old_status.get(field) or ()}
    errors: list[FieldError] = []
    for i, address in enumerate(addresses):
        if address not in old_addresses:
            errors += validate_ip(address, f"status.{field}[{i}]")
    families = {":" in a for a in addresses}
    if len(addresses) > len(families):
        detail = "may specify no more than one IP for each IP family"
        errors.append(invalid_value(f"status.{field}", [{"IP": a} for a in addresses], detail))
    return errors
