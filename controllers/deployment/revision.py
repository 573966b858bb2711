"""The revision annotations behind ``kubectl rollout history`` and ``undo``, and the replica annotations for
proportional scaling.
"""

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.controllers.deployment.template import ALIAS_ANNOTATION
from minik8s.util.strconv import MAX_INT32, MAX_INT64, parse_int64

REVISION = "deployment.kubernetes.io/revision"
HISTORY = "deployment.kubernetes.io/revision-history"
DESIRED = "deployment.kubernetes.io/desired-replicas"
MAX = "deployment.kubernetes.io/max-replicas"
ROLLBACK_TO = "deprecated.deployment.rollback.to"

#: Annotations of a Deployment that its ReplicaSets do not inherit.
_NOT_COPIED = frozenset(
    {
        "kubectl.kubernetes.io/last-applied-configuration",
        REVISION,
        HISTORY,
        DESIRED,
        MAX,
        ROLLBACK_TO,
        ALIAS_ANNOTATION,
    }
)
_HISTORY_LENGTH = 2000


def number_of(obj: ReadOnlyObject) -> int:
    """Return the object's revision number, or 0 if the annotation is missing or invalid."""
    return parse_int64(meta.annotations(obj).get(REVISION, "")) or 0


def _replica_count(replica_set: v1.ReplicaSet, annotation: str) -> int | None:
    text = meta.annotations(replica_set).get(annotation, "")
    count = parse_int64(text)
    is_valid = count is not None and text.isdigit() and count <= MAX_INT32
    return count if is_valid else None


def desired_replicas(replica_set: v1.ReplicaSet) -> int | None:
    """Return the Deployment's ``spec.replicas`` at the time it last scaled this ReplicaSet."""
    return _replica_count(replica_set, DESIRED)


def max_replicas(replica_set: v1.ReplicaSet) -> int | None:
    return _replica_count(replica_set, MAX)


def size_annotations(replicas: int, surge: int) -> dict[str, str]:
    return {DESIRED: str(replicas), MAX: str(replicas + surge)}


def inherited(deployment: v1.Deployment, replica_set: v1.ReplicaSet, revision: int) -> dict[str, str]:
    """Return the annotations for the current ReplicaSet: the Deployment's, plus ``revision`` if it is higher.

    A ReplicaSet that becomes current again (a rollback) keeps its earlier revisions in the history annotation.
    """
    annotations = dict(meta.annotations(replica_set))
    for name, value in meta.annotations(deployment).items():
        if name not in _NOT_COPIED:
            annotations[name] = value
    previous = annotations.get(REVISION)
    is_higher = (parse_int64(previous or "") or 0) < revision <= MAX_INT64
    if is_higher:
        annotations[REVISION] = str(revision)
        if previous:
            annotations[HISTORY] = _append_to_history(annotations.get(HISTORY, ""), previous)
    return annotations


def rolled_back(deployment: v1.Deployment, replica_set: v1.ReplicaSet) -> dict[str, str]:
    """Return the Deployment's annotations after a rollback: those that the ReplicaSet inherited replace its own."""
    kept = {name: value for name, value in meta.annotations(deployment).items() if name in _NOT_COPIED}
    return kept | {name: value for name, value in meta.annotations(replica_set).items() if name not in _NOT_COPIED}


def _append_to_history(history: str, revision: str) -> str:
    revisions = [r for r in history.split(",") if r] + [revision]
    while len(revisions) > 1 and len(",".join(revisions)) > _HISTORY_LENGTH:
        del revisions[0]
    return ",".join(revisions)
