"""Namespaces and workloads for the tests that run a cluster."""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client
from tests.waiting import eventually_async


async def namespace(client: Client, name: str) -> str:
    """A fresh namespace in which pods may be created."""
    await client.resource("v1", "namespaces").create({"metadata": {"name": name}})
    accounts = client.resource("v1", "serviceaccounts")
    await eventually_async(lambda: accounts.get("default", name), f"ServiceAccount of {name}", ignoring=ApiError)
    return name


def template(app: str, image: str = "img:1", **spec: Any) -> Object:
    return {"metadata": {"labels": {"app": app}}, "spec": {"containers": [{"name": "c", "image": image}], **spec}}


def workload(kind: str, name: str, where: str, **spec: Any) -> Object:
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": name, "namespace": where},
        "spec": {"selector": {"matchLabels": {"app": name}}, "template": template(name), **spec},
    }
