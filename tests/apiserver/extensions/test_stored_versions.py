"""Custom resources read back as they were stored, whatever happens to their CRD or to the API server."""

from contextlib import asynccontextmanager

import pytest

from tests.apiserver.admission import webhook_server
from tests.apiserver.conftest import ANY_STORE, Api, http_client
from tests.apiserver.extensions.definitions import DEFINITIONS, NUMBER, TEXT, establish, schema
from tests.apiserver.extensions.made import definition, version
from tests.apiserver.harness import TOKEN, ApiServer
from tests.apiserver.watching import watching
from tests.waiting import eventually_async

pytestmark = ANY_STORE
OLD = schema(size=NUMBER, old=TEXT)
NEW = schema(size=NUMBER, colour={**TEXT, "default": "red"})


def relabel(request):
    objects = [{**obj, "apiVersion": request["desiredAPIVersion"]} for obj in request["objects"]]
    return {"convertedObjects": objects, "result": {"status": "Success"}}


class Pins:
    """A kind with two versions of different schemas, of which v1 is stored at first."""

    def __init__(self, api, crd):
        self.api = api
        self.group = crd["spec"]["group"]
        self.definition = f"{DEFINITIONS}/{crd['metadata']['name']}"

    def path(self, at):
        return f"/apis/{self.group}/{at}/pins"

    async def create(self, name, at, **spec):
        body = {"apiVersion": f"{self.group}/{at}", "kind": "Pin", "metadata": {"name": name}, "spec": spec}
        return await self.api.create(self.path(at), body)

    async def redefine(self, *versions):
        await self.api.patch(self.definition, {"spec": {"versions": versions}})
        await self.api.get(self.definition)  # a read waits until the server has seen the change

    async def specs(self, name, api=None):
        return [(await (api or self.api).get(f"{self.path(at)}/{name}"))["spec"] for at in ("v1", "v2")]


@pytest.fixture(params=["None", "Webhook"])
async def pins(request, api, pki):
    async with webhook_server.running(pki) as hooks:
        crd = definition("pins", "Pin", version("v1", OLD), version("v2", NEW, storage=False), scope="Cluster")
        if request.param == "Webhook":
            webhook = {"clientConfig": hooks.on("/convert", relabel), "conversionReviewVersions": ["v1"]}
            crd["spec"]["conversion"] = {"strategy": "Webhook", "webhook": webhook}
        await establish(api, crd)
        made = Pins(api, crd)
        yield made
        await api.call("DELETE", made.definition)


@asynccontextmanager
async def new_server(server, folder):
    second = ApiServer(folder, server.store, server.pki, *server.flags)
    second.start()
    try:
        async with http_client(second, headers={"authorization": f"Bearer {TOKEN}"}) as client:
            yield Api(client)
    finally:
        second.stop()


async def test_objects_keep_their_content_when_the_storage_version_is_switched(pins, api, server, tmp_path):
    first = await pins.create("a", "v1", size=5, old="kept")
    await pins.redefine(version("v1", OLD, storage=False), version("v2", NEW))
    await pins.create("b", "v1", size=6, old="dropped")
    await pins.create("c", "v1", size=7)
    await api.call("DELETE", f"{pins.path('v1')}/c")
    async with new_server(server, tmp_path) as restarted:
        async with watching(restarted, pins.path("v2"), resourceVersion=first["metadata"]["resourceVersion"]) as events:
            resumed = [await events.next(20) for _ in range(3)]
        assert [(event["type"], event["object"]["spec"]) for event in resumed] == [
            ("ADDED", {"size": 6, "colour": "red"}),
            ("ADDED", {"size": 7, "colour": "red"}),
            ("DELETED", {"size": 7, "colour": "red"}),
        ]
        for client in (api, restarted):
            assert await pins.specs("a", client) == [{"size": 5, "old": "kept"}, {"size": 5}]
            assert await pins.specs("b", client) == [{"size": 6}, {"size": 6, "colour": "red"}]
    await api.patch(f"{pins.path('v2')}/a", {"spec": {"size": 8}})
    assert await pins.specs("a") == [{"size": 8}, {"size": 8, "colour": "red"}]


async def test_field_that_leaves_the_schema_and_returns_is_still_stored(pins):
    async def reads(spec):
        return (await pins.specs("a"))[0] == spec

    await pins.create("a", "v1", size=5, old="kept")
    await pins.redefine(version("v1", schema(size=NUMBER)), version("v2", NEW, storage=False))
    await eventually_async(lambda: reads({"size": 5}), "the field is pruned", 30)
    await pins.redefine(version("v1", OLD), version("v2", NEW, storage=False))
    await eventually_async(lambda: reads({"size": 5, "old": "kept"}), "the field is back", 30)


async def test_watch_from_any_version_may_be_the_first_request(pins, api):
    await pins.create("a", "v1", size=5, old="kept")
    async with watching(api, pins.path("v2"), resourceVersion="0") as events:
        event = await events.next(20)
    assert (event["type"], event["object"]["spec"]) == ("ADDED", {"size": 5})


async def test_managers_of_a_version_last_until_it_leaves_the_crd(pins):
    async def versions_after(patch):
        entries = (await pins.api.patch(f"{pins.path('v1')}/a", patch))["metadata"]["managedFields"]
        return sorted(entry["apiVersion"].rpartition("/")[2] for entry in entries)

    await pins.create("a", "v2", size=1)
    await pins.redefine(version("v1", OLD), version("v2", NEW, storage=False, served=False))
    assert await versions_after({"spec": {"old": "x"}}) == ["v1", "v2"]
    await pins.redefine(version("v1", OLD))
    assert await versions_after({}) == ["v1"]
