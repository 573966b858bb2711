"""Maps events on dependent objects to the owners that must be reconciled.

Every workload controller owns objects of another kind: pods, or ReplicaSets for a Deployment. :class:`Dependents`
turns their events into owner keys. Adoption and release are in :mod:`controllers.util.controller_ref`.
"""

from collections.abc import Callable

from minik8s.apimachinery import meta, selectors, v1
from minik8s.apimachinery.meta import ObjectT, ReadOnlyObject
from minik8s.apimachinery.selectors import Selector, required_labels
from minik8s.controllers.util.expectations import ControllerExpectations
from minik8s.kubeclient import Informer, labelindex

#: The kinds whose controllers own other objects.
type Workload = v1.DaemonSet | v1.Deployment | v1.Job | v1.ReplicaSet | v1.StatefulSet


def selector_of(owner: Workload | v1.PodDisruptionBudget) -> Selector:
    """Return the owner's parsed ``spec.selector``; a missing selector matches nothing."""
    return selectors.from_label_selector(owner["spec"].get("selector"))


class Dependents[Owner: Workload]:
    """Event handlers that call ``wake`` with the key of every owner affected by a change to a dependent.

    ``owners`` is the informer of the owning kind, ``kind`` its name in controller references. ``expectations`` are
    updated before ``wake`` is called.
    """

    def __init__(
        self,
        owners: Informer[Owner],
        kind: str,
        wake: Callable[[str], None],
        *,
        expectations: ControllerExpectations | None = None,
        selector: Callable[[Owner], Selector] = selector_of,
    ) -> None:
        self._owners = owners
        self._kind = kind
        self._enqueue = wake
        self._expectations = expectations
        self._selector = selector
        owners.add_index("namespace", lambda owner: [meta.namespace(owner)])
        # Index the owners by the labels that they require, so that ``offer`` need not try every selector.
        labelindex.index_selectors(owners, lambda owner: required_labels(selector(owner)))

    def watch(self, dependents: Informer[ObjectT]) -> None:
        dependents.on(self._on_add, self._on_update, self._on_delete)

    def missed(self, dependent: ReadOnlyObject) -> None:
        """Stop waiting for a new object that is already gone or terminating. A handler for ``Informer.expect``."""
        owner = self.owner_of(dependent)
        if owner is not None and self._expectations is not None:
            self._expectations.creation_observed(owner)
        self._on_delete(dependent)

    def owner_of(self, dependent: ReadOnlyObject) -> str | None:
        """Return the ``namespace/name`` key of the object's controlling owner.

        Return None if it has none, if the owner is of another kind, or if the cache has none with that name and uid.
        """
        reference = meta.controller_of(dependent)
        if reference is None or reference["kind"] != self._kind:
            return None
        owner = self._owners.get(f"{meta.namespace(dependent)}/{reference['name']}")
        return meta.key(owner) if owner is not None and meta.uid(owner) == reference["uid"] else None

    def _on_add(self, dependent: ReadOnlyObject) -> None:
        if meta.is_deleting(dependent):  # already terminating, as seen after a restart or a relist
            self.missed(dependent)
            return
        owner = self.owner_of(dependent)
        if owner is not None:
            if self._expectations is not None:
                self._expectations.creation_observed(owner)
            self._enqueue(owner)
        else:
            self.offer(dependent)

    def _on_update(self, old: ReadOnlyObject, new: ReadOnlyObject) -> None:
        old_owner = self.owner_of(old)
        owner = self.owner_of(new)
        if old_owner is not None and old_owner != owner:
            self._enqueue(old_owner)
        if meta.is_deleting(new):
            self._on_delete(new)
        elif owner is not None:
            self._enqueue(owner)
        elif meta.labels(old) != meta.labels(new) or meta.controller_of(old) is not None:
            self.offer(new)

    def _on_delete(self, dependent: ReadOnlyObject) -> None:
        """Enqueue the owner of a deleted or terminating object. Orphans are ignored."""
        owner = self.owner_of(dependent)
        if owner is not None:
            if self._expectations is not None:
                self._expectations.deletion_observed(owner, meta.uid(dependent))
            self._enqueue(owner)

    def offer(self, dependent: ReadOnlyObject) -> None:
        """If the object is an orphan, enqueue every owner whose selector matches it."""
        if meta.controller_of(dependent) is not None:
            return
        for owner in labelindex.may_select(self._owners, dependent):
            if self._selector(owner).matches(meta.labels(dependent)):
                self._enqueue(meta.key(owner))
