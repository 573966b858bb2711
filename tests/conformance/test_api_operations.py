"""Every verb and patch type on each kind whose API is part of conformance, with the controllers running."""

import copy
from contextlib import aclosing

import pytest

from minik8s.apimachinery.resources import by_kind
from minik8s.kubeclient import ApiError
from minik8s.kubeclient.rest import APPLY_PATCH, JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH
from tests.apiserver.registry.roundtrip import OBJECTS, lost

NOW = "2030-01-01T00:00:00Z"
CONDITION = {"type": "Checked", "status": "True", "reason": "Test", "message": "by a test", "lastTransitionTime": NOW}
CONDITIONS = {"conditions": [CONDITION]}
#: A status to write, or None for a kind that has none.
KINDS = {
    "ClusterTrustBundle": None,
    "ConfigMap": None,
    "DeviceClass": None,
    "DeviceTaintRule": CONDITIONS,
    "EndpointSlice": None,
    "Endpoints": None,
    "Event": None,
    "FlowSchema": CONDITIONS,
    "IPAddress": None,
    "IngressClass": None,
    "MutatingAdmissionPolicy": None,
    "MutatingAdmissionPolicyBinding": None,
    "PodCertificateRequest": {"conditions": [{**CONDITION, "type": "Denied"}]},
    "PriorityLevelConfiguration": CONDITIONS,
    "ResourceClaim": {"allocation": {}},
    "ResourceClaimTemplate": None,
    "ResourceQuota": {"hard": {"pods": "7"}},
    "ResourceSlice": None,
    "Service": CONDITIONS,
    "ServiceCIDR": CONDITIONS,
    "StorageVersionMigration": CONDITIONS,
    "ValidatingAdmissionPolicy": CONDITIONS,
    "ValidatingAdmissionPolicyBinding": None,
    "VolumeAttributesClass": None,
}
SAMPLES = [obj for obj in OBJECTS if obj["kind"] in KINDS]
PATCHES = (MERGE_PATCH, STRATEGIC_MERGE_PATCH, APPLY_PATCH, JSON_PATCH)
LABELS = {"test": "operations"}
SELECTOR = "test=operations"


class Sample:
    """One object, and the client of its kind."""

    def __init__(self, cluster, obj):
        self.resource = by_kind(obj["apiVersion"], obj["kind"])
        self.client = cluster.client
        self.api = cluster.client.resource(obj["apiVersion"], self.resource.plural)
        self.name = obj["metadata"]["name"]
        self.namespace = cluster.namespace if self.resource.namespaced else None
        self.obj = {**copy.deepcopy(obj), "metadata": {"name": self.name, "labels": LABELS}}
        for field in {"involvedObject", "regarding"} & obj.keys():
            self.obj[field]["namespace"] = self.namespace

    async def create(self):
        return await self.api.create(self.obj, self.namespace)

    async def put(self, change, subresource=None):
        """Read, change and write the object, again after a conflict with a controller."""
        while True:
            obj = await self.api.get(self.name, self.namespace, subresource=subresource)
            change(obj)
            try:
                return await self.api.update(obj, subresource=subresource)
            except ApiError as error:
                if not error.conflict:
                    raise

    async def patch(self, kind, fields, operations, subresource=None):
        head = {"apiVersion": self.obj["apiVersion"], "kind": self.obj["kind"], "metadata": {"name": self.name}}
        body = operations if kind == JSON_PATCH else head | fields
        options = {"content_type": kind, "subresource": subresource, "field_manager": "test"}
        return await self.api.patch(self.name, body, self.namespace, force=kind == APPLY_PATCH, **options)

    async def events_until_deleted(self, since):
        events = []
        async with aclosing(self.api.watch(resource_version=since, label_selector=SELECTOR, bookmarks=False)) as watch:
            async for event in watch:
                events.append(event)
                if event.type == "DELETED":
                    return events
        raise AssertionError("the watch ended")

    async def version(self):
        return (await self.api.list(label_selector=SELECTOR))["metadata"]["resourceVersion"]


def identity(obj):
    return f"{obj['apiVersion']}-{obj['kind']}"


def test_every_listed_kind_has_a_sample():
    assert {obj["kind"] for obj in SAMPLES} == KINDS.keys()


@pytest.mark.parametrize("obj", SAMPLES, ids=identity)
def test_kind_supports_every_verb(cluster, obj):
    sample = Sample(cluster, obj)

    async def exercise():
        listed = await sample.client.json("GET", sample.api.path().rpartition("/")[0])
        verbs = {entry["name"]: set(entry["verbs"]) for entry in listed["resources"]}
        assert verbs[sample.resource.plural] == {
            "create", "get", "list", "watch", "update", "patch", "delete", "deletecollection",
        }  # fmt: skip
        has_status = KINDS[obj["kind"]] is not None
        assert verbs.get(f"{sample.resource.plural}/status") == ({"get", "update", "patch"} if has_status else None)

        since = await sample.version()
        uid = (await sample.create())["metadata"]["uid"]
        for namespace in {None, sample.namespace}:
            (found,) = (await sample.api.list(namespace, label_selector=SELECTOR))["items"]
            assert found["metadata"]["uid"] == uid
        await sample.put(lambda obj: obj["metadata"]["labels"].update(step="put"))
        for number, kind in enumerate(PATCHES):
            fields = {"metadata": {"name": sample.name, "labels": {"step": str(number)}}}
            await sample.patch(kind, fields, [{"op": "add", "path": "/metadata/labels/step", "value": str(number)}])
        await sample.api.delete(sample.name, sample.namespace, uid=uid)
        events = await sample.events_until_deleted(since)
        assert [event.type for event in events] == ["ADDED", *["MODIFIED"] * (len(events) - 2), "DELETED"]
        steps = dict.fromkeys(event.object["metadata"]["labels"].get("step") for event in events)
        assert list(steps) == [None, "put", "0", "1", "2", "3"]

        since = await sample.version()
        await sample.create()
        await sample.api.delete_collection(sample.namespace, label_selector="test=other")
        assert "deletionTimestamp" not in (await sample.api.get(sample.name, sample.namespace))["metadata"]
        await sample.api.delete_collection(sample.namespace, label_selector=SELECTOR)
        await sample.events_until_deleted(since)
        with pytest.raises(ApiError, match="not found"):
            await sample.api.get(sample.name, sample.namespace)

    cluster.run(exercise())


@pytest.mark.parametrize("obj", [obj for obj in SAMPLES if KINDS[obj["kind"]] is not None], ids=identity)
def test_status_is_written_by_put_and_every_patch_type(cluster, obj):
    sample, status = Sample(cluster, obj), KINDS[obj["kind"]]

    async def write(how):
        since = await sample.version()
        created = await sample.create()
        if how == "put":
            written = await sample.put(lambda obj: obj.update(status=status), "status")
        else:
            operations = [{"op": "add", "path": "/status", "value": status}]
            written = await sample.patch(how, {"status": status}, operations, "status")
        others = status.keys() - {"conditions"}
        assert not lost({field: status[field] for field in others}, written["status"]), how
        assert all(condition in written["status"]["conditions"] for condition in status.get("conditions", ())), how
        assert written["spec"] == created["spec"]
        await sample.api.delete(sample.name, sample.namespace)
        await sample.events_until_deleted(since)

    for how in ("put", *PATCHES):
        cluster.run(write(how))
