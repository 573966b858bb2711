"""Reads that follow a change of a CRD see its objects by the new schema and selectable fields."""

import asyncio
from types import SimpleNamespace
from typing import Any

from minik8s.apiserver.extensions.reread import hold_reads
from tests.apiserver.conftest import ANY_STORE, Api
from tests.apiserver.extensions.definitions import DEFINITIONS, TEXT, establish, schema
from tests.apiserver.extensions.made import definition, instance, version
from tests.apiserver.watching import watching


async def test_reads_wait_until_the_objects_have_been_read_again() -> None:
    finish = asyncio.Event()

    async def reread() -> None:
        await finish.wait()

    async def consistent() -> bool:
        return finish.is_set()

    cacher = SimpleNamespace(consistent=consistent)
    endpoint: Any = SimpleNamespace(cacher=cacher)
    hold_reads(endpoint, asyncio.create_task(reread()))
    asyncio.get_running_loop().call_soon(finish.set)
    assert await endpoint.cacher.consistent()
    assert endpoint.cacher is cacher


@ANY_STORE
async def test_new_selectable_field_selects_stored_objects_and_their_history(api: Api) -> None:
    crd = definition("crontabs", "CronTab", version("v1", schema(when=TEXT)), scope="Cluster")
    path = f"{await establish(api, crd)}/crontabs"
    start = (await api.get(path))["metadata"]["resourceVersion"]
    await api.create(path, instance(crd))
    await api.get(path, labelSelector="a")  # the cache now remembers the object's fields
    await api.patch(f"{path}/mine", {"spec": {"when": "later"}})
    await api.get(path, labelSelector="a")

    selectable = [{"jsonPath": ".spec.when"}, {"jsonPath": ".spec.tier"}]
    newer = version("v1", schema(when=TEXT, tier={**TEXT, "default": "gold"}), selectableFields=selectable)
    await api.patch(f"{DEFINITIONS}/{crd['metadata']['name']}", {"spec": {"versions": [newer]}})
    await api.synced(DEFINITIONS)
    assert len((await api.get(path, fieldSelector="spec.when=later,spec.tier=gold"))["items"]) == 1
    async with watching(api, path, fieldSelector="spec.when=now", resourceVersion=start) as events:
        assert [(await events.next())["type"] for _ in range(2)] == ["ADDED", "DELETED"]
    await api.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}")
