"""Binding a pod's volumes: the writes, and when the pod itself may be bound."""

import asyncio
from typing import Any

import pytest

from minik8s.api import volumes
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, Config
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.volumes import Reservation, Storage, VolumesNotBound
from tests.controllers.persistentvolumes.making import claim, link, volume
from tests.scheduler.objects import info
from tests.waiting import stretched

BOUND = {volumes.BIND_COMPLETED: "yes"}


class Server:
    """A fake API server that applies writes to the scheduler's storage caches immediately."""

    def __init__(self, *objects: Object) -> None:
        self.storage = Storage(Client(Config("https://nowhere")))
        self.storage.claims_api = self.storage.volumes_api = self  # type: ignore[assignment]
        self.news: list[ClusterEvent] = []
        self.storage._add_handlers(
            ClusterEvent.CLAIM, self.storage.claims, lambda event, old, new: self.news.append(event)
        )
        self.storage._add_handlers(ClusterEvent.VOLUME, self.storage.volumes, lambda event, old, new: None)
        self.written = asyncio.Event()
        self._revision = 1
        for obj in objects:
            self.show(obj)

    def show(self, obj: Object) -> Object:
        self._revision += 1
        new = {**obj, "metadata": {**obj["metadata"], "resourceVersion": str(self._revision)}}
        informer = self.storage.claims if obj["kind"] == "PersistentVolumeClaim" else self.storage.volumes
        informer._apply("MODIFIED", new)
        return new

    async def update(self, obj: Object) -> Object:
        new = self.show(obj)
        self.written.set()
        return new

    def claim(self, **changes: Any) -> None:
        """Update the claim as another client would."""
        found = self.storage.claims.get("shop/data")
        assert found is not None
        annotations = {**meta.annotations(found), **changes.pop("annotations", {})}
        annotations = {k: v for k, v in annotations.items() if v}
        metadata = {**found["metadata"], "annotations": annotations}
        self.show({**found, "metadata": metadata, "spec": {**found["spec"], **changes}})


async def test_volume_binding_completes_once_the_claim_is_provisioned_and_bound() -> None:
    server = Server(claim())
    plan = Reservation(server.storage, "node-1", provisions=[claim()])
    plan.assume()
    binding = asyncio.ensure_future(plan.bind())
    await server.written.wait()
    selected = server.storage.claims.get("shop/data")
    assert selected is not None
    assert meta.annotations(selected)[volumes.SELECTED_NODE] == "node-1"
    await asyncio.sleep(0)
    assert not binding.done()
    server.claim(volumeName="pvc-1", annotations=BOUND)
    server.show(volume("pvc-1", claimRef=link(claim())))
    await asyncio.wait_for(binding, stretched(5))
    assert server.storage.assumed == {}


async def test_binding_fails_if_the_chosen_volume_loses_its_claim_ref() -> None:
    server = Server(claim(), volume("pv"))
    binding = asyncio.ensure_future(Reservation(server.storage, "node-1", links=[(claim(), volume("pv"))]).bind())
    await server.written.wait()
    server.show(volume("pv"))
    with pytest.raises(VolumesNotBound, match='ClaimRef got reset for pv "pv"'):
        await asyncio.wait_for(binding, stretched(5))


async def test_failed_provisioning_fails_the_volume_binding() -> None:
    server = Server(claim())
    binding = asyncio.ensure_future(Reservation(server.storage, "node-1", provisions=[claim()]).bind())
    await server.written.wait()
    server.claim(annotations={volumes.SELECTED_NODE: ""})
    with pytest.raises(VolumesNotBound, match='provisioning failed for PVC "data"'):
        await asyncio.wait_for(binding, stretched(5))


async def test_existing_volume_gets_a_claim_ref_for_the_controller_to_complete() -> None:
    server = Server(claim(), volume("pv"))
    binding = asyncio.ensure_future(Reservation(server.storage, "node-1", links=[(claim(), volume("pv"))]).bind())
    await server.written.wait()
    linked = server.storage.volumes.get("pv")
    assert linked is not None
    assert volumes.is_bound_to(linked, claim())
    server.claim(volumeName="pv", annotations=BOUND)
    await asyncio.wait_for(binding, stretched(5))


def test_only_pods_with_claims_wait_for_the_storage_caches() -> None:
    storage = Storage(Client(Config("https://nowhere")))
    assert not storage.holds(info("plain"), lambda pod: None, lambda *news: None)
