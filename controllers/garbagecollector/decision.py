"""Decides what to do with one object, as a function of the ownership graph. Upstream's rules, without its extra API
reads.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.garbagecollector.graph import Entry, Graph

KEEP, DELETE, VERIFY = "keep", "delete", "verify"
ORPHAN_DEPENDENTS, RELEASE, DROP_OWNERS = "orphan dependents", "release", "drop owners"


@dataclass(frozen=True, slots=True)
class Decision:
    """The garbage collector's ``action`` for one object, with its arguments.

    ``keep``: only requeue ``others``. ``verify``: look up ``owners`` first. ``delete``: delete with ``policy``;
    ``unblock`` clears ``blockOwnerDeletion`` first. ``drop owners``: remove these references. ``release``: nothing
    blocks it, so remove the foreground finalizer. ``orphan dependents``: remove the reference from ``others``, then
    the finalizer.
    """

    action: str
    policy: str = ""
    unblock: bool = False
    owners: list[Object] = field(default_factory=list)
    others: list[Entry] = field(default_factory=list)


def decide(entry: Entry, graph: Graph, is_absent: Callable[[Object], bool | None]) -> Decision:
    """Decide what to do with ``entry``. For an owner missing from the graph, ``is_absent`` returns True, False or None
    (not looked up yet).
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
    solid: list[Object] = []
    waiting: list[Object] = []
    dangling: list[Object] = []
    for reference in entry.owners:
        owner = graph.owner(entry, reference)
        if owner is None:
            (dangling if is_absent(reference) else solid).append(reference)
        else:
            (waiting if owner.waits_for_dependents else solid).append(reference)
    if solid:
        lost = dangling + waiting
        return Decision(DROP_OWNERS, owners=lost) if lost else Decision(KEEP)
    if waiting and graph.dependents(entry.uid):
        # A cycle of owners in foreground deletion would wait forever.
        circle = any(d.waits_for_dependents for d in graph.dependents(entry.uid))
        return Decision(DELETE, policy="Foreground", unblock=circle)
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
