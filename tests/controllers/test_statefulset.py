"""StatefulSet plans, applied to simulated pods."""

import copy
from typing import Any
from unittest import mock

import pytest

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.statefulset import identity, retention
from minik8s.controllers.statefulset.controller import StatefulSetController
from minik8s.controllers.statefulset.plan import Plan, reconcile
from minik8s.controllers.util.history import make, obsolete
from tests.controllers.objects import NOW, metadata, pod, rejected
from tests.controllers.statefulsets import stateful_set


class World:
    def __init__(self, owner: Object) -> None:
        self.owner, self.pods = owner, {}  # type: tuple[Object, dict[int, Object]]
        self.current, self.update = "r1", "r1"
        self.history: list[str] = []

    def step(self) -> Plan:
        plan = reconcile(copy.deepcopy(self.owner), list(self.pods.values()), self.current, self.update, NOW)
        for gone in plan.delete:
            ordinal = identity.ordinal_of(self.owner, gone)
            assert ordinal is not None
            del self.pods[ordinal]
            self.history.append(f"-{ordinal}")
        for ordinal, revision in plan.create:
            self.add(ordinal, revision)
            self.history.append(f"+{ordinal}")
        self.current = plan.status["currentRevision"]
        return plan

    def add(self, ordinal: int, revision: str, **facts: Any) -> None:
        labels = {"app": "db", "controller-revision-hash": revision}
        self.pods[ordinal] = pod(f"db-{ordinal}", labels=labels, **facts)

    def run(self, steps: int = 20) -> World:
        for _ in range(steps):
            self.step()
        return self


def test_pods_are_created_in_order_and_deleted_in_reverse() -> None:
    world = World(stateful_set()).run()
    assert world.history == ["+0", "+1", "+2"]
    world.owner["spec"]["replicas"] = 1
    world.run()
    assert world.history[3:] == ["-2", "-1"]


def test_no_pod_is_started_while_an_earlier_one_is_not_ready() -> None:
    world = World(stateful_set())
    world.step()
    world.add(0, "r1", ready=False)
    assert world.step().create == []


def test_parallel_policy_does_not_wait_for_pods_to_be_ready() -> None:
    world = World(stateful_set(podManagementPolicy="Parallel"))
    world.step()
    assert sorted(world.pods) == [0, 1, 2]


def test_an_update_goes_from_the_highest_ordinal_one_by_one() -> None:
    world = World(stateful_set()).run()
    world.history.clear()
    world.update = "r2"
    world.run()
    assert world.history == ["-2", "+2", "-1", "+1", "-0", "+0"]
    assert world.current == "r2"


def test_an_update_stops_at_a_pod_that_does_not_get_ready() -> None:
    world = World(stateful_set()).run()
    world.update = "r2"
    world.step()
    world.step()
    world.add(2, "r2", ready=False)
    world.history.clear()
    world.run(3)
    assert world.history == []


def test_pods_below_the_partition_keep_their_revision_when_recreated() -> None:
    world = World(stateful_set(updateStrategy={"type": "RollingUpdate", "rollingUpdate": {"partition": 2}})).run()
    world.update = "r2"
    world.run()
    del world.pods[0]
    world.run()
    assert {o: meta.labels(p)["controller-revision-hash"] for o, p in world.pods.items()} == {0: "r1", 1: "r1", 2: "r2"}
    assert world.current == "r1"


def test_on_delete_strategy_updates_only_deleted_pods() -> None:
    world = World(stateful_set(updateStrategy={"type": "OnDelete"})).run()
    world.update = "r2"
    world.history.clear()
    world.run()
    assert world.history == []
    del world.pods[1]
    world.run()
    assert meta.labels(world.pods[1])["controller-revision-hash"] == "r2"


def test_an_ended_pod_is_replaced() -> None:
    world = World(stateful_set()).run()
    world.add(1, "r1", phase="Failed", ready=False)
    world.history.clear()
    world.run(3)
    assert world.history == ["-1", "+1"]


def test_ordinals_start_at_spec_ordinals_start() -> None:
    world = World(stateful_set(replicas=2, ordinals={"start": 5})).run()
    assert sorted(world.pods) == [5, 6]


