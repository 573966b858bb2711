"""Soak tests: the controller manager must retain no memory for deleted Deployments, Services and Jobs."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.controllers import registry
from minik8s.controllers.component import build
from minik8s.controllers.garbagecollector import controller as garbagecollector
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.options import read
from minik8s.kubeclient import ApiError, Client, Config, InformerFactory, eventcorrelator, events
from minik8s.kubeclient.discovery import served
from minik8s.kubeclient.informer import without_managed_fields
from tests.apiserver.extensions.made import definition
from tests.apiserver.harness import ApiServer
from tests.controllers.hollow import hollow_nodes
from tests.controllers.workloads import namespace, workload
from tests.holding import leaked
from tests.waiting import eventually_async

COUNT = 10


@asynccontextmanager
async def manager(
    server: ApiServer, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[tuple[Client, list[BaseController]]]:
    """Run all controllers in this process, and yield a client with them."""
    # Shrink the bounded caches, so that they are full from the start.
    for module, limit in (
        (events, "_CACHE_LIMIT"),
        (eventcorrelator, "_MAX_ENTRIES"),
        (garbagecollector, "_ABSENT_LIMIT"),
        (garbagecollector, "_PRESENT_LIMIT"),
    ):
        monkeypatch.setattr(module, limit, 3)
    async with Client(Config.load(str(server.kubeconfig))) as client, Client(client.config) as own:
        informers = InformerFactory(own, transform=without_managed_fields)
        context = Context(own, informers, read([f"--kubeconfig={server.kubeconfig}"]))
        loops = build(registry.selected(["*"]), context, await served(own))
        work = [informers.run(), *(one.run() for one in loops), *(r.run() for r in context.recorders.values())]
        running = asyncio.gather(*work)
        try:
            yield client, loops
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)


async def test_controllers_retain_nothing_of_deleted_objects(
    server: ApiServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with manager(server, monkeypatch) as (client, loops), hollow_nodes(client, "node-a"):
        await _soak(client, loops)


async def test_controllers_retain_nothing_of_deleted_crds(
    server: ApiServer, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    # pytest keeps each warning, whose traceback would keep the watch of a deleted kind alive.
    caplog.set_level("ERROR", "minik8s.kubeclient.informer")
    monkeypatch.setattr(garbagecollector, "_CRD_SETTLE_SECONDS", 0.0)
    async with manager(server, monkeypatch) as (client, loops):
        collector = next(one for one in loops if isinstance(one, garbagecollector.GarbageCollector))
        where = await namespace(client, "kinds")
        definitions = client.resource("apiextensions.k8s.io/v1", "customresourcedefinitions")
        quotas = client.resource("v1", "resourcequotas")

        async def define_and_undo(letter: str) -> None:
            made = [definition(group=f"{letter}{number}.example.com") for number in range(COUNT)]
            names = [crd["metadata"]["name"] for crd in made]
            for crd in made:
                await definitions.create(crd)
            await eventually_async(lambda: _watched(collector, made, all), "they are watched", ignoring=ApiError)
            hard = {f"count/{name}": "5" for name in names}
            await quotas.create({"metadata": {"name": letter, "namespace": where}, "spec": {"hard": hard}})

            async def counted() -> bool:
                return len((await quotas.get(letter, where)).get("status", {}).get("used", ())) == COUNT

            await eventually_async(counted, "they are counted", ignoring=ApiError)
            await quotas.delete(letter, where)
            for name in names:
                await definitions.delete(name)
            await eventually_async(
                lambda: _watched(collector, made, lambda found: not any(found)),
                "they are watched no more",
                ignoring=ApiError,
            )

        assert not await leaked(define_and_undo, COUNT, loops)


async def _watched(collector: Any, made: list[Object], which: Callable[[Iterable[bool]], bool]) -> bool:
    return which((crd["spec"]["group"], crd["spec"]["names"]["plural"]) in collector._monitors for crd in made)


async def _soak(client: Client, loops: list[BaseController]) -> None:
    where = await namespace(client, "soak")
    deployments, pods = client.resource("apps/v1", "deployments"), client.resource("v1", "pods")
    services, slices = client.resource("v1", "services"), client.resource("discovery.k8s.io/v1", "endpointslices")

    async def live_and_die(name: str) -> None:
        service = {"selector": {"app": name}, "ports": [{"port": 80}]}
        await services.create({"metadata": {"name": name, "namespace": where}, "spec": service})
        await deployments.create(workload("Deployment", name, where, progressDeadlineSeconds=1))

        async def available() -> bool:
            return bool((await deployments.get(name, where))["status"].get("availableReplicas"))

        await eventually_async(available, f"{name} available", ignoring=ApiError)
        await deployments.delete(name, where)
        await services.delete(name, where)

    async def round_of_them(letter: str) -> None:
        await asyncio.gather(*(live_and_die(f"{letter}{number}") for number in range(COUNT)))
        for resource in (pods, slices, client.resource("apps/v1", "replicasets")):

            async def gone(resource: object = resource) -> bool:
                return not (await resource.list(where))["items"]  # type: ignore[attr-defined]

            await eventually_async(gone, "what belonged to them is gone", ignoring=ApiError)

    assert not await leaked(round_of_them, COUNT, loops)
