"""Keeps an upgrade from rolling out workloads. Serves releases up to 0.6.0.

Those took a template that had only gained or lost an empty object for unchanged. So the ReplicaSet or
ControllerRevision that runs such a workload gets ``template.ALIAS_ANNOTATION``, and stands for both templates.
"""

from minik8s.apimachinery import v1
from minik8s.controllers.deployment import revision, strategy, template


def revision_needs_alias(held: v1.PodTemplateSpec, owner: v1.DaemonSet | v1.StatefulSet) -> bool:
    """Return whether ``held``, the template of the owner's latest ControllerRevision, was taken for its current one."""
    is_observed = (owner.get("status") or {}).get("observedGeneration") == owner["metadata"].get("generation", 0)
    return is_observed and template.equal_as_text(held, owner["spec"]["template"])


def find_set_to_alias(deployment: v1.Deployment, replica_sets: list[v1.ReplicaSet]) -> v1.ReplicaSet | None:
    """Return the ReplicaSet that was taken for the new one, and lacks the annotation."""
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
