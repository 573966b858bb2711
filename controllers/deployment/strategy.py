"""Rollout arithmetic: ``maxSurge``, ``maxUnavailable`` and proportional scaling."""

from collections.abc import Iterable
from typing import Literal

from minik8s.apimachinery import v1
from minik8s.controllers.deployment import revision
from minik8s.controllers.util.intorstr import scaled

type _Count = Literal["replicas", "readyReplicas", "availableReplicas", "terminatingReplicas"]


def replicas_of(obj: v1.Deployment | v1.ReplicaSet) -> int:
    """Return the desired replica count of a Deployment or ReplicaSet."""
    replicas = obj["spec"].get("replicas")
    return 1 if replicas is None else replicas


def total(replica_sets: Iterable[v1.ReplicaSet]) -> int:
    return sum(replicas_of(rs) for rs in replica_sets)


def counted(replica_sets: Iterable[v1.ReplicaSet | None], field: _Count) -> int:
    """Sum one status field over the ReplicaSets."""
    return sum((rs.get("status") or {}).get(field) or 0 for rs in replica_sets if rs is not None)


def is_rolling(deployment: v1.Deployment) -> bool:
    return (deployment["spec"].get("strategy") or {}).get("type", "RollingUpdate") == "RollingUpdate"


def _fenceposts(deployment: v1.Deployment) -> tuple[int, int]:
    """Return ``(maxSurge, maxUnavailable)`` as pod counts, rounded up and down respectively, and never both zero."""
    rolling = (deployment["spec"].get("strategy") or {}).get("rollingUpdate") or {}
    wanted = replicas_of(deployment)
    surge = scaled(rolling.get("maxSurge"), wanted, round_up=True, default="25%")
    unavailable = scaled(rolling.get("maxUnavailable"), wanted, round_up=False, default="25%")
    return (surge, unavailable) if surge or unavailable else (0, 1)


def max_surge(deployment: v1.Deployment) -> int:
    return _fenceposts(deployment)[0] if is_rolling(deployment) else 0


def max_unavailable(deployment: v1.Deployment) -> int:
    wanted = replicas_of(deployment)
    if not is_rolling(deployment) or wanted == 0:
        return 0
    return min(_fenceposts(deployment)[1], wanted)


def new_size(deployment: v1.Deployment, new: v1.ReplicaSet, replica_sets: Iterable[v1.ReplicaSet]) -> int:
    """Return the size to which the ``new`` ReplicaSet, one of ``replica_sets``, may be scaled up now."""
    wanted = replicas_of(deployment)
    size = replicas_of(new)
    if not is_rolling(deployment):
        return wanted
    room = wanted + max_surge(deployment) - total(replica_sets)
    return size if room <= 0 else size + min(room, wanted - size)


def proportional_sizes(deployment: v1.Deployment, active: list[v1.ReplicaSet]) -> dict[str, int]:
    """Return the new replica count of each ``active`` ReplicaSet, by name, when a Deployment is scaled during a
    rollout.

    Each ReplicaSet keeps its proportion of the total. The largest gets what is left over from rounding.
    """
    wanted = replicas_of(deployment)
    allowed = wanted + max_surge(deployment) if wanted > 0 else 0
    to_add = allowed - total(active)
    if to_add > 0:
        ordered = sorted(active, key=_created, reverse=True)
    else:
        ordered = sorted(active, key=_created)
    ordered.sort(key=replicas_of, reverse=True)
    sizes: dict[str, int] = {}
    added = 0
    for rs in ordered:
        share = _proportion(deployment, rs, to_add, added)
        sizes[rs["metadata"]["name"]] = replicas_of(rs) + share
        added += share
    if ordered and to_add:
        first = ordered[0]["metadata"]["name"]
        sizes[first] = max(0, sizes[first] + to_add - added)
    return sizes


def _created(obj: v1.ReplicaSet) -> tuple[str, str]:
    return obj["metadata"].get("creationTimestamp") or "", obj["metadata"]["name"]


def _proportion(deployment: v1.Deployment, rs: v1.ReplicaSet, to_add: int, added: int) -> int:
    """Return the ReplicaSet's share of ``to_add`` replicas, of which ``added`` have been distributed already."""
    if replicas_of(rs) == 0 or to_add == 0 or to_add == added:
        return 0
    fraction = _fraction(deployment, rs)
    return min(fraction, to_add - added) if to_add > 0 else max(fraction, to_add - added)


def _fraction(deployment: v1.Deployment, rs: v1.ReplicaSet) -> int:
    """Return the change in size that keeps the ReplicaSet's share of the Deployment's maximum replica count."""
    size = replicas_of(rs)
    if replicas_of(deployment) == 0:
        return -size
    old_max_replicas = revision.max_replicas(rs) or (deployment.get("status") or {}).get("replicas") or 0
    if old_max_replicas == 0:
        return 0
    scaled_size = size * (replicas_of(deployment) + max_surge(deployment)) / old_max_replicas
    return int(scaled_size + 0.5) - size
