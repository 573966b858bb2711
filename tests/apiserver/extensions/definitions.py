"""Creates CustomResourceDefinitions and waits until they are served."""

import asyncio
from collections.abc import Callable
from typing import Any

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from tests.apiserver.conftest import Api
from tests.apiserver.watching import watching
from tests.waiting import eventually_async

DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


async def until(api: Api, path: str, what: str, true: Callable[[Object], Any]) -> Object:
    """Watch an object and return it once the predicate is true for it."""
    name = path.rpartition("/")[2]
    async with watching(api, path.rpartition("/")[0], fieldSelector=f"metadata.name={name}") as events:
        async with asyncio.timeout(20):
            while True:
                event = await events.next(20)
                if event["type"] != "DELETED" and true(event["object"]):
                    return event["object"]
    raise AssertionError(what)


async def until_gone(api: Api, path: str) -> None:

    async def not_found():
        return (await api.http.get(path)).status_code == 404

    await eventually_async(not_found, "the object is gone", 20)


async def establish(api: Api, crd: Object) -> str:
    """Create a CRD, wait until it is established, and return the API path of its first version."""
    await api.create(DEFINITIONS, crd, fieldValidation="Strict")
    name, spec = crd["metadata"]["name"], crd["spec"]
    await until(api, f"{DEFINITIONS}/{name}", "established", lambda o: meta.condition_is_true(o, "Established"))
    return f"/apis/{spec['group']}/{spec['versions'][0]['name']}"


async def apply(api: Api, path: str, config: Object, manager: str, code: int = 200) -> Object:
    headers = {"content-type": "application/apply-patch+yaml"}
    return await api.call("PATCH", path, config, code, headers=headers, params={"fieldManager": manager})


TEXT, NUMBER = {"type": "string"}, {"type": "integer"}


def schema(**fields: Object) -> Object:
    return {"type": "object", "properties": {"spec": {"type": "object", "properties": fields}}}
