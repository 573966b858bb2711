"""The controller of CRDs, with a chosen order of events."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

from minik8s.apiserver.extensions.controller import CRDController
from minik8s.apiserver.registry.customresource import CLEANUP_FINALIZER
from tests.apiserver.extensions.made import definition


async def test_a_crd_deleted_just_before_its_status_is_written_is_finalized():
    crd = definition(singular="crontab", listKind="CronTabList")
    name = crd["metadata"]["name"]
    cache = {name: SimpleNamespace(revision=1, crd=crd)}

    async def write_after_the_deletion(name, change):
        deletion = {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": [CLEANUP_FINALIZER]}
        written = change({**crd, "metadata": {"name": name, "resourceVersion": "3", **deletion}})
        cache[name] = SimpleNamespace(revision=3, crd=written)
        return written

    definitions = SimpleNamespace(cache=cache, decode_entry=lambda entry: entry.crd)
    controller = CRDController(SimpleNamespace(endpoint=lambda *_: definitions), AsyncMock(names={}))
    vars(controller).update(_write=write_after_the_deletion, _finalize=AsyncMock())
    for _ in ("the creation", "the deletion"):
        await controller._reconcile(name)
    await asyncio.gather(*controller._finalizing.values())
    controller._finalize.assert_awaited_once_with(name)
