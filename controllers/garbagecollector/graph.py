"""The garbage collector's in-memory graph of objects and their ownerReferences.

It does no I/O. Each update returns the uids of the objects that the collector must examine again.
"""

from dataclasses import dataclass, field
from typing import override

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.discovery import ApiResource


@dataclass(slots=True, eq=False)
class Entry:
    """A node of the ownership graph: the metadata of one object that garbage collection needs."""

    resource: ApiResource
    namespace: str
    name: str
    uid: str
    version: str
    owners: list[v1.OwnerReference] = field(default_factory=list)
    finalizers: tuple[str, ...] = ()
    deleting: bool = False

    @property
    def waits_for_dependents(self) -> bool:
        """Whether the object is in foreground deletion, waiting for its blocking dependents to be deleted."""
        return self.deleting and meta.FOREGROUND_FINALIZER in self.finalizers

    @property
    def orphans_dependents(self) -> bool:
        return self.deleting and meta.ORPHAN_FINALIZER in self.finalizers

    def may_own(self, namespace: str) -> bool:
        """Return whether this object may own objects in ``namespace``. Cross-namespace references could block another
        tenant's deletions.
        """
        return self.namespace in ("", namespace)

    def is_named_by(self, reference: v1.OwnerReference) -> bool:
        """Return whether the reference has this object's name and kind, which may be in lower case."""
        kind = self.resource.kind
        return reference["name"] == self.name and reference["kind"] in (kind, kind.lower())

    def blocks(self, owner: str) -> bool:
        """Return whether this object's reference to the ``owner`` uid sets ``blockOwnerDeletion``."""
        return any(r["uid"] == owner and r.get("blockOwnerDeletion") for r in self.owners)

    @override
    def __str__(self) -> str:
        prefix = f"{self.namespace}/" if self.namespace else ""
        return f"{self.resource.kind} {prefix}{self.name}"


class Graph:
    """All monitored objects by uid, with an index from each owner to its dependents."""

    def __init__(self) -> None:
        self._entries: dict[str, Entry] = {}
        # By the owner's uid, also for owners that were never seen.
        self._dependents: dict[str, dict[str, None]] = {}

    def __len__(self) -> int:
        return len(self._entries)

    def get(self, uid: str) -> Entry | None:
        return self._entries.get(uid)

    def owner(self, entry: Entry, reference: v1.OwnerReference) -> Entry | None:
        """Return the owner that ``reference`` names, if it is in the graph and may own ``entry``."""
        owner = self._entries.get(reference["uid"])
        is_valid = owner is not None and owner.may_own(entry.namespace) and owner.is_named_by(reference)
        return owner if is_valid else None

    def dependents(self, uid: str) -> list[Entry]:
        owner = self._entries.get(uid)
        dependents = [self._entries[dependent] for dependent in self._dependents.get(uid, ())]
        return (
            dependents
            if owner is None
            else [dependent for dependent in dependents if owner.may_own(dependent.namespace)]
        )

    def count_dependents(self, uid: str) -> int:
        """Return the number of objects that name ``uid`` as an owner."""
        return len(self._dependents.get(uid, ()))

    def observe(self, resource: ApiResource, obj: Object) -> set[str]:
        """Add or update an object, and return the uids to reprocess."""
        metadata = obj["metadata"]
        uid = metadata["uid"]
        previous = self._entries.get(uid)
        owners = metadata.get("ownerReferences") or []
        entry = Entry(
            resource,
            metadata.get("namespace") or "",
            metadata["name"],
            uid,
            metadata["resourceVersion"],
            owners,
            tuple(metadata.get("finalizers") or ()),
            bool(metadata.get("deletionTimestamp")),
        )
        self._entries[uid] = entry
        old_owners = previous.owners if previous else []
        affected: set[str] = set()
        if owners != old_owners:
            affected |= self._update_edges(uid, old_owners, owners)
        if entry.orphans_dependents or entry.waits_for_dependents:
            affected.add(uid)
            if entry.waits_for_dependents and not (previous and previous.waits_for_dependents):
                affected.update(self._dependents.get(uid, ()))
                affected.update(r["uid"] for r in owners)
        return affected

    def forget(self, uid: str) -> set[str]:
        """Remove a deleted object, and return the uids to reprocess: its dependents, and owners that waited for it."""
        entry = self._entries.pop(uid, None)
        if entry is None:
            return set()
        affected = set(self._dependents.get(uid, ()))
        affected |= self._update_edges(uid, entry.owners, [])
        affected.discard(uid)
        return affected

    def _update_edges(
        self, uid: str, old_references: list[v1.OwnerReference], new_references: list[v1.OwnerReference]
    ) -> set[str]:
        """Replace the object's edges to its owners, and return the uids to reprocess."""
        affected = set()
        new_owners = {reference["uid"] for reference in new_references}
        for reference in old_references:
            owner_uid = reference["uid"]
            if owner_uid not in new_owners:
                dependents = self._dependents.get(owner_uid, {})
                dependents.pop(uid, None)
                if not dependents:
                    self._dependents.pop(owner_uid, None)
            # An owner is affected only if it waits for its dependents.
            owner = self._entries.get(owner_uid)
            if owner_uid == uid or (owner and owner.waits_for_dependents):
                affected.add(owner_uid)

        for reference in new_references:
            self._dependents.setdefault(reference["uid"], {})[uid] = None
            owner = self.owner(self._entries[uid], reference)
            if owner is None or owner.waits_for_dependents:
                affected.add(uid)
        return affected
