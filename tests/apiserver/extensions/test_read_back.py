"""Every write that the API server acknowledges can be read back. Values are compared as JSON text."""

import json
import random

import pytest

from tests.apiserver.conftest import ANY_STORE, Api
from tests.apiserver.extensions.definitions import establish
from tests.apiserver.extensions.made import definition, version

pytestmark = ANY_STORE

FREE = {"x-kubernetes-preserve-unknown-fields": True}
ITEM = {"type": "object", "required": ["name"], "properties": {"name": {"type": "string"}}, **FREE}
KEYED = {"type": "array", "items": ITEM, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"]}
PART = {"type": "object", "properties": {"free": FREE, "keyed": KEYED}}
SCHEMA = {"type": "object", "properties": {"spec": PART, "status": PART}}
#: Few values, most of which Python takes for another.
SCALARS = [0, False, 0.0, 1, True, 1.0, 1.5, "1", 2**53 + 1]
MEDIA = {
    "PUT": "application/json",
    "merge": "application/merge-patch+json",
    "json": "application/json-patch+json",
    "apply": "application/apply-patch+yaml",
}


def part(values: list) -> dict:
    return {"free": {"a": values[0], "b": [{"c": values[1]}]}, "keyed": [{"name": "x", "d": values[2]}]}


def text(value: object) -> str:
    return json.dumps(value, sort_keys=True)


def as_served(values: list) -> dict:
    return part([int(value) if type(value) is float and value.is_integer() else value for value in values])


async def send(api: Api, path: str, how: str, obj: dict, field: str, code: int = 200, **params: str) -> dict:
    body = obj
    if how == "json":
        body = [{"op": "add", "path": f"/{name}", "value": obj[name]} for name in ("metadata", field)]
    method = "PUT" if how == "PUT" else "PATCH"
    params = {"fieldManager": "one", **params}
    return await api.call(method, path, body, code, headers={"content-type": MEDIA[how]}, params=params)


async def created(api: Api, values: list) -> tuple[str, dict]:
    crd = definition("things", "Thing", version("v1", SCHEMA, subresources={"status": {}}), scope="Cluster")
    path = f"{await establish(api, crd)}/things/a"
    head = {"apiVersion": f"{crd['spec']['group']}/v1", "kind": "Thing", "metadata": {"name": "a"}}
    await send(api, path, "apply", {**head, "spec": part(values)}, "spec", 201)
    await send(api, f"{path}/status", "apply", {**head, "status": part(values)}, "status")
    return path, head


@pytest.mark.parametrize("seed", [1, 2])
async def test_every_acknowledged_write_is_read_back(api: Api, seed: int):
    rng = random.Random(seed)
    values = {"spec": [1, 0, True], "status": [1, 0, True]}
    path, head = await created(api, values["spec"])
    before = await api.get(path)
    for step in range(120):
        field = rng.choice(["spec", "spec", "status"])
        how = rng.choice(list(MEDIA))
        values[field][rng.randrange(3)] = rng.choice(SCALARS[: rng.choice([2, 6, 6, None])])
        metadata = {"name": "a", "resourceVersion": before["metadata"]["resourceVersion"]}
        if how != "apply":
            metadata = before["metadata"]
        if rng.random() < 0.2:
            metadata = {**metadata, "labels": {"step": str(step)}}
        obj = {**head, "metadata": metadata, field: part(values[field])}
        force = {"force": "true"} if how == "apply" else {}
        answer = await send(api, path if field == "spec" else f"{path}/status", how, obj, field, **force)

        after = await api.get(path)
        context = f"step {step}: {how} of {field}, from {text(before[field])}"
        assert text(after[field]) == text(as_served(values[field])), context
        assert text(answer[field]) == text(after[field]), context
        assert after["metadata"]["resourceVersion"] == answer["metadata"]["resourceVersion"], context
        is_changed = text(after["spec"]) != text(before["spec"])
        if field == "spec" and how != "apply":
            is_changed |= text(obj["spec"]) != text(after["spec"])  # 1.0 was sent, and 1 is stored
        assert after["metadata"]["generation"] == before["metadata"]["generation"] + is_changed, context
        before = after


@pytest.mark.parametrize(("how", "generation"), [("PUT", 2), ("merge", 2), ("json", 2), ("apply", 1)])
async def test_a_whole_float_raises_the_generation_unless_it_is_applied(api: Api, how: str, generation: int):
    path, head = await created(api, [3, "3.0,", 1.5])
    if how != "apply":
        head["metadata"] = (await api.get(path))["metadata"]
    same = await send(api, path, how, {**head, "spec": part([3, "3.0,", 1.5])}, "spec")
    assert same["metadata"]["generation"] == 1
    answer = await send(api, path, how, {**head, "spec": part([3.0, "3.0,", 1.5])}, "spec")
    assert (answer["metadata"]["generation"], text(answer["spec"])) == (generation, text(same["spec"]))


@pytest.mark.parametrize("index", range(3))
async def test_applying_true_conflicts_with_the_manager_of_one(api: Api, index: int):
    path, head = await created(api, [1, 1, 1])
    values = [True if i == index else 1 for i in range(3)]
    await send(api, path, "apply", {**head, "spec": part([1.0, 1.0, 1.0])}, "spec", fieldManager="two")
    await send(api, path, "apply", {**head, "spec": part(values)}, "spec", 409, fieldManager="two")
