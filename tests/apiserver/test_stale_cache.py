"""A request that swaps nothing in the store must not trust the watch cache, which may lag."""

import copy
from types import SimpleNamespace
from unittest.mock import AsyncMock

from minik8s.apiserver.handlers import commit
from minik8s.apiserver.handlers.delete import Deletion
from tests.apiserver.registry.made import create, pod, strategy_of


def version(revision, **metadata):
    made = create(pod(nodeName="n"))
    made["metadata"] |= {"resourceVersion": str(revision), **metadata}
    return made


def endpoint(cached, stored):
    """An endpoint whose cache has the pod at revision 1, and whose store has it at revision 2, or not at all."""
    return SimpleNamespace(
        resource=strategy_of(cached).resource,
        strategy=strategy_of(cached),
        cached={"default/p": SimpleNamespace(revision=1)}.get,
        decode_entry=lambda entry: copy.deepcopy(cached),
        read_from_store=AsyncMock(return_value=stored and (stored, 2)),
        store=SimpleNamespace(replace=AsyncMock(return_value=3)),
        key=lambda namespace, name: f"{namespace}/{name}",
        storage_key=str,
        encode=copy.deepcopy,
        allocate=None,
        read_back=None,
    )


async def delete(served, *, dry_run):
    request = SimpleNamespace(user=None, info=SimpleNamespace(verb="delete"), warnings=[], annotations={}, waits=[])
    deleted, _ = await Deletion(request, served, AsyncMock(), "default", "p", {}, dry_run=dry_run).run()
    return deleted["metadata"]


async def test_a_dry_run_may_create_an_object_that_was_just_deleted():
    assert await commit.create(endpoint(version(1), None), "default/p", pod(), dry_run=True) == pod()


async def test_a_dry_run_updates_the_stored_object():
    async def modify(current):
        return current | {"status": {"phase": "Failed"}}

    updated = await commit.update(endpoint(version(1), version(2)), "default/p", "p", modify, dry_run=True)
    assert updated["metadata"]["resourceVersion"] == "2"


async def test_a_dry_run_deletes_the_stored_object():
    assert (await delete(endpoint(version(1), version(2)), dry_run=True))["resourceVersion"] == "2"


async def test_a_pod_is_deleted_although_the_cache_has_its_terminating_predecessor():
    terminating = version(1, uid="old", deletionTimestamp="2024-01-01T00:00:00Z", deletionGracePeriodSeconds=30)
    deleted = await delete(endpoint(terminating, version(2, uid="new")), dry_run=False)
    assert (deleted["uid"], deleted["resourceVersion"], deleted["deletionGracePeriodSeconds"]) == ("new", "3", 30)
