"""Controller references: adopting orphans that match a selector, and releasing objects that no longer match.

An owner manages the objects that carry its controller reference *and* match its selector. Adoption and release are
patches guarded by the object's uid. Upstream: ``pkg/controller/controller_ref_manager.go``.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Generic

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, ObjectT, ReadOnlyObject
from minik8s.apimachinery.selectors import NOTHING, Selector
from minik8s.kubeclient import ApiError, EventRecorder, ResourceClient
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH

_MANAGED_BY = "minik8s.io/managed-by"
_FEDERATED = "federation.minik8s.io/binding"


def controller_index(obj: ReadOnlyObject) -> list[str]:
    """Index an object by namespace and controller uid (empty for an orphan), for ``Informer.add_index``.

    The namespace is part of the key: otherwise a tenant's pods could pose as replicas of a set in another namespace.
    """
    reference = meta.controller_of(obj)
    return [f"{meta.namespace(obj)}/{reference['uid'] if reference else ''}"]


def is_managed_elsewhere(workload: ReadOnlyObject) -> bool:
    """Return whether a workload is labelled as another controller's, such as the federation add-on's.

    Its own controller then creates nothing for it and leaves its status alone, as ``spec.managedBy`` does for a Job.
    """
    return _MANAGED_BY in meta.labels(workload)


def skip_if_managed_elsewhere(workload: ReadOnlyObject, events: EventRecorder) -> bool:
    """Return :func:`is_managed_elsewhere`, and say so in an event unless the federation add-on has taken over."""
    if not is_managed_elsewhere(workload):
        return False
    if _FEDERATED not in meta.annotations(workload):
        label = f"{_MANAGED_BY}={meta.labels(workload)[_MANAGED_BY]}"
        reason = "a PropagationPolicy places it" if label.endswith("=federation") else "that is intended"
        message = f"No pods are created in this cluster, because of the label {label}. Unless {reason}, remove it"
        events.event(workload, "Normal", "ManagedElsewhere", message)
    return True


def owned_index(owner: ReadOnlyObject) -> str:
    """Return the `controller_index` key of the objects that ``owner`` controls."""
    return f"{meta.namespace(owner)}/{meta.uid(owner)}"


@dataclass
class Claims[T]:
    """The result of matching objects against an owner's selector.

    - ``keep``: owned objects that still match.
    - ``adopt``: matching orphans, to be patched with the owner's controller reference.
    - ``release``: owned objects that no longer match, to be patched to remove the reference.
    """

    keep: list[T] = field(default_factory=list)
    adopt: list[T] = field(default_factory=list)
    release: list[T] = field(default_factory=list)


def claim[T](
    selector: Selector,
    owned: Iterable[T],
    orphans: Iterable[T],
    *,
    owner_deleting: bool,
    labels: Callable[[T], Mapping[str, str]],
    deleting: Callable[[T], bool],
) -> Claims[T]:
    """Sort objects into kept, adopted and released.

    A terminating owner neither adopts nor releases, and terminating objects are not adopted.
    """
    if selector is NOTHING:
        # The owner would release every object it creates and create another, forever.
        raise EmptySelectorError("the selector matches nothing; skipping")
    claims: Claims[T] = Claims()
    for item in owned:
        if selector.matches(labels(item)):
            claims.keep.append(item)
        elif not owner_deleting:
            claims.release.append(item)
    if not owner_deleting:
        claims.adopt = [item for item in orphans if selector.matches(labels(item)) and not deleting(item)]
    return claims


class EmptySelectorError(Exception):
    """The owner has no selector, which validation should have rejected."""


class OwnerChanged(Exception):
    """The cached owner has been deleted or replaced, so nothing may be adopted for it."""


@dataclass(frozen=True, slots=True)
class ControllerRefManager(Generic[ObjectT]):
    """Adopts and releases objects for one ``owner``.

    ``owners`` is the API client for the owner's kind, ``dependents`` the one for the owned kind. Adoption adds
    ``finalizers`` to the object, and release removes them.
    """

    owner: ReadOnlyObject
    owners: ResourceClient[Any]
    dependents: ResourceClient[ObjectT]
    finalizers: Sequence[str] = ()

    async def claim_objects(
        self, selector: Selector, owned: Iterable[ObjectT], orphans: Iterable[ObjectT]
    ) -> list[ObjectT]:
        """Adopt matching orphans, release owned objects that no longer match, and return what is owned afterwards."""
        terminating = meta.is_deleting(self.owner)
        claims = claim(
            selector, owned, orphans, owner_deleting=terminating, labels=meta.labels, deleting=meta.is_deleting
        )
        return await self.apply(claims, object_of=lambda item: item, wrap=lambda item: item)

    async def apply[T](
        self, claims: Claims[T], *, object_of: Callable[[T], ObjectT], wrap: Callable[[ObjectT], T]
    ) -> list[T]:
        """Write the releases and adoptions in ``claims``, and return what is owned afterwards.

        ``object_of`` and ``wrap`` convert between the caller's items and API objects.
        """
        for item in claims.release:
            await self.release(object_of(item))
        if claims.adopt:
            await self.check_can_adopt()
            adopted = [await self.adopt(object_of(item)) for item in claims.adopt]
            claims.keep += [wrap(obj) for obj in adopted if obj is not None]
        return claims.keep

    async def check_can_adopt(self) -> None:
        """Raise OwnerChanged if the API server shows the owner as deleted, terminating or replaced.

        The garbage collector would delete any object adopted by such an owner.
        """
        owner = self.owner
        try:
            live = await self.owners.get(meta.name(owner), meta.namespace(owner) or None)
        except ApiError as error:
            if not error.not_found:
                raise
            raise OwnerChanged(f"{owner['kind']} {meta.key(owner)} is gone") from None
        if meta.uid(live) != meta.uid(owner) or meta.is_deleting(live):
            raise OwnerChanged(f"{owner['kind']} {meta.key(owner)} is being deleted or was replaced")

    async def adopt(self, obj: ObjectT) -> ObjectT | None:
        """Add the owner's controller reference to an object. Return the updated object, or None if it is gone."""
        metadata: v1.ObjectMeta = {"ownerReferences": [meta.controller_reference(self.owner)], "uid": meta.uid(obj)}
        if self.finalizers:
            metadata["finalizers"] = list(self.finalizers)
        return await self._patch(obj, metadata)

    async def release(self, obj: ObjectT) -> None:
        """Remove the owner's reference from an object."""
        metadata: Object = {
            "ownerReferences": [{"$patch": "delete", "uid": meta.uid(self.owner)}],
            "uid": meta.uid(obj),
        }
        if self.finalizers:
            metadata["$deleteFromPrimitiveList/finalizers"] = list(self.finalizers)
        await self._patch(obj, metadata)

    async def _patch(self, obj: ObjectT, metadata: ReadOnlyObject) -> ObjectT | None:
        try:
            return await self.dependents.patch(
                meta.name(obj), {"metadata": metadata}, meta.namespace(obj) or None, content_type=STRATEGIC_MERGE_PATCH
            )
        except ApiError as error:
            # Deleted, or replaced by an object of the same name (the uid precondition failed).
            if error.not_found or error.code == 422:
                return None
            raise
