"""Applies the rules for deletions to objects that the caller has read."""

from collections.abc import Iterator

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import _wording
from minik8s.diagnosis._facts.cluster import CLAIM_PROTECTION, CRD_CLEANUP, Deleted
from minik8s.diagnosis._facts.store import Facts
from minik8s.diagnosis._ranking import judge
from minik8s.diagnosis.model import Finding

__all__ = ["CLAIM_PROTECTION", "CRD_CLEANUP", "findings", "listing", "namespace_findings", "stopping", "unexplained"]


def _judge(obj: Object, holders: list[Object], *rules: str) -> list[Finding]:
    vertex = Deleted(Facts.given(), obj)
    vertex.holders = holders
    return judge(vertex, *rules)


def findings(obj: Object, holders: list[Object]) -> Iterator[Finding]:
    """Yield a finding for each finalizer of a deleted object. ``holders`` are the objects that it waits for."""
    yield from _judge({**obj, "spec": {}}, holders, "finalizer")


def stopping(pod: Object) -> Finding:
    """Return the finding for a deleted pod whose kubelet has not confirmed that its containers have stopped."""
    return _judge({**pod, "metadata": {**pod["metadata"], "finalizers": []}}, [], "terminating")[0]


def namespace_findings(namespace: Object, content: list[Object]) -> Iterator[Finding]:
    """Yield what the namespace controller reports about a deleted namespace, and the ``content`` that is left."""
    metadata = {**namespace["metadata"], "finalizers": []}
    yield from _judge({**namespace, "metadata": metadata}, content, "namespace_content", "finalizer")


def unexplained(obj: Object) -> Finding:
    """Return the finding for a terminating object when no finalizer or dependent explains why it remains."""
    return stopping({**obj, "spec": {}, "status": {}})


def listing(objects: list[Object], limit: int = 5) -> str:
    """Return the first few objects' names, and how many more there are."""
    return _wording.some(objects, limit)
