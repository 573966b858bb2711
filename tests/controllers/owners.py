"""Builds graphs of owners and dependents."""

from minik8s.apimachinery.meta import Object
from minik8s.controllers.garbagecollector import decision
from minik8s.controllers.garbagecollector.decision import decide
from minik8s.controllers.garbagecollector.graph import Graph
from minik8s.kubeclient.discovery import ApiResource

THINGS = ApiResource("example.com/v1", "Thing", "things", True, frozenset({"get", "list", "watch", "delete"}))


def thing(
    uid: str,
    *owners: str,
    blocks: bool = True,
    finalizers: tuple[str, ...] = (),
    deleting: bool = False,
) -> Object:
    references = [
        {"apiVersion": "example.com/v1", "kind": "Thing", "name": o, "uid": o, "blockOwnerDeletion": blocks}
        for o in owners
    ]
    metadata: Object = {"name": uid, "namespace": "shop", "uid": uid, "resourceVersion": "1"}
    if references:
        metadata["ownerReferences"] = references
    if finalizers:
        metadata["finalizers"] = list(finalizers)
    if deleting:
        metadata["deletionTimestamp"] = "2027-01-01T00:00:00Z"
    return {"metadata": metadata}


def waiting(uid: str, *owners: str) -> Object:
    return thing(uid, *owners, finalizers=("foregroundDeletion",), deleting=True)


def graph(*objects: Object) -> Graph:
    found = Graph()
    for obj in objects:
        found.observe(THINGS, obj)
    return found


def judged(found: Graph, uid: str, absent: set[str] | None = None) -> decision.Decision:
    """Return the decision for one object. ``absent`` is None if no owner has been looked up yet."""
    entry = found.get(uid)
    assert entry is not None
    return decide(entry, found, lambda r: None if absent is None else r["uid"] in absent)
