"""Pinned placement, claim protection and quota charges as pure functions."""

from collections import Counter
from random import Random

import pytest

from minik8s.addons.federation import pinning, volumes
from minik8s.addons.federation import quota as quota_module
from minik8s.addons.federation.pinning import Holding, Pins
from minik8s.addons.federation.placement import candidates, divide, duplicate, is_divided
from tests.addons.federation.objects import DIVIDED, cluster, database, job, mounting, named, only, weighted, workload

EAST, WEST = cluster("east"), cluster("west")
IN_EAST = Pins((("east", 2),))


def place(template, placement, clusters, pins):
    members = candidates(placement, clusters)
    return pinning.schedule(template, members, pins, {}, {}, divided=is_divided(placement))


def test_only_scaling_changes_a_members_replicas_and_scaling_back_undoes_it():
    for seed in range(100):
        random, pins, seen = Random(seed), Pins(), {}
        for _ in range(20):
            clusters = [cluster(name, ready=name == "a" or random.random() < 0.7) for name in "abc"]
            placement = weighted(**{name: random.randint(1, 4) for name in random.sample("abc", 2)})
            placement["clusterAffinity"] = {"exclude": random.sample("bc", 1)}
            replicas = random.randint(1, 6)
            decision = place(database(replicas=replicas), placement, clusters, pins)
            pins, shares = Pins.load(decision.pinned), +Counter(decision.targets)
            assert shares.total() == replicas, seed
            assert shares == seen.setdefault(replicas, shares), seed
            assert all(earlier <= shares for count, earlier in seen.items() if count < replicas), seed


@pytest.mark.parametrize("replicas", [1, 7, 150])
def test_new_replicas_are_divided_like_stateless_ones(replicas):
    decision = place(database(replicas=replicas), weighted(east=2, west=1), [EAST, WEST], Pins())
    assert decision.targets == +Counter(divide(replicas, {"east": 2, "west": 1}, "apps/StatefulSet/default/db"))


def test_the_order_of_the_largest_replica_count_fits_into_a_binding():
    decision = place(database(replicas=2**31 - 1), DIVIDED, [EAST, WEST], Pins())
    assert (sum(decision.targets.values()), len(decision.pinned["order"]) < 2000) == (2**31 - 1, True)


@pytest.mark.parametrize(
    ("template", "placement", "pins", "targets"),
    [
        pytest.param(mounting(replicas=4), DIVIDED, IN_EAST, {"east": 4}, id="a shared claim"),
        pytest.param(database(replicas=4), DIVIDED, IN_EAST, {"east": 2, "west": 2}, id="claims of their own"),
        pytest.param(database(replicas=2), only("eats"), IN_EAST, {"east": 2}, id="a typo"),
        pytest.param(database(replicas=2), {"clusterAffinity": {"exclude": ["east"]}}, IN_EAST, {"east": 2, "west": 2}, id="duplicated"),
        pytest.param(job(), only("west"), Pins((("east", 1),)), {"east": None}, id="a job"),
    ],
)  # fmt: skip
def test_pinned_replicas_stay(template, placement, pins, targets):
    assert place(template, placement, [EAST, WEST], pins).targets == targets


def test_a_duplicated_workload_loses_no_replica_when_it_becomes_divided():
    pins = Pins.load(place(database(replicas=2), {}, [EAST, WEST], Pins()).pinned)
    assert place(database(replicas=2), DIVIDED, [EAST, WEST], pins).targets == {"east": 2, "west": 2}


@pytest.mark.parametrize("stored", [{"east": 3}, {"east": 1, "west": 2}, {"east": 3, "west": 2}])
def test_a_binding_without_pins_keeps_its_placement_even_in_the_middle_of_a_move(stored):
    template, members = database(replicas=3), candidates(weighted(west=1), [EAST, WEST])
    pins = pinning.recover(template, {name: Holding(count) for name, count in stored.items()}, members, 3)
    assert place(template, weighted(west=1), [EAST, WEST], pins).targets == stored


def test_a_duplicated_copy_leaves_only_when_another_is_as_ready():
    assert duplicate(["west"], 2, {"east": 2, "west": 1}) == {"east": 2, "west": 2}
    assert duplicate(["west"], 2, {"east": 2, "west": 2}, unsettled={"west"}) == {"east": 2, "west": 2}
    assert duplicate(["west"], 2, {"east": 2, "west": 2}) == {"west": 2}


@pytest.mark.parametrize(
    ("live", "pods", "scaled_from", "policy"),
    [(3, 3, 0, "Retain"), (3, 3, 2, "Retain"), (3, 3, 3, "Delete"), (1, 2, 0, "Retain"), (1, 1, 0, "Delete")],
)
def test_claims_are_retained_until_the_pods_that_were_not_scaled_away_are_gone(live, pods, scaled_from, policy):
    copy = {**database(replicas=live, whenScaled="Delete"), "status": {"replicas": pods}}
    protected = volumes.protect_claims(database(whenScaled="Delete"), copy, scaled_from)
    assert protected["spec"][volumes.RETENTION]["whenScaled"] == policy


@pytest.mark.parametrize(
    ("template", "spec", "pods"),
    [
        (workload(replicas=9), {"hard": {"pods": "5"}}, 2),
        (workload(replicas=9), {"hard": {"pods": "5"}, "scopes": ["Terminating"]}, 9),
        (workload(replicas=9, container={"resources": {"limits": {"cpu": "300m"}}}), {"hard": {"cpu": "1"}}, 3),
        (database(replicas=9), {"hard": {"requests.storage": "45Mi"}}, 4),
        (job(parallelism=8, completions=1), {"hard": {"pods": "5"}}, 1),
    ],
)
def test_pods_fit_beside_the_hubs_own_and_other_workloads(template, spec, pods):
    quota = named("v1", "ResourceQuota", "q", spec=spec, status={"used": {"pods": "1"}})
    others = [quota_module.charge(workload("other", 2))]
    assert quota_module.fit(quota_module.charge(template), None, others, [quota], [])[0] == pods
