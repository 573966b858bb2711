"""Validation of workload statuses: no count may be negative or exceed the total that it is part of."""

from minik8s.apimachinery import v1
from minik8s.apimachinery.errors import FieldError, invalid_value
from minik8s.apimachinery.meta import ReadOnlyObject

type _Status = v1.DeploymentStatus | v1.ReplicaSetStatus | v1.ReplicationControllerStatus | v1.StatefulSetStatus
type _WithCollisions = v1.Deployment | v1.StatefulSet | v1.DaemonSet


def validate_available_replicas(status: _Status, named: str) -> list[FieldError]:
    """Reject more available than ready replicas. ``named`` is the latter field's name in the message."""
    available = status.get("availableReplicas", 0)
    if available <= status.get("readyReplicas", 0):
        return []
    return [invalid_value("status.availableReplicas", available, f"cannot be greater than {named}")]


def validate_collision_count(new: _WithCollisions, old: _WithCollisions) -> list[FieldError]:
    count = (new.get("status") or {}).get("collisionCount")
    old_count = (old.get("status") or {}).get("collisionCount")
    if old_count is None or (count is not None and count >= old_count):
        return []
    return [invalid_value("status.collisionCount", count or 0, "cannot be decremented")]


def validate_at_most_replicas(status: ReadOnlyObject, *fields: str) -> list[FieldError]:
    replicas = status.get("replicas", 0)
    return [
        invalid_value(f"status.{field}", status.get(field, 0), "cannot be greater than status.replicas")
        for field in fields
        if status.get(field, 0) > replicas
    ]
