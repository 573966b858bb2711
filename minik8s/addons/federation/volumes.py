"""The PersistentVolumeClaims of a workload, and how a move is kept from deleting them. Pure."""

from collections.abc import Collection

from minik8s.addons.federation.kinds import STATEFUL_SET, Kind, pod_template
from minik8s.addons.federation.status import count, is_observed
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object

RETENTION = "persistentVolumeClaimRetentionPolicy"


def claim_templates(workload: Object) -> list[Object]:
    """Return the ``volumeClaimTemplates`` of a StatefulSet; none for other kinds."""
    return (workload["spec"].get("volumeClaimTemplates") or []) if Kind.from_object(workload) == STATEFUL_SET else []


def claim_prefixes(workload: Object) -> list[str]:
    """Return the names of the claims that each replica has for itself, without the ordinal: ``data-db-``."""
    return [f"{meta.name(claim)}-{meta.name(workload)}-" for claim in claim_templates(workload)]


def shared_claims(workload: Object) -> list[str]:
    """Return the names of the claims that all of a workload's pods mount, sorted."""
    template = pod_template(workload)
    volumes = (template["spec"].get("volumes") or ()) if template else ()
    replaced = set(map(meta.name, claim_templates(workload)))
    sources = (volume.get("persistentVolumeClaim") for volume in volumes if volume["name"] not in replaced)
    return sorted({source["claimName"] for source in sources if source})


def has_volumes(workload: Object) -> bool:
    """Return whether an object is a workload whose pods mount a PersistentVolumeClaim."""
    return bool(claim_templates(workload) or shared_claims(workload))


def patterns(workload: Object) -> set[str]:
    """Return a workload's claims as ``namespace/name``, where a name that ends with ``-`` stands for every ordinal."""
    return {f"{meta.namespace(workload)}/{name}" for name in (*claim_prefixes(workload), *shared_claims(workload))}


def pattern_of(key: str) -> str:
    """Return the pattern that the claim ``namespace/name`` has if it is a replica's own, else the key itself."""
    prefix, dash, ordinal = key.rpartition("-")
    return prefix + dash if dash and ordinal.isdecimal() else key


def is_listed(workload: Object, listed: Collection[str]) -> bool:
    """Return whether one of a workload's claims is among the ``listed`` patterns."""
    return any(pattern in listed or pattern_of(pattern) in listed for pattern in patterns(workload))


def replicas_with_claims(workload: Object, claims: Collection[str]) -> int:
    """Return how many replicas a StatefulSet needs in order to mount all its own claims among the names ``claims``."""
    prefixes = claim_prefixes(workload)
    ordinals = [int(name.rpartition("-")[2]) for name in claims if pattern_of(name) in prefixes]
    if not ordinals:
        return 0
    return max(0, max(ordinals) + 1 - ((workload["spec"].get("ordinals") or {}).get("start") or 0))


def deletes_claims(workload: Object, when: str) -> bool:
    """Return whether a workload's retention policy for ``when`` (``whenDeleted`` or ``whenScaled``) is Delete."""
    policy = workload["spec"].get(RETENTION) if Kind.from_object(workload) == STATEFUL_SET else None
    return isinstance(policy, dict) and policy.get(when) == "Delete"


def protect_claims(manifest: Object, live: Object | None, scaled_from: int) -> Object:
    """Return ``manifest``, with ``whenScaled: Retain`` while the ``live`` copy loses replicas to a move.

    The member cannot tell a move from a scale-down, and would delete the claims of both. ``scaled_from`` is the number
    of replicas from which the user has scaled this copy down; 0 if they have not.
    """
    if live is None or not deletes_claims(manifest, "whenScaled"):
        return manifest
    present = max(live["spec"].get("replicas", 1), count(live, "replicas"))
    wanted = manifest["spec"].get("replicas", 1)
    shrinks = not isinstance(wanted, int) or present > max(wanted, scaled_from)
    unconfirmed = not deletes_claims(live, "whenScaled") and not is_observed(live)
    if not shrinks and not unconfirmed:
        return manifest
    policy = {**manifest["spec"][RETENTION], "whenScaled": "Retain"}
    return {**manifest, "spec": {**manifest["spec"], RETENTION: policy}}
