"""Compares and hashes pod templates, and builds the ReplicaSet for one."""

from typing import Any, cast

import orjson

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.equality import semantic_equal
from minik8s.apimachinery.meta import Object, ObjectT, ReadOnlyObject

HASH_LABEL = "pod-template-hash"
#: On a ReplicaSet or ControllerRevision: the hash of a second template that it stands for. See
#: :mod:`controllers.migrations`.
ALIAS_ANNOTATION = "minik8s.io/template-alias"
_MAX_NAME_LENGTH = 253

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


def _without_hash(template: ReadOnlyObject) -> Object:
    metadata = dict(template.get("metadata") or {})
    labels = {k: v for k, v in (metadata.get("labels") or {}).items() if k != HASH_LABEL}
    return {**template, "metadata": {**metadata, "labels": labels}}


def equal(a: ReadOnlyObject, b: ReadOnlyObject) -> bool:
    """Return whether two pod templates mean the same, ignoring the ``pod-template-hash`` label."""
    return semantic_equal(_without_hash(a), _without_hash(b), "core.v1.PodTemplateSpec")


def equal_as_text(a: ReadOnlyObject, b: ReadOnlyObject) -> bool:
    """Return whether two pod templates are written alike, ignoring empty values and the ``pod-template-hash`` label.

    Unlike for :func:`equal`, ``1Gi`` differs from ``1073741824``, and an empty selector equals an absent one.
    """
    a = _without_hash(a)
    b = _without_hash(b)
    return a == b or _pruned(a) == _pruned(b)


def _pruned(value: Any) -> Any:
    """Return the value with null, {} and [] removed recursively."""
    if isinstance(value, dict):
        pruned = {key: _pruned(item) for key, item in value.items()}
        return {key: item for key, item in pruned.items() if item not in (None, {}, [])}
    if isinstance(value, list):
        return [_pruned(v) for v in value]
    return value


def stands_for(holder: ReadOnlyObject, held: ReadOnlyObject, wanted: ReadOnlyObject) -> bool:
    """Return whether a ReplicaSet or ControllerRevision, whose template is ``held``, is the one for ``wanted``."""
    if equal(held, wanted):
        return True
    alias = meta.annotations(holder).get(ALIAS_ANNOTATION)
    return alias is not None and alias == compute_hash(wanted, None) and equal_as_text(held, wanted)


def with_alias(holder: ObjectT, wanted: ReadOnlyObject) -> ObjectT:
    """Return a copy of a ReplicaSet or ControllerRevision that also stands for the template ``wanted``."""
    annotations = {**meta.annotations(holder), ALIAS_ANNOTATION: compute_hash(wanted, None)}
    return cast(ObjectT, {**holder, "metadata": {**holder["metadata"], "annotations": annotations}})


def replica_set(deployment: v1.Deployment) -> v1.ReplicaSet:
    """Build the ReplicaSet for the Deployment's current template; the caller sets its replica count."""
    spec = deployment["spec"]
    template = spec["template"]
    suffix = compute_hash(template, (deployment.get("status") or {}).get("collisionCount"))
    labels = {**((template.get("metadata") or {}).get("labels") or {}), HASH_LABEL: suffix}
    prefix = meta.name(deployment)[: _MAX_NAME_LENGTH - len(suffix) - 1]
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
            "name": f"{prefix}-{suffix}",
            "namespace": meta.namespace(deployment),
            "labels": labels,
            "annotations": {},
            "ownerReferences": [meta.controller_reference(deployment)],
        },
        "spec": body,
    }
