"""Builders of minimal PersistentVolumes and claims for tests."""

from typing import Any

from minik8s.api import volumes
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.persistentvolumes.plan import ClaimStep, claim_step


def volume(name: str = "pv", size: str = "1Gi", *, phase: str = "Available", **more: Any) -> Object:
    """Build a PersistentVolume. ``more`` are spec fields, or ``annotations``, ``labels`` and ``deleting``."""
    metadata: Object = {"name": name, "uid": f"uid-{name}", "resourceVersion": "1"}
    metadata |= {field: more.pop(field) for field in ("annotations", "labels") if field in more}
    if more.pop("deleting", False):
        metadata["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    spec = {"capacity": {"storage": size}, "accessModes": ["ReadWriteOnce"], **more}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": metadata,
        "spec": spec,
        "status": {"phase": phase},
    }


def claim(name: str = "data", size: str = "1Gi", *, phase: str = "Pending", uid: str = "", **more: Any) -> Object:
    metadata: Object = {"name": name, "namespace": "shop", "uid": uid or f"uid-{name}", "resourceVersion": "1"}
    metadata |= {field: more.pop(field) for field in ("annotations", "labels") if field in more}
    spec = {"resources": {"requests": {"storage": size}}, "accessModes": ["ReadWriteOnce"], **more}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": metadata,
        "spec": spec,
        "status": {"phase": phase},
    }


def link(of: Object, *, uid: bool = True) -> Object:
    """Build a ``claimRef`` to the claim."""
    reference = volumes.claim_reference(of)
    return reference if uid else {k: v for k, v in reference.items() if k != "uid"}


def on_host(name: str) -> Object:
    """Build a volume ``nodeAffinity`` for one hostname."""
    here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [name]}
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}}


COMPLETE = {volumes.BIND_COMPLETED: "yes", volumes.BOUND_BY_CONTROLLER: "yes"}


def next_for(of: Object, *known: Object, delayed: bool = False, pods: tuple[str, ...] = ()) -> ClaimStep:
    by_name = {meta.name(v): v for v in known}
    return claim_step(of, known, by_name.get, delayed=delayed, pods=pods)
