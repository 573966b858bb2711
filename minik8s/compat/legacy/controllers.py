"""The released functions that :class:`~controllers.controller_ref.ControllerRefManager` replaces."""

from collections.abc import Callable, Iterable, Sequence
from typing import TypeVar

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import Selector
from minik8s.controllers.controller_ref import Claims, ControllerRefManager
from minik8s.kubeclient import ResourceClient

T = TypeVar("T")


async def ensure_alive(owners: ResourceClient, owner: Object) -> None:
    await ControllerRefManager(owner, owners, owners).check_can_adopt()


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
    manager = ControllerRefManager(owner, owners, dependents, finalizers)
    return await manager.apply(found, object_of=object_of, wrap=claimant)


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
    return await ControllerRefManager(owner, owners, dependents, finalizers).claim_objects(selector, owned, orphans)


async def adopt(
    dependents: ResourceClient, owner: Object, obj: Object, finalizers: Sequence[str] = ()
) -> Object | None:
    return await ControllerRefManager(owner, dependents, dependents, finalizers).adopt(obj)


async def release(dependents: ResourceClient, owner: Object, obj: Object, finalizers: Sequence[str] = ()) -> None:
    await ControllerRefManager(owner, dependents, dependents, finalizers).release(obj)
