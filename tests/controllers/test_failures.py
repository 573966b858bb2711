"""A controller that fails: ``why`` names the object for as long as that lasts, and the controller can be stopped."""

import asyncio
import contextlib

import pytest_asyncio

from minik8s.apimachinery import meta
from minik8s.componentbase.process import first_failure
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.options import Options
from minik8s.controllers.statefulset.controller import StatefulSetController
from minik8s.diagnosis import diagnose, survey
from minik8s.kubeclient import Client, Config, InformerFactory, failureevents
from minik8s.util import wait
from tests.waiting import eventually_async


@pytest_asyncio.fixture
async def context(server):
    async with Client(Config.load(str(server.kubeconfig))) as client:
        yield Context(client, InformerFactory(client), Options())


class Fragile(BaseController):
    """Raises for a ConfigMap in the place that its data names, unless that place is in ``mended``."""

    name = "fragile"
    shares_cache = True

    def __init__(self, context):
        super().__init__(context)
        self.mended = set()
        self.maps = self.watch("v1", "configmaps", namespace="default")
        self.maps.add_index("any", lambda obj: self.raise_in("index function", obj) or [])
        self.maps.on_any(lambda obj: self.raise_in("handler", obj))
        self.maps.on_any(lambda obj: self.queue.add(meta.key(obj)))

    def raise_in(self, place, obj):
        if (obj.get("data") or {}).get("place") == place and place not in self.mended:
            raise KeyError(place)

    async def reconcile(self, key):
        self.raise_in("reconcile", self.maps.get(key) or {})


@contextlib.asynccontextmanager
async def running(context, monkeypatch):
    monkeypatch.setattr(failureevents, "_SETTLE_SECONDS", 0.01)
    monkeypatch.setattr(failureevents, "_RENEW_SECONDS", 0.2)
    recorder = failureevents.install(context.client, "manager")
    controller = Fragile(context)
    task = asyncio.create_task(first_failure(context.informers.run(), controller.run(), recorder.run()))
    try:
        yield controller
    finally:
        await wait.cancel(task)


async def test_why_names_an_object_until_it_is_mended_or_gone(context, monkeypatch, handler_errors):
    maps = context.client.resource("v1", "configmaps")

    async def named(*expected):
        findings = (await survey(context.client)).findings
        return sorted(each.path[-1].name for each in findings if each.rule == "component_fails") == sorted(expected)

    async with running(context, monkeypatch) as controller:
        places = {"a": "index function", "b": "handler", "c": "reconcile", "d": "handler", "e": "handler"}
        for name, place in places.items():
            manifest = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"place": place}}
            await maps.create(manifest, "default")
        await eventually_async(lambda: named(*"abcde"))
        [finding] = (await diagnose(context.client, await maps.get("c", "default"))).findings
        assert finding.message == "manager keeps failing on it: the fragile controller raised KeyError: 'reconcile'"

        for name in "abc":
            await maps.patch(name, {"data": {"place": "none"}}, "default")
        await maps.delete("d", "default")
        await eventually_async(lambda: named("e"))
        assert (await diagnose(context.client, await maps.get("c", "default"))).healthy

        controller.mended.add("handler")  # as when another object was the cause: "e" gets no event
        await eventually_async(named)


async def test_a_controller_stops_even_if_a_failed_write_replaces_its_cancellation(context):
    labels = {"app": "db"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "db", "image": "db"}]}}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    manifest = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": spec}
    loop = StatefulSetController(context)
    loop.sets._apply("ADDED", await loop.api.create(manifest, "default"))
    is_busy = asyncio.Event()

    async def create_pods(*arguments):
        await loop.api.patch("db", {"metadata": {"labels": labels}}, "default")  # the status write will conflict
        is_busy.set()
        await asyncio.Event().wait()

    loop._apply = create_pods
    task = asyncio.create_task(loop.controller.run())
    await wait.within(is_busy.wait(), 60)
    task.cancel()
    await eventually_async(task.done)
