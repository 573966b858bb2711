"""Controller references: adopting orphans that match a selector, and releasing objects that no longer match.

An owner manages the objects that carry its controller reference *and* match its selector. Adoption and release are
patches guarded by the object's uid. Upstream: ``pkg/controller/controller_ref_manager.go``.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import NOTHING, Selector
from minik8s.kubeclient import ApiError, ResourceClient
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH

T = TypeVar("T")


def controller_index(obj: Object) -> list[str]:
    """Index an object by namespace and controller uid (empty for an orphan), for ``Informer.add_index``.

    The namespace is part of the key: otherwise a tenant's pods could pose as replicas of a set in another namespace.
    """
    reference = meta.controller_of(obj)
    return [f"{meta.namespace(obj)}/{reference['uid'] if reference else ''}"]


def owned_index(owner: Object) -> str:
    """Return the `controller_index` key of the objects that ``owner`` controls."""
    return f"{meta.namespace(owner)}/{meta.uid(owner)}"


@dataclass
class Claims(Generic[T]):
    """Objects sorted by action: ``keep`` stay owned; ``adopt`` and ``release`` need a patch each."""

    keep: list[T] = field(default_factory=list)
    adopt: list[T] = field(default_factory=list)
    release: list[T] = field(default_factory=list)


def claim(
    selector: Selector,
    owned: Iterable[T],
    orphans: Iterable[T],
    *,
    owner_deleting: bool,
    labels: Callable[[T], Mapping[str, str]],
    deleting: Callable[[T], bool],
) -> Claims[T]:
    """Sort objects into kept, adopted and released. A terminating owner neither adopts nor releases; terminating
    objects are not adopted.
    """
    if selector is NOTHING:
        # The owner would release every object it creates and create another, forever.
        raise SelectsNothing("the selector selects nothing: left alone")
    claims: Claims[T] = Claims()
    for one in owned:
        if selector.matches(labels(one)):
            claims.keep.append(one)
        elif not owner_deleting:
            claims.release.append(one)
    if not owner_deleting:
        claims.adopt = [one for one in orphans if selector.matches(labels(one)) and not deleting(one)]
    return claims


class SelectsNothing(Exception):
    """The owner has no selector, which validation should have rejected."""


class OwnerChanged(Exception):
    """The cached owner has been deleted or replaced, so nothing may be adopted for it."""


async def ensure_alive(owners: ResourceClient, owner: Object) -> None:
    """Raise unless the server (not the cache) has this owner: what a deleted one adopts, the garbage collector removes."""
    try:
        live = await owners.get(meta.name(owner), meta.namespace(owner) or None)
    except ApiError as error:
        if not error.not_found:
            raise
        raise OwnerChanged(f"{owner['kind']} {meta.key(owner)} is gone") from None
    if meta.uid(live) != meta.uid(owner) or meta.is_deleting(live):
        raise OwnerChanged(f"{owner['kind']} {meta.key(owner)} is being deleted or was replaced")


async def settle(
    found: Claims[T],
    owner: Object,
    *,
    owners: ResourceClient,
    dependents: ResourceClient,
    object_of: Callable[[T], Object],
    claimant: Callable[[Object], T],
    finalizers: Sequence[str] = (),
) -> list[T]:
    """Releases and adopts as ``found`` says; gives what the owner has then, the adopted ones as the server has them now.

    Adoption adds ``finalizers``, release removes them.
    """
    for one in found.release:
        await release(dependents, owner, object_of(one), finalizers)
    if found.adopt:
        await ensure_alive(owners, owner)
        adopted = [await adopt(dependents, owner, object_of(one), finalizers) for one in found.adopt]
        found.keep += [claimant(obj) for obj in adopted if obj is not None]
    return found.keep


async def claim_objects(
    owner: Object,
    selector: Selector,
    owned: Iterable[Object],
    orphans: Iterable[Object],
    *,
    owners: ResourceClient,
    dependents: ResourceClient,
    finalizers: Sequence[str] = (),
) -> list[Object]:
    """`claim` and `settle` for plain objects."""
    found = claim(
        selector, owned, orphans, owner_deleting=meta.is_deleting(owner), labels=meta.labels, deleting=meta.is_deleting
    )
    return await settle(
        found,
        owner,
        owners=owners,
        dependents=dependents,
        object_of=lambda one: one,
        claimant=lambda one: one,
        finalizers=finalizers,
    )


async def adopt(
    dependents: ResourceClient, owner: Object, obj: Object, finalizers: Sequence[str] = ()
) -> Object | None:
    """Adopt an object; returns it as it is then, None if it has vanished meanwhile."""
    metadata: Object = {"ownerReferences": [meta.controller_reference(owner)], "uid": meta.uid(obj)}
    if finalizers:
        metadata["finalizers"] = list(finalizers)
    return await _patch(dependents, obj, {"metadata": metadata})


async def release(dependents: ResourceClient, owner: Object, obj: Object, finalizers: Sequence[str] = ()) -> None:
    metadata: Object = {"ownerReferences": [{"$patch": "delete", "uid": meta.uid(owner)}], "uid": meta.uid(obj)}
    if finalizers:
        metadata["$deleteFromPrimitiveList/finalizers"] = list(finalizers)
    await _patch(dependents, obj, {"metadata": metadata})


async def _patch(dependents: ResourceClient, obj: Object, patch: Object) -> Object | None:
    try:
        return await dependents.patch(
            meta.name(obj), patch, meta.namespace(obj) or None, content_type=STRATEGIC_MERGE_PATCH
        )
    except ApiError as error:
        # Deleted, or replaced by an object of the same name (the uid precondition failed).
        if error.not_found or error.code == 422:
            return None
        raise
