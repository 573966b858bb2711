"""Untidy Services and EndpointSlices for the comparisons of DNS and the proxy, and an API server to hold them.

A step is ``{"service": SPEC}``, which may have a ``status``, or ``{"slice": FIELDS}``. All belong to the Service ``web``.
"""

import contextlib
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from random import Random

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, Config
from tests.apiserver.harness import ApiServer, Pki, Store
from tests.comparisons.comparison import Script

SERVICE_RANGES = "10.96.0.0/16,fd00:10:96::/112"


def conditions(random: Random) -> Object:
    """Return an endpoint's conditions, each true, false or unset."""
    drawn = {
        "ready": random.choice([True, True, True, False, None]),
        "serving": random.choice([True, False, None]),
        "terminating": random.choice([True, False, None]),
    }
    return {name: value for name, value in drawn.items() if value is not None}


@contextlib.asynccontextmanager
async def api_server(folder: Path) -> AsyncIterator[tuple[ApiServer, Client]]:
    store = Store(folder / "store", "etcd_raft")
    server = ApiServer(folder, store, Pki(folder / "pki"), f"--service-cluster-ip-range={SERVICE_RANGES}")
    try:
        store.start()
        server.start()
        async with Client(Config.load(str(server.kubeconfig))) as client:
            yield server, client
    finally:
        server.stop()
        store.stop()


@contextlib.asynccontextmanager
async def created(client: Client, namespace: str, *scripts: tuple[str, Script]) -> AsyncIterator[dict[str, Object]]:
    """Create the objects of each named Service's script, in order, and yield the Services. Delete all on exit."""
    await client.resource("v1", "namespaces").create({"metadata": {"name": namespace}})
    services = client.resource("v1", "services")
    slices = client.resource("discovery.k8s.io/v1", "endpointslices")
    found = {}
    async with contextlib.AsyncExitStack() as cleanup:
        for name, script in scripts:
            for number, step in enumerate(script):
                if "service" in step:
                    metadata = {"name": name, "namespace": namespace}
                    found[name] = await services.create({"metadata": metadata, "spec": step["service"]})
                    cleanup.push_async_callback(services.delete, name, namespace)
                    if "status" in step:
                        await services.patch(name, {"status": step["status"]}, namespace, subresource="status")
                else:
                    labels = {"kubernetes.io/service-name": name}
                    metadata = {"name": f"{name}-{number}", "namespace": namespace, "labels": labels}
                    await slices.create({"metadata": metadata, **step["slice"]})
                    cleanup.push_async_callback(slices.delete, metadata["name"], namespace)
        yield found


def some(random: Random, choices: Sequence, least: int = 0, most: int = 3) -> list:
    return random.sample(choices, random.randint(least, min(most, len(choices))))
