"""Views of the shared informers that return copies, so that a controller cannot corrupt what the others read."""

import builtins
from copy import deepcopy
from typing import Any, override

from minik8s.apimachinery.meta import ObjectT
from minik8s.kubeclient.informer import AddHandler, DeleteHandler, Informer, InformerFactory, UpdateHandler


class CopyingInformer(Informer[ObjectT]):
    """Reads the cache of a shared informer, and copies each object that it returns or passes to a handler."""

    def __init__(self, shared: Informer[ObjectT]) -> None:
        self._shared = shared

    def __getattr__(self, name: str) -> Any:
        return getattr(self._shared, name)

    @override
    def get(self, key: str) -> ObjectT | None:
        return deepcopy(self._shared.get(key))

    @override
    def list(self, namespace: str | None = None) -> builtins.list[ObjectT]:
        # One by one: cached replicas share their equal parts, and so would the items of a copied list.
        return [deepcopy(obj) for obj in self._shared.list(namespace)]

    @override
    def by_index(self, name: str, value: str) -> builtins.list[ObjectT]:
        return [deepcopy(obj) for obj in self._shared.by_index(name, value)]

    @override
    def on(
        self,
        add: AddHandler[ObjectT] | None = None,
        update: UpdateHandler[ObjectT] | None = None,
        delete: DeleteHandler[ObjectT] | None = None,
    ) -> None:
        self._shared.on(_with_copies(add), _with_copies(update), _with_copies(delete))

    @override
    async def on_in_slices(
        self, add: AddHandler[ObjectT], update: UpdateHandler[ObjectT], delete: DeleteHandler[ObjectT]
    ) -> None:
        await self._shared.on_in_slices(_with_copies(add), _with_copies(update), _with_copies(delete))


class CopyingFactory(InformerFactory):
    """Returns a :class:`CopyingInformer` for each informer of a shared factory."""

    def __init__(self, shared: InformerFactory) -> None:
        self._shared = shared

    def __getattr__(self, name: str) -> Any:
        return getattr(self._shared, name)

    @override
    def informer(self, api_version: str, plural: str, **filters: Any) -> Informer[ObjectT]:
        return CopyingInformer(self._shared.informer(api_version, plural, **filters))

    @override
    def existing(self, api_version: str, plural: str) -> Informer[ObjectT] | None:
        informer: Informer[ObjectT] | None = self._shared.existing(api_version, plural)
        return None if informer is None else CopyingInformer(informer)


def _with_copies(handler: Any) -> Any:
    return handler and (lambda *objects: handler(*map(deepcopy, objects)))
