"""A conversion webhook is asked whenever upstream asks it: for field ownership, and for each read of the latest state."""

import pytest

from minik8s.apimachinery import meta
from tests.apiserver.admission import webhook_server
from tests.apiserver.conftest import ANY_STORE
from tests.apiserver.extensions.definitions import (
    DEFINITIONS,
    NUMBER,
    TEXT,
    apply,
    establish,
    schema,
    until,
    until_gone,
)
from tests.apiserver.extensions.made import definition, instance, version

pytestmark = ANY_STORE
SIZE_FIELDS = {"v1": "size", "v2": "capacity"}
SUBRESOURCES = {"status": {}, "scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}}


class Disks:
    """A kind that is stored in v1. Its webhook renames ``size`` to ``capacity``, and appends ``unit`` in v2."""

    def __init__(self, api):
        self.api = api
        self.group = ""
        self.unit = ""
        self.is_down = False

    def convert(self, request):
        if self.is_down:
            return {"result": {"status": "Failed", "message": "out of order"}}
        wanted = request["desiredAPIVersion"]
        for obj in request["objects"]:
            old = SIZE_FIELDS[obj["apiVersion"][-2:]]
            obj["apiVersion"] = wanted
            if old in obj.get("spec", {}):
                unit = self.unit if wanted.endswith("v2") else ""
                obj["spec"][SIZE_FIELDS[wanted[-2:]]] = obj["spec"].pop(old) + unit
        return {"convertedObjects": request["objects"], "result": {"status": "Success"}}

    def path(self, at, rest="/a"):
        return f"/apis/{self.group}/{at}/disks{rest}"

    async def apply(self, at, manager, code=200, rest="/a", metadata=None, **content):
        head = {"apiVersion": f"{self.group}/{at}", "kind": "Disk", "metadata": {"name": "a", **(metadata or {})}}
        return await apply(self.api, self.path(at, rest), head | content, manager, code)


@pytest.fixture
async def disks(api, pki):
    made = Disks(api)
    versions = []
    for name, field in SIZE_FIELDS.items():
        root = schema(**{field: TEXT}, note=TEXT, replicas=NUMBER)
        root["properties"]["status"] = {"type": "object", "properties": {"phase": TEXT}}
        versions.append(version(name, root, storage=name == "v1", subresources=SUBRESOURCES))
    crd = definition("disks", "Disk", *versions, scope="Cluster")
    made.group = crd["spec"]["group"]
    async with webhook_server.running(pki) as hooks:
        webhook = {"clientConfig": hooks.on("/convert", made.convert), "conversionReviewVersions": ["v1"]}
        crd["spec"]["conversion"] = {"strategy": "Webhook", "webhook": webhook}
        await establish(api, crd)
        yield made
        await api.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}")


def managers(obj):
    return sorted(entry["manager"] for entry in obj["metadata"].get("managedFields", ()))


async def test_renamed_field_conflicts_and_is_taken_by_an_update(disks, api):
    await disks.apply("v1", "one", 201, spec={"size": "1"})
    refused = await disks.apply("v2", "two", 409, spec={"capacity": "2"})
    assert refused["message"].endswith('conflict with "one": .spec.size')
    assert managers(await api.patch(disks.path("v2"), {"spec": {"capacity": "2"}}, fieldManager="two")) == ["two"]


async def test_manager_that_moves_to_another_version_can_drop_a_renamed_field(disks):
    await disks.apply("v1", "one", 201, spec={"size": "1", "note": "n"})
    assert (await disks.apply("v2", "one", spec={"note": "n"}))["spec"] == {"note": "n"}


async def test_write_in_the_storage_version_needs_the_webhook_for_managers_of_another(disks, api):
    await disks.apply("v2", "one", 201, spec={"capacity": "1"})
    disks.is_down = True
    assert "out of order" in (await disks.apply("v1", "two", 500, spec={"note": "n"}))["message"]
    assert managers(await api.patch(disks.path("v1"), {"spec": {"note": "n"}})) == ["one"]


async def test_pruning_shows_the_webhook_an_object_without_metadata(disks):
    await disks.apply("v1", "one", 201, metadata={"labels": {"a": "b"}}, spec={"size": "1"})
    await disks.apply("v1", "two", spec={"note": "n"})
    refused = await disks.apply("v2", "one", 500, spec={"capacity": "1"})
    assert refused["message"].startswith("failed to prune fields: failed add back owned items: ")
    assert refused["message"].endswith("missing metadata in converted object")


async def test_discarded_status_conflicts_only_with_managers_of_another_version(disks):
    await disks.apply("v1", "one", 201, spec={"note": "n"})
    await disks.apply("v2", "controller", rest="/a/status", spec={"note": "discarded"}, status={"phase": "Ready"})
    await disks.apply("v2", "two", status={"phase": "discarded"})
    await disks.apply("v1", "two", 409, status={"phase": "discarded"})


async def test_reads_show_an_upgraded_webhook(disks, api):
    await disks.apply("v1", "one", 201, spec={"size": "1"})
    listed = await api.get(disks.path("v2", ""))
    disks.unit = "Gi"
    assert (await api.get(disks.path("v2")))["spec"] == {"capacity": "1Gi"}
    exact = {"resourceVersion": listed["metadata"]["resourceVersion"], "resourceVersionMatch": "Exact"}
    for options in ({}, {"limit": 1}, exact):
        assert (await api.get(disks.path("v2", ""), **options))["items"][0]["spec"] == {"capacity": "1Gi"}


async def test_requests_for_a_cached_object_fail_while_the_webhook_is_down(disks, api):
    await disks.apply("v1", "one", 201, spec={"size": "1", "replicas": 1})
    await api.get(disks.path("v2"))
    disks.is_down = True
    for rest in ("", "/a", "/a/status", "/a/scale"):
        await api.get(disks.path("v2", rest), 500)
    await api.patch(disks.path("v2"), {}, code=500)
    await api.call("DELETE", disks.path("v2"), code=500)
    await api.get(disks.path("v2"), resourceVersion="0")  # upstream's watch cache answers this too
    await api.get(disks.path("v1"))


async def test_kind_with_a_blank_ca_bundle_is_served_but_not_discovered(api):
    crd = definition(scope="Cluster")
    client = {"url": "https://127.0.0.1:1/", "caBundle": "Cg=="}
    webhook = {"clientConfig": client, "conversionReviewVersions": ["v1"]}
    crd["spec"]["conversion"] = {"strategy": "Webhook", "webhook": webhook}
    path = f"{DEFINITIONS}/{crd['metadata']['name']}"
    root = f"/apis/{crd['spec']['group']}/v1"
    await api.create(DEFINITIONS, crd)
    stored = await until(api, path, "named", lambda obj: obj["status"].get("conditions"))
    assert meta.get_condition(stored, "Established")["reason"] == "InvalidCABundle"

    await apply(api, f"{root}/crontabs/mine", instance(crd), "user", 201)
    assert (await api.http.get(root)).status_code == 404

    await api.call("DELETE", path)
    await until_gone(api, path)
    del client["caBundle"]
    await establish(api, crd)
    assert (await api.call("GET", f"{root}/crontabs"))["items"] == []
    await api.call("DELETE", path)
