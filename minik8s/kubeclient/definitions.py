"""Waits for a custom resource to be served, for controllers whose API the user may install later."""

import asyncio

from minik8s.apimachinery import meta
from minik8s.kubeclient.informer import Informer
from minik8s.kubeclient.rest import Client


async def wait_established(client: Client, name: str) -> None:
    """Wait until the CustomResourceDefinition with this name exists and is established."""
    definitions = Informer(
        client.resource("apiextensions.k8s.io/v1", "customresourcedefinitions"), field_selector=f"metadata.name={name}"
    )
    established = asyncio.Event()
    definitions.on_any(lambda obj: established.set() if meta.condition_is_true(obj, "Established") else None)
    watching = asyncio.create_task(definitions.run())
    try:
        await established.wait()
    finally:
        watching.cancel()
        await asyncio.gather(watching, return_exceptions=True)
