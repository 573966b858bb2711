"""Finds the ReplicaSet that holds a Deployment's current template. Upstream: ``FindNewReplicaSet``."""

from minik8s.apimachinery import meta, v1
from minik8s.controllers.deployment import revision, template


def creation_order(rs: v1.ReplicaSet) -> tuple[str, str]:
    return rs["metadata"].get("creationTimestamp") or "~", meta.name(rs)


def find_new_set(deployment: v1.Deployment, replica_sets: list[v1.ReplicaSet]) -> v1.ReplicaSet | None:
    """Return the ReplicaSet with the Deployment's template, if any. Of several duplicates it is the oldest."""
    wanted = deployment["spec"]["template"]
    matching = [rs for rs in replica_sets if template.stands_for(rs, rs["spec"]["template"], wanted)]
    if len(matching) <= 1:
        return matching[0] if matching else None
    # stored by <= 0.6.0: a ReplicaSet for each notation of an amount. The pods stay with the one that was used last.
    last_used = max(matching, key=revision.number_of)["spec"]["template"]
    duplicates = [rs for rs in matching if template.equal_as_text(rs["spec"]["template"], last_used)]
    return min(duplicates, key=creation_order)
