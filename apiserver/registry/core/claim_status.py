"""Validation of a PersistentVolumeClaim's status. Upstream: ``ValidatePersistentVolumeClaimStatusUpdate``."""

from minik8s.api.validation.resource_rules import validate_amount
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import FieldError, invalid_value, not_supported

_RESIZE_STATES = (
    "ControllerResizeInProgress", "ControllerResizeInfeasible", "NodeResizeInProgress", "NodeResizeInfeasible",
    "NodeResizePending",
)  # fmt: skip


def validate_claim_status(status: v1.PersistentVolumeClaimStatus) -> list[FieldError]:
    """Validate the sizes and resize states, which kubelets write and quotas count."""
    errors: list[FieldError] = []
    for field in ("capacity", "allocatedResources"):
        for name, amount in (status.get(field) or {}).items():
            errors += validate_amount("storage", amount, f"status.{field}[{name}]")
    for field in ("allocatedResourceStatuses", "allocatedResources"):
        for name in status.get(field) or ():
            errors += _validate_resource_name(name, f"status.{field}")
    for name, state in (status.get("allocatedResourceStatuses") or {}).items():
        if state not in _RESIZE_STATES:
            errors.append(not_supported("status.allocatedResourceStatuses", name, _RESIZE_STATES))
    return errors


def _validate_resource_name(name: str, path: str) -> list[FieldError]:
    if problems := names.qualified_name(name):
        return [invalid_value(path, name, problem) for problem in problems]
    is_native = "/" not in name or "kubernetes.io/" in name
    return [not_supported(path, name, ["storage"])] if is_native and name != "storage" else []
