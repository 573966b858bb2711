"""Finds the ReplicaSet that holds a Deployment's current template. Upstream: ``FindNewReplicaSet``."""

from minik8s.apimachinery import meta, v1
from minik8s.controllers.deployment import revision, strategy, template


def creation_order(rs: v1.ReplicaSet) -> tuple[str, str]:
    return rs["metadata"].get("creationTimestamp") or "~", meta.name(rs)


def find_new_set(deployment: v1.Deployment, replica_sets: list[v1.ReplicaSet]) -> v1.ReplicaSet | None:
    """Return the ReplicaSet with the Deployment's template, if any. Of several duplicates it is the oldest."""
    wanted = deployment["spec"]["template"]
    matching = [rs for rs in replica_sets if template.stands_for(rs, rs["spec"]["template"], wanted)]
    if len(matching) <= 1:
        return matching[0] if matching else None
    # Earlier releases made a ReplicaSet for each notation of an amount. The pods stay with the one that was used last.
    last_used = max(matching, key=revision.number_of)["spec"]["template"]
    duplicates = [rs for rs in matching if template.equal_as_text(rs["spec"]["template"], last_used)]
    return min(duplicates, key=creation_order)


def find_set_to_alias(deployment: v1.Deployment, replica_sets: list[v1.ReplicaSet]) -> v1.ReplicaSet | None:
    """Return the ReplicaSet that an earlier release took for the new one, although its template differs in an empty
    object. It needs ``template.ALIAS_ANNOTATION``.
    """
    if not _has_reported_a_new_set(deployment):
        return None
    wanted = deployment["spec"]["template"]
    for rs in replica_sets:
        held = rs["spec"]["template"]
        is_latest = revision.number_of(rs) == revision.number_of(deployment)
        if is_latest and not template.stands_for(rs, held, wanted) and template.equal_as_text(held, wanted):
            return rs
    return None


def _has_reported_a_new_set(deployment: v1.Deployment) -> bool:
    """Return whether the status shows that a controller has found a ReplicaSet for the current template."""
    status = deployment.get("status") or {}
    if status.get("observedGeneration") != deployment["metadata"]["generation"]:
        return False
    if status.get("updatedReplicas"):
        return True
    # Without pods, only a rolling update that is not paused is sure to have one.
    return not status.get("replicas") and strategy.is_rolling(deployment) and not deployment["spec"].get("paused")
