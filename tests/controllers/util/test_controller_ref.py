"""Adoption and release of objects by an owner."""

from unittest.mock import AsyncMock

import pytest

from minik8s.apimachinery import meta, selectors
from minik8s.controllers.util.controller_ref import ControllerRefManager, OwnerChanged
from tests.controllers.objects import replica_set, stamp

DELETING = {"deletionTimestamp": stamp(1)}


def labelled(name, app, **metadata):
    return {"metadata": {"name": name, "namespace": "shop", "uid": name, "labels": {"app": app}, **metadata}}


def manager_with(cached, live):
    """Return the manager of an owner that has this metadata in the cache and in the API server."""
    owner = replica_set()
    owners = AsyncMock(**{"get.return_value": {"metadata": owner["metadata"] | live}})
    owner["metadata"] |= cached
    return ControllerRefManager(owner, owners, AsyncMock(**{"patch.return_value": labelled("adopted", "web")}))


async def claim(manager):
    owned = [labelled("kept", "web"), labelled("released", "other")]
    orphans = [labelled("adopted", "web"), labelled("stranger", "other"), labelled("leaving", "web", **DELETING)]
    return list(map(meta.name, await manager.claim_objects(selectors.parse_labels("app=web"), owned, orphans)))


async def test_an_owner_adopts_live_matching_orphans_and_releases_what_no_longer_matches():
    manager = manager_with({}, {})
    assert await claim(manager) == ["kept", "adopted"]
    manager.owners.get.assert_awaited_once_with("web-abc", "shop")
    patched = [(name, namespace) for (name, _, namespace), _ in manager.dependents.patch.await_args_list]
    assert patched == [("released", "shop"), ("adopted", "shop")]


async def test_a_terminating_owner_neither_adopts_nor_releases():
    manager = manager_with(DELETING, DELETING)
    assert await claim(manager) == ["kept"]
    manager.dependents.patch.assert_not_awaited()


@pytest.mark.parametrize("live", [DELETING, {"uid": "successor"}])
async def test_an_owner_that_is_stale_in_the_cache_cannot_adopt(live):
    with pytest.raises(OwnerChanged):
        await claim(manager_with({}, live))
