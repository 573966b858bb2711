"""Creates the ServiceAccount ``default`` in every namespace. Upstream: ``pkg/controller/serviceaccount``."""

from collections.abc import Awaitable
from typing import override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import ApiError


class ServiceAccountsController(BaseController):
    name = "serviceaccount-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.namespaces = self.watch("v1", "namespaces")
        self.accounts = self.watch("v1", "serviceaccounts", field_selector="metadata.name=default")
        self.api = self.client.resource("v1", "serviceaccounts")
        self.namespaces.on(self._changed, lambda old, new: self._changed(new))
        self.accounts.on(delete=lambda account: self.queue.add(meta.namespace(account)))

    def _changed(self, namespace: Object) -> None:
        self.queue.add(meta.name(namespace))

    @override
    async def reconcile(self, key: str) -> None:
        namespace = self.namespaces.get(key)
        if namespace is None or is_terminating(namespace) or self.accounts.get(f"{key}/default"):
            return
        account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": key}}
        if created := await create_if_absent(self.api.create(account)):
            self.accounts.expect(created, lambda _: self.queue.add(key))


def is_terminating(namespace: Object) -> bool:
    return (namespace.get("status") or {}).get("phase") == "Terminating" or meta.is_deleting(namespace)


async def create_if_absent(call: Awaitable[Object]) -> Object | None:
    """Await a create call. Return None if the object exists, or if its namespace is terminating or deleted."""
    try:
        return await call
    except ApiError as error:
        if not (error.already_exists or error.namespace_terminating or error.not_found):
            raise
    return None
