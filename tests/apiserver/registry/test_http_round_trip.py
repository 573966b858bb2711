"""POST, GET and PUT of one full object of each kind: nothing sent is lost, and writing what was read changes nothing."""

import asyncio
import copy

import pytest

from minik8s.apimachinery.resources import RESOURCES, by_kind
from tests.apiserver.conftest import Api
from tests.apiserver.registry.made import Object
from tests.apiserver.registry.roundtrip import OBJECTS, lost

#: Lists to which admission adds: the usual tolerations, and the taints of a node that is not ready.
GROWN = {"Pod": {".spec.tolerations"}, "Node": {".spec.taints"}}


def test_round_trip_samples_cover_every_kind() -> None:
    here = {(o["apiVersion"], o["kind"]) for o in OBJECTS}
    assert {(r.api_version, r.kind) for r in RESOURCES if r.stored} == here


def is_settled(obj: Object) -> bool:
    """Return whether the server has written the status that it adds shortly after creating the object."""
    if obj["kind"] == "FlowSchema":
        return any(c["type"] == "Dangling" for c in obj["status"].get("conditions", ()))
    if obj["kind"] == "CustomResourceDefinition":  # the sample's caBundle is a placeholder, so it is never established
        return any(c["reason"] == "InvalidCABundle" for c in obj["status"].get("conditions") or ())
    return True


@pytest.mark.parametrize("obj", OBJECTS, ids=lambda o: f"{o['apiVersion']}-{o['kind']}")
async def test_object_read_by_get_can_be_put_back_unchanged(api: Api, namespace: str, obj: Object) -> None:
    resource = by_kind(obj["apiVersion"], obj["kind"])
    assert resource is not None
    root = f"/apis/{resource.api_version}" if resource.group else "/api/v1"
    obj, path = copy.deepcopy(obj), f"{root}/{resource.plural}"
    if resource.namespaced:
        path = f"{root}/namespaces/{namespace}/{resource.plural}"
        for field in ("involvedObject", "regarding"):
            if field in obj:
                obj[field]["namespace"] = namespace
    created = await api.create(path, obj, fieldValidation="Strict")
    one = f"{path}/{obj['metadata']['name']}"
    try:
        async with asyncio.timeout(20):
            while not is_settled(created):
                created = await api.get(one)
        assert set(lost(obj, created)) == GROWN.get(obj["kind"], set())
        read = await api.get(one)
        assert read == created
        assert await api.call("PUT", one, read, 200, params={"fieldValidation": "Strict"}) == read
    finally:
        await api.patch(one, {"metadata": {"finalizers": None}})
        await api.http.delete(one)