def test_pod_gets_its_stable_name_identity_and_claims() -> None:
    claim = {"metadata": {"name": "data"}, "spec": {"resources": {}}}
    owner = stateful_set(volumeClaimTemplates=[claim])
    made = identity.make_pod(owner, owner["spec"]["template"], "r1", 2)
    assert meta.name(made) == "db-2"
    assert (made["spec"]["hostname"], made["spec"]["subdomain"]) == ("db-2", "db")
    assert meta.labels(made) == {
        "app": "db",
        "statefulset.kubernetes.io/pod-name": "db-2",
        "apps.kubernetes.io/pod-index": "2",
        "controller-revision-hash": "r1",
    }
    assert made["spec"]["volumes"] == [{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-2"}}]
    (found,) = identity.make_claims(owner, 2)
    assert meta.name(found) == "data-db-2"
    assert "ownerReferences" not in found["metadata"]
    owner["spec"]["persistentVolumeClaimRetentionPolicy"] = {"whenDeleted": "Delete"}
    (found,) = identity.make_claims(owner, 2)
    assert found["metadata"]["ownerReferences"][0]["uid"] == meta.uid(owner)


def test_only_unused_revisions_are_deleted_oldest_first() -> None:
    history = [{"metadata": {"name": f"r{n}"}, "revision": n} for n in range(5)]
    assert [meta.name(r) for r in obsolete(history, {"r0", "r4"}, 1)] == ["r1", "r2"]


def test_a_template_gets_the_same_revision_name_until_a_hash_collides() -> None:
    unset, zero, one = (meta.name(make(stateful_set(), 1, collisions)) for collisions in (None, 0, 1))
    assert unset == zero != one


def test_max_unavailable_counts_broken_pods_and_replaces_the_outdated_ones() -> None:
    world = World(
        stateful_set(4, podManagementPolicy="Parallel", updateStrategy={"rollingUpdate": {"maxUnavailable": 2}})
    )
    world.update = "r2"
    for ordinal in range(4):
        world.add(ordinal, "r1", ready=ordinal != 0)
    assert [meta.name(p) for p in world.step().delete] == ["db-3", "db-0"]
    assert world.step().delete == []


def test_claim_of_another_controller_or_of_an_earlier_set_keeps_its_owners() -> None:
    owner = stateful_set(1, persistentVolumeClaimRetentionPolicy={"whenDeleted": "Delete", "whenScaled": "Delete"})

    def wanted(*owners: Object) -> Any:
        claim = {"metadata": metadata("data-db-0", ownerReferences=[meta.controller_reference(o) for o in owners])}
        return retention.desired_owner_references(claim, owner, pod("db-0"))

    assert wanted() == [meta.controller_reference(owner)]
    assert wanted(pod("backup")) is None
    assert wanted(pod("db-0")) is None

    namesake = meta.controller_reference(owner) | {"apiVersion": "apps.example.com/v1", "uid": "other"}
    claim = {"metadata": metadata("data-db-0", ownerReferences=[namesake])}
    assert retention.has_foreign_controller(claim, owner, pod("db-0"))


def test_only_a_claim_that_an_earlier_pod_of_the_name_owns_is_stale() -> None:
    owners = [("Pod", "db-1"), ("Pod", "db-0"), ("StatefulSet", "db-1")]
    claims = [{"metadata": {"ownerReferences": [{"kind": kind, "name": name}]}} for kind, name in owners]
    assert [retention.is_stale(claim, "db-1") for claim in claims] == [True, False, False]


@pytest.mark.parametrize(("policy", "revision"), [("OrderedReady", "old"), ("Parallel", "new")])
def test_without_rolling_update_a_pod_returns_in_a_revision_that_is_not_deleted_at_once(policy, revision) -> None:
    owner = stateful_set(2, podManagementPolicy=policy, updateStrategy={"type": "RollingUpdate"})
    survivor = pod("db-1", labels={"app": "db", "controller-revision-hash": "old"})
    assert reconcile(owner, [survivor], "old", "new", NOW).create == [(0, revision)]


def test_a_rejected_pod_is_replaced_a_second_after_its_creation() -> None:
    first = rejected("db-0", age=0)
    early = reconcile(stateful_set(), [first], "r1", "r1", NOW + 0.25)
    assert (early.delete, early.recheck_after) == ([], 0.75)
    assert reconcile(stateful_set(), [first], "r1", "r1", NOW + 1).delete == [first]
    crashed = pod("db-0", phase="Failed", age=0)
    assert reconcile(stateful_set(), [crashed], "r1", "r1", NOW).delete == [crashed]


@pytest.mark.parametrize(("when_scaled", "is_saved"), [("Delete", False), ("Retain", True)])
async def test_scaling_up_again_does_not_save_the_claim_of_a_terminating_pod(when_scaled, is_saved):
    owner = stateful_set(1, persistentVolumeClaimRetentionPolicy={"whenScaled": when_scaled})
    metadata = {"name": f"{meta.name(owner)}-0", "uid": "pod", "deletionTimestamp": "2030-01-01T00:00:00Z"}
    terminating = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata}
    claim = {"metadata": {"name": "data", "ownerReferences": [meta.controller_reference(terminating)]}}
    controller = mock.Mock(claims_api=mock.AsyncMock())
    await StatefulSetController._sync_claim_owners(controller, owner, terminating, claim, is_held=True)
    assert controller.claims_api.update.called == is_saved
