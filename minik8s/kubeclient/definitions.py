"""Follows whether a custom resource is served, for controllers whose API the user may install later, or remove."""

import asyncio
from typing import override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.componentbase.process import first_failure
from minik8s.kubeclient.informer import Informer, without_managed_fields
from minik8s.kubeclient.rest import Client
from minik8s.util import wait


class CustomResourceInformer(Informer[Object]):
    """An informer that lists and watches only while its CustomResourceDefinition is established, and is empty at other
    times. It drops ``managedFields``.
    """

    def __init__(self, client: Client, api_version: str, plural: str) -> None:
        super().__init__(client.resource(api_version, plural), transform=without_managed_fields)
        self._definition = f"{plural}.{api_version.partition('/')[0]}"

    @override
    async def run(self) -> None:
        """Follow the definition, and the objects while it is there, until cancelled."""
        definitions = _informer_of(self.resource.client, self._definition)
        await first_failure(definitions.run(), self._run_while_established(definitions))

    async def _run_while_established(self, definitions: Informer[Object]) -> None:
        changed = asyncio.Event()
        definitions.on_any(lambda _: changed.set())

        async def until(is_established: bool) -> None:
            while any(map(_is_established, definitions.list())) != is_established:
                await changed.wait()
                changed.clear()

        while True:
            await until(is_established=True)
            watching = asyncio.create_task(super().run())
            removed = asyncio.create_task(until(is_established=False))
            try:
                await asyncio.wait([watching, removed], return_when=asyncio.FIRST_COMPLETED)
                if watching.done():
                    watching.result()
            finally:
                await wait.cancel(watching, removed)
            self.resource_version = ""
            self._replace({})  # the last deletions may not have arrived


async def wait_established(client: Client, name: str) -> None:
    """Wait until the CustomResourceDefinition with this name exists and is established."""
    definitions = _informer_of(client, name)
    established = asyncio.Event()
    definitions.on_any(lambda obj: established.set() if _is_established(obj) else None)
    watching = asyncio.create_task(definitions.run())
    try:
        await established.wait()
    finally:
        watching.cancel()
        await asyncio.gather(watching, return_exceptions=True)


def _informer_of(client: Client, name: str) -> Informer[Object]:
    """Return an informer of one CustomResourceDefinition, which leaves out its large schema."""
    return Informer(
        client.resource("apiextensions.k8s.io/v1", "customresourcedefinitions"),
        field_selector=f"metadata.name={name}",
        transform=lambda definition: {"metadata": definition["metadata"], "status": definition.get("status") or {}},
    )


def _is_established(definition: Object) -> bool:
    return meta.condition_is_true(definition, "Established")
