"""Syncs do not multiply with a StatefulSet's pods or with ResourceSlices, and a claim looks at no other's volume."""

import asyncio
from contextvars import Context as TaskContext
from unittest import mock

import pytest

from minik8s.apimachinery import meta
from minik8s.controllers.devicetaints import DeviceTaintEvictionController
from minik8s.controllers.loop import Context
from minik8s.controllers.persistentvolumes.controller import PersistentVolumeController
from minik8s.controllers.persistentvolumes.plan import Bind
from minik8s.controllers.statefulset.controller import StatefulSetController
from minik8s.kubeclient import Client, Config, InformerFactory
from minik8s.simulation.loop import VirtualTimeLoop
from tests.controllers.objects import pod
from tests.controllers.persistentvolumes.making import claim, link, volume
from tests.controllers.statefulsets import stateful_set
from tests.security.growth import steps_of


def context() -> Context:
    """Return a context whose informers the test fills. No request is sent."""
    client = Client(Config("https://nowhere"))
    return Context(client, InformerFactory(client), mock.Mock(), [])


def syncs_during(change, pods: int) -> int:
    """Count the syncs of a StatefulSet while ``change`` is called once a millisecond for each of its pods."""

    async def count() -> int:
        controller = StatefulSetController(context())
        controller._claim = mock.AsyncMock(return_value=[])
        controller.revisions = mock.Mock(claim=mock.AsyncMock(), update_revision=mock.AsyncMock(return_value=claim()))
        controller.revisions.claim.return_value = []
        controller.revisions.truncate = controller._apply = controller._write_status = mock.AsyncMock()
        owner = stateful_set(0)
        controller.sets._apply("ADDED", owner)
        for i in range(pods):
            controller.pods.informer._apply("ADDED", pod(f"db-{i}", owner=owner))
        running = asyncio.create_task(controller.controller.run())
        await asyncio.sleep(1)
        for i in range(pods):
            change(controller, owner, i)
            await asyncio.sleep(0.001)
        await asyncio.sleep(1)
        running.cancel()
        await asyncio.wait([running])
        return controller._claim.await_count - 1

    return VirtualTimeLoop(lambda owner, message, error: pytest.fail(message)).run(count(), TaskContext())


def revised(obj, i, **fields):
    return {**obj, **fields, "metadata": {**obj["metadata"], "resourceVersion": str(i + 2)}}


def change_pod(controller, owner, i):
    informer = controller.pods.informer
    informer._apply("MODIFIED", revised(informer.get(f"shop/db-{i}"), i))


def add_claim(controller, owner, i):
    controller.claims._apply("ADDED", claim(f"the-data-db-{i}"))


def change_status(controller, owner, i):
    controller.sets._apply("MODIFIED", revised(owner, i, status={"readyReplicas": i}))


def change_spec(controller, owner, i):
    controller.sets._apply("MODIFIED", revised(owner, i, spec={**owner["spec"], "minReadySeconds": i}))


@pytest.mark.parametrize("change", [change_pod, add_claim, change_status])
def test_ten_times_the_pods_cause_no_more_syncs_of_their_statefulset(change):
    assert 1 <= syncs_during(change, 300) <= syncs_during(change, 30) + 1


def test_a_changed_spec_is_synced_at_once():
    assert syncs_during(change_spec, 30) == 30


def binder(*known):
    controller = PersistentVolumeController(context())
    controller._apply_claim_step = mock.AsyncMock()
    for each in known:
        controller._volume_informer._apply("ADDED", each)
    return controller


def chosen(controller):
    with pytest.raises(StopIteration):
        controller._sync_claim(claim(storageClassName="")).send(None)
    step = controller._apply_claim_step.await_args.args[1]
    return meta.name(step.volume) if isinstance(step, Bind) else None


async def test_binding_a_claim_costs_the_same_beside_many_bound_volumes():
    def steps(count):
        bound = [volume(f"pv-{i}", phase="Bound", claimRef=link(claim(f"other-{i}"))) for i in range(count)]
        controller = binder(*bound, volume("free"))
        assert chosen(controller) == "free"
        return steps_of(lambda: chosen(controller)).total()

    assert steps(100) == steps(10)


async def test_the_binder_sees_its_own_writes_before_the_index_does():
    theirs = volume("a", claimRef=link(claim("other")))
    controller = binder(theirs, volume("b"))
    controller.volumes.put(revised(volume("b", claimRef=link(claim("other"))), 0))
    assert chosen(controller) is None
    controller.volumes.put(revised(volume("a"), 0))
    assert chosen(controller) == "a"


async def test_a_resource_slice_syncs_only_the_taint_rules_that_count_devices():
    controller = DeviceTaintEvictionController(context())
    for effect in ("None", "NoSchedule", "NoExecute"):
        metadata = {"name": effect, "uid": effect, "resourceVersion": "1"}
        controller.rules._apply("ADDED", {"metadata": metadata, "spec": {"taint": {"effect": effect}}})
    with mock.patch.object(controller.queue, "add") as add:
        spec = {"driver": "gpu.example.com", "pool": {"name": "p"}, "devices": [{"name": "d"}]}
        controller.slices._apply("ADDED", {"metadata": {"name": "s", "resourceVersion": "2"}, "spec": spec})
    assert add.call_args_list == [mock.call("None")]
