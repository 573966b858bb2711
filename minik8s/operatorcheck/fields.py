"""Flattens an API object to ``path -> value``, without what differs between any two runs whatever the operator does."""

import re
from base64 import b64decode
from collections.abc import Iterator
from functools import lru_cache
from typing import Any

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.operatorcheck.health import KOPF_PROGRESS

#: Keys whose values depend on timing, or are allocated at random.
_VOLATILE_KEYS = frozenset((
    "resourceVersion", "managedFields", "generation", "observedGeneration", "collisionCount",
    "clusterIP", "clusterIPs", "nodePort", "healthCheckNodePort", "podIP", "podIPs", "hostIP", "hostIPs", "containerID",
    "deployment.kubernetes.io/revision", "deprecated.daemonset.template.generation",
    "endpoints.kubernetes.io/last-change-trigger-time", "control-plane.alpha.kubernetes.io/leader",
))  # fmt: skip
#: Where frameworks and client libraries record their own progress: kopf's, and the copies of what was last applied.
_BOOKKEEPING = re.compile(
    r"status\.kopf\.|metadata\.annotations\."
    r"(kopf\.zalando\.org/|.*/(kopf-managed|touch-dummy|last-handled-configuration|last-applied(-configuration)?)$)"
)
#: Paths of built-in kinds that record how the cluster's own components got there.
_HISTORY = {
    "Node": re.compile(r"status\."),
    "Pod": re.compile(
        r"spec\.nodeName|metadata\.labels\.topology\.kubernetes\.io/|status\.(?!phase$|conditions\[.*\]\.status$)"
    ),
    "Deployment": re.compile(r"status\.conditions"),
    "ReplicaSet": re.compile(r"status\.conditions"),
    "Job": re.compile(r"status\.conditions\[.*\]\.message|status\.uncountedTerminatedPods"),
    "ControllerRevision": re.compile(r"revision$"),
}
_MASKS = {
    "uid": r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}",
    "time": r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z| ?[+-]\d\d:?\d\d)?",
    "token": r"(?<=kube-api-access-)[a-z0-9]{5}",
    "node": r"\b(?:hollow|zone)-\d+\b",
    "address": r"\b(?:24[01]\.\d+|10\.96|10\.112|172\.16|100\.96)\.\d+\.\d+\b|(?<=127\.0\.0\.1:)\d+",
    "pem": r"(?:-----BEGIN |LS0tLS1CRUdJTi)(?s:.*)",
}
_MASK = re.compile("|".join(f"(?P<{name}>{pattern})" for name, pattern in _MASKS.items()))
#: Values that may be equal by chance: short ones, numbers, times, nodes and addresses.
_COMMONPLACE = re.compile(rf"^.{{0,7}}$|^[\d.:]+$|\d\d:\d\d:\d\d|{_MASKS['node']}|{_MASKS['address']}")
#: A list whose items all have a distinct value for one of these keys is compared by that key, in any order.
_ITEM_KEYS = ("name", "type", "key")


@lru_cache(maxsize=4096)
def masked(text: str) -> str:
    """Replace UIDs, timestamps, allocated addresses and certificates by placeholders such as ``<uid>``."""
    return _MASK.sub(lambda match: f"<{match.lastgroup}>", text)


def flatten(obj: Object) -> dict[str, str]:
    """Return each scalar as JSON, by a path such as ``spec.containers[name=web].image``. Empty containers count as
    absent, and a list of strings in ``finalizers`` as a set.
    """
    return {
        path: orjson.dumps(masked(value) if isinstance(value, str) else value).decode() for path, value in _scalars(obj)
    }


def tokens(obj: Object) -> dict[str, str]:
    """Return the unmasked strings that two fields would not share by chance, by path. A Secret's are decoded."""
    strings = {path: value for path, value in _scalars(obj) if isinstance(value, str)}
    if obj.get("kind") == "Secret":
        strings |= {path: b64decode(text).decode("latin-1") for path, text in strings.items() if path[:5] == "data."}
    return {path: text for path, text in strings.items() if not _COMMONPLACE.search(text)}


def _scalars(obj: Object) -> Iterator[tuple[str, Any]]:
    history = _HISTORY.get(obj.get("kind", ""))
    for path, value in _walk(obj, ""):
        is_progress = path.startswith("metadata.annotations.") and str(value).startswith(KOPF_PROGRESS)
        if not (history and history.match(path)) and not _BOOKKEEPING.match(path) and not is_progress:
            yield path, value


def _walk(value: Any, path: str) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict):
        for key, item in value.items():
            if key not in _VOLATILE_KEYS:
                yield from _walk(item, f"{path}.{masked(key)}" if path else key)
    elif isinstance(value, list):
        for label, item in zip(_labels(value, path), value, strict=True):
            yield from _walk(item, f"{path}[{label}]")
    elif value is not None:
        yield path, value


def _labels(items: list[Any], path: str) -> list[str]:
    """Return what identifies each item of a list: its key if it has one, else its index."""
    if path == "metadata.finalizers":
        return [str(item) for item in items]
    for key in _ITEM_KEYS:
        labels = [masked(f"{key}={item[key]}") for item in items if isinstance(item, dict) and key in item]
        if len(set(labels)) == len(items):
            return labels
    return [str(index) for index in range(len(items))]
