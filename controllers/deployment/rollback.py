"""Rolls a Deployment back to the revision that its annotation ``deprecated.deployment.rollback.to`` names."""

from typing import NamedTuple

from minik8s.apimachinery import meta, v1
from minik8s.controllers.deployment import revision, template
from minik8s.util.strconv import parse_int64


class Rollback(NamedTuple):
    """The Deployment to write, and the type, reason and message of the event to record."""

    deployment: v1.Deployment
    event: tuple[str, str, str]


def requested_rollback(deployment: v1.Deployment, replica_sets: list[v1.ReplicaSet]) -> Rollback | None:
    """Return the rollback that is due, if any. The revision 0 means the one before the latest."""
    annotations = dict(meta.annotations(deployment))
    requested = parse_int64(annotations.pop(revision.ROLLBACK_TO, ""))
    if requested is None or deployment["spec"].get("paused") or meta.is_deleting(deployment):
        return None
    unchanged: v1.Deployment = {**deployment, "metadata": {**deployment["metadata"], "annotations": annotations}}
    wanted = deployment["spec"]["template"]
    older = [rs for rs in replica_sets if not template.equal(rs["spec"]["template"], wanted)]
    number = requested or max(map(revision.number_of, older), default=0)
    target = next((rs for rs in replica_sets if number and revision.number_of(rs) == number), None)
    if target is None:
        missing = "the revision to rollback to" if number else "last revision"
        return Rollback(unchanged, ("Warning", "DeploymentRollbackRevisionNotFound", f"Unable to find {missing}."))
    name = meta.name(deployment)
    if target not in older:
        message = f'The rollback revision contains the same template as current deployment "{name}"'
        return Rollback(unchanged, ("Warning", "DeploymentRollbackTemplateUnchanged", message))
    message = f'Rolled back deployment "{name}" to revision {number}'
    return Rollback(_restored(unchanged, target), ("Normal", "DeploymentRollback", message))


def _restored(deployment: v1.Deployment, rs: v1.ReplicaSet) -> v1.Deployment:
    """Return the Deployment with the template and the annotations that it had when the ReplicaSet was current."""
    held = rs["spec"]["template"]
    labels = {key: value for key, value in meta.labels(held).items() if key != template.HASH_LABEL}
    restored: v1.PodTemplateSpec = {**held, "metadata": {**held["metadata"], "labels": labels}}
    return {
        **deployment,
        "metadata": {**deployment["metadata"], "annotations": revision.rolled_back(deployment, rs)},
        "spec": {**deployment["spec"], "template": restored},
    }
