"""Compares and hashes pod templates, and builds the ReplicaSet for one."""

from typing import Any

import orjson

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject

HASH_LABEL = "pod-template-hash"

# Upstream's alphabet: without vowels and look-alikes no hash spells a word.
_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
_FNV_OFFSET_BASIS = 0x811C9DC5
_FNV_PRIME = 0x01000193


def safe_encode(text: str) -> str:
    return "".join(_ALPHABET[ord(c) % len(_ALPHABET)] for c in text)


def _fnv32a(data: bytes) -> int:
    value = _FNV_OFFSET_BASIS
    for byte in data:
        value = ((value ^ byte) * _FNV_PRIME) & 0xFFFFFFFF
    return value


def compute_hash(template: ReadOnlyObject, collisions: int | None) -> str:
    """Return a stable hash of the pod template. ``collisions`` is mixed in to get another name after a collision."""
    value = _fnv32a(orjson.dumps(template, option=orjson.OPT_SORT_KEYS))
    if collisions is not None:
        value = _fnv32a(value.to_bytes(4, "little") + collisions.to_bytes(8, "little"))
    return safe_encode(str(value))


def _significant(value: Any) -> Any:
    """Return the value with null, {} and [] removed recursively, since they are equivalent to an absent field."""
    if isinstance(value, dict):
        pruned = {key: _significant(item) for key, item in value.items()}
        return {key: item for key, item in pruned.items() if item not in (None, {}, [])}
    if isinstance(value, list):
        return [_significant(v) for v in value]
    return value


def _without_hash(template: ReadOnlyObject) -> Object:
    metadata = dict(template.get("metadata") or {})
    labels = {k: v for k, v in (metadata.get("labels") or {}).items() if k != HASH_LABEL}
    return {**template, "metadata": {**metadata, "labels": labels}}


def equal(a: ReadOnlyObject, b: ReadOnlyObject) -> bool:
    """Return whether two pod templates are equal, ignoring the ``pod-template-hash`` label."""
    a = _without_hash(a)
    b = _without_hash(b)
    return a == b or _significant(a) == _significant(b)


def replica_set(deployment: v1.Deployment) -> v1.ReplicaSet:
    """Build the ReplicaSet for the Deployment's current template; the caller sets its replica count."""
    spec = deployment["spec"]
    template = spec["template"]
    suffix = compute_hash(template, (deployment.get("status") or {}).get("collisionCount"))
    labels = {**((template.get("metadata") or {}).get("labels") or {}), HASH_LABEL: suffix}
    selector = spec["selector"].copy()
    selector["matchLabels"] = {**(selector.get("matchLabels") or {}), HASH_LABEL: suffix}
    body: v1.ReplicaSetSpec = {
        "replicas": 0,
        "selector": selector,
        "template": {**template, "metadata": {**(template.get("metadata") or {}), "labels": labels}},
    }
    if spec.get("minReadySeconds"):
        body["minReadySeconds"] = spec["minReadySeconds"]
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {
            "name": f"{meta.name(deployment)}-{suffix}",
            "namespace": meta.namespace(deployment),
            "labels": labels,
            "annotations": {},
            "ownerReferences": [meta.controller_reference(deployment)],
        },
        "spec": body,
    }
