"""Decides what to do with one object, from the ownership graph: upstream's rules, without its extra API reads.

The ``Graph`` has an ``Entry`` for each object, with its ownerReferences (``owners``) and finalizers. An entry
``waits_for_dependents`` during a foreground deletion, and ``orphans_dependents`` during one with the Orphan policy.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from minik8s.apimachinery import meta, v1
from minik8s.controllers.garbagecollector.graph import Entry, Graph

KEEP = "keep"
DELETE = "delete"
VERIFY = "verify"
ORPHAN_DEPENDENTS = "orphan dependents"
RELEASE = "release"
DROP_OWNERS = "drop owners"


@dataclass(frozen=True, slots=True)
class Decision:
    """What the garbage collector does with one object. ``action`` is one of:

    - ``keep``: change nothing, and requeue the objects in ``others``.
    - ``verify``: look up the references in ``owners`` on the API server, then decide again.
    - ``delete``: delete it with the propagation ``policy``. If ``unblock``, clear ``blockOwnerDeletion`` first.
    - ``drop owners``: remove the references in ``owners`` from it.
    - ``release``: remove its foreground deletion finalizer, since no dependent blocks it.
    - ``orphan dependents``: remove its ownerReference from ``others``, then its orphan finalizer.
    """

    action: str
    policy: str = ""
    unblock: bool = False
    owners: list[v1.OwnerReference] = field(default_factory=list)
    others: list[Entry] = field(default_factory=list)


def decide(entry: Entry, graph: Graph, is_absent: Callable[[v1.OwnerReference], bool | None]) -> Decision:
    """Return the garbage collector's action for the object ``entry``.

    ``is_absent`` is called with each ownerReference whose owner is not in the graph. It returns True if the API
    server reported that owner missing, False if it exists, and None if it has not been looked up yet.
    """
    if entry.orphans_dependents:
        return Decision(ORPHAN_DEPENDENTS, others=graph.dependents(entry.uid))
    if entry.waits_for_dependents:
        return _decide_foreground_deletion(entry, graph)
    if entry.deleting or not entry.owners:
        return Decision(KEEP)
    unknown = [r for r in entry.owners if graph.owner(entry, r) is None and is_absent(r) is None]
    if unknown:
        return Decision(VERIFY, owners=unknown)
    solid: list[v1.OwnerReference] = []
    waiting: list[v1.OwnerReference] = []
    dangling: list[v1.OwnerReference] = []
    for reference in entry.owners:
        owner = graph.owner(entry, reference)
        if owner is None and is_absent(reference):
            dangling.append(reference)
        elif owner is not None and owner.waits_for_dependents:
            waiting.append(reference)
        else:
            solid.append(reference)
    if solid:
        removable = dangling + waiting
        return Decision(DROP_OWNERS, owners=removable) if removable else Decision(KEEP)
    if waiting and graph.dependents(entry.uid):
        # A cycle of owners in foreground deletion would wait forever.
        has_cycle = any(d.waits_for_dependents for d in graph.dependents(entry.uid))
        return Decision(DELETE, policy="Foreground", unblock=has_cycle)
    return Decision(DELETE, policy=_policy(entry))


def _decide_foreground_deletion(entry: Entry, graph: Graph) -> Decision:
    blocking = [d for d in graph.dependents(entry.uid) if d.blocks(entry.uid)]
    if not blocking:
        return Decision(RELEASE)
    return Decision(KEEP, others=[d for d in blocking if not d.waits_for_dependents])


def _policy(entry: Entry) -> str:
    """Return the propagation policy for deleting the object, as implied by its existing finalizers."""
    if meta.ORPHAN_FINALIZER in entry.finalizers:
        return "Orphan"
    if meta.FOREGROUND_FINALIZER in entry.finalizers:
        return "Foreground"
    return "Background"
