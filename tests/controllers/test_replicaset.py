from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.apimachinery import meta
from minik8s.controllers import replicaset
from minik8s.controllers.loop import Context
from minik8s.controllers.options import Options
from minik8s.controllers.util.expectations import TIMEOUT, ControllerExpectations
from minik8s.controllers.util.podindex import Pod
from minik8s.kubeclient import Client, Config, InformerFactory
from tests.controllers.objects import NOW, deployment, pod, rejected, replica_set, stamp


def test_surplus_is_active_minus_desired_pods_capped_at_the_burst() -> None:
    assert replicaset.surplus(replica_set(replicas=3), 5) == 2
    assert replicaset.surplus(replica_set(replicas=3), 0) == -3
    assert replicaset.surplus(replica_set(replicas=2000), 0) == -replicaset.BURST


def test_a_status_counts_labelled_ready_and_available_pods() -> None:
    owner = replica_set(minReadySeconds=30)
    found = [
        Pod(pod("a", ready_for=60)),
        Pod(pod("b", ready_for=10)),
        Pod(pod("c", ready=False)),
        Pod(pod("d", labels={"app": "web-of-old"}, ready=False)),
    ]
    assert replicaset.status(owner, found, None, NOW) == {
        "replicas": 4,
        "fullyLabeledReplicas": 3,
        "readyReplicas": 2,
        "availableReplicas": 1,
        "observedGeneration": 1,
    }
    assert replicaset.next_available(owner, found, NOW) == 20


def test_replica_failure_condition_is_set_and_cleared() -> None:
    owner = replica_set()
    failed = replicaset.status(owner, [], ("FailedCreate", "quota"), NOW)
    (condition,) = failed["conditions"]
    assert (condition["type"], condition["reason"], condition["message"]) == ("ReplicaFailure", "FailedCreate", "quota")
    owner["status"] = failed
    assert replicaset.status(owner, [], ("FailedCreate", "again"), NOW + 5) == failed
    assert "conditions" not in replicaset.status(owner, [], None, NOW)


def test_expectations_are_satisfied_only_after_all_events_are_observed() -> None:
    expected = ControllerExpectations()
    assert expected.satisfied("shop/web")
    expected.expect_creations("shop/web", 2)
    expected.creation_observed("shop/web")
    assert not expected.satisfied("shop/web")
    expected.creation_observed("shop/web")
    assert expected.satisfied("shop/web")
    expected.expect_deletions("shop/web", ["1", "2"])
    expected.deletion_observed("shop/web", "1")
    expected.deletion_observed("shop/web", "1")
    assert not expected.satisfied("shop/web"), "one deletion seen twice is still one"
    expected.deletion_observed("shop/web", "2")
    assert expected.satisfied("shop/web")


def test_an_expectation_that_never_comes_true_expires() -> None:
    now = 0.0
    expected = ControllerExpectations(lambda: now)
    expected.expect_creations("shop/web", 1)
    now = TIMEOUT + 1
    assert expected.satisfied("shop/web")


@pytest.mark.parametrize(
    ("pods", "is_deleting", "created", "deleted"),
    [(2, False, [1], []), (3, False, [], []), (4, False, [], [1]), (2, True, [], []), (4, True, [], [])],
)
async def test_a_set_is_scaled_once_unless_it_is_being_deleted(pods, is_deleting, created, deleted):
    async with Client(Config("https://nowhere")) as client:
        controller = replicaset.ReplicaSetController(Context(client, InformerFactory(client), Options()))
        controller.api = AsyncMock()
        controller.control = AsyncMock(**{"create_many.return_value": (1, None), "delete_many.return_value": None})
        owner = replica_set(replicas=3)
        if is_deleting:
            owner["metadata"]["deletionTimestamp"] = stamp(1)
        controller.sets._apply("ADDED", owner)
        for number in range(pods):
            controller.pods.informer._apply("ADDED", pod(f"web-{number}", owner=owner))

        for _ in range(2):  # the cache does not show the first sync's writes
            await controller.reconcile("shop/web-abc")
        assert [call.args[2] for call in controller.control.create_many.mock_calls] == created
        assert [len(call.args[1]) for call in controller.control.delete_many.mock_calls] == deleted
        assert controller.api.update_status.call_args.args[0]["status"]["replicas"] == pods


def test_a_pod_that_is_ready_since_an_unknown_time_causes_no_resync() -> None:
    timeless = pod()
    del timeless["status"]["conditions"][0]["lastTransitionTime"]
    owner = replica_set(minReadySeconds=30)
    assert replicaset.next_available(owner, [Pod(timeless)], NOW) is None
    assert replicaset.next_available(owner, [Pod(timeless), Pod(pod(ready_for=10))], NOW) == 20


@pytest.mark.parametrize(("has_deployment", "victim"), [(True, "crowded-newer"), (False, "alone")])
async def test_only_a_set_with_a_controller_scales_down_on_crowded_nodes_first(has_deployment, victim):
    async with Client(Config("https://nowhere")) as client:
        controller = replicaset.ReplicaSetController(Context(client, InformerFactory(client), Options()))
        controller.clock = lambda: NOW
        controller.api = AsyncMock()
        controller.control = AsyncMock(**{"delete_many.return_value": None})
        owner = replica_set(replicas=2)
        if has_deployment:
            owner["metadata"]["ownerReferences"] = [meta.controller_reference(deployment())]
        controller.sets._apply("ADDED", owner)
        for name, node, ready_for in (("crowded-older", "a", 5000), ("crowded-newer", "a", 500), ("alone", "b", 5)):
            controller.pods.informer._apply("ADDED", pod(name, owner=owner, node=node, ready_for=ready_for))

        await controller.reconcile("shop/web-abc")
        assert [meta.name(each) for each in controller.control.delete_many.call_args.args[1]] == [victim]


@pytest.mark.parametrize(("age", "delays"), [(0.25, [0.75]), (1, []), (-60, [])])
async def test_a_rejected_pod_is_replaced_a_second_after_its_creation(age, delays):
    async with Client(Config("https://nowhere")) as client:
        controller = replicaset.ReplicaSetController(Context(client, InformerFactory(client), Options()))
        controller.clock = lambda: NOW + age
        controller.api = AsyncMock()
        controller.control = AsyncMock(**{"create_many.return_value": (1, None)})
        owner = replica_set(replicas=1)
        controller.sets._apply("ADDED", owner)
        controller.pods.informer._apply("ADDED", rejected("web-1", owner=owner, age=0))
        controller.queue = Mock()

        await controller.reconcile("shop/web-abc")
        assert [call.args[1] for call in controller.queue.add_after.mock_calls] == delays
        assert controller.control.create_many.called == (not delays)
