"""Placement as a pure function: examples, and properties over seeded random inputs."""

from collections import Counter
from fractions import Fraction
from random import Random

import pytest

from minik8s.addons.federation.placement import choose, divide, hold_surplus, schedule
from tests.addons.federation.objects import DIVIDED, cluster, config_map, job, weighted, workload

EAST, WEST, NORTH = cluster("east"), cluster("west"), cluster("north", tier="spare")
EAST_DOWN, WEST_DOWN = cluster("east", ready=False), cluster("west", ready=False)
SPARES = {"labelSelector": {"matchLabels": {"tier": "spare"}}}


def cases(count=300):
    """Yield a generator, replicas, weights and a seed. The seed is the number that replays a failure."""
    for seed in range(count):
        random = Random(seed)
        weights = {f"m{n}": random.choice((1, 1, 2, 3, 7, 100)) for n in range(random.randint(2, 6))}
        yield random, random.randint(0, 60), weights, str(seed)


def test_shares_add_up_whatever_the_order_of_members():
    for _, replicas, weights, seed in cases():
        shares = divide(replicas, weights, seed)
        assert sum(shares.values()) == replicas, seed
        assert shares == divide(replicas, dict(reversed(weights.items())), seed), seed


def test_shares_satisfy_websters_inequality():
    for _, replicas, weights, seed in cases():
        shares = divide(replicas, weights, seed)
        last_given = max(Fraction(2 * shares[name] - 1, weight) for name, weight in weights.items())
        assert last_given <= min(Fraction(2 * shares[name] + 1, weight) for name, weight in weights.items()), seed


def test_scaling_by_one_changes_one_member_by_one():
    for _, replicas, weights, seed in cases():
        before, after = divide(replicas, weights, seed), divide(replicas + 1, weights, seed)
        assert sorted(after[name] - before[name] for name in weights) == [0] * (len(weights) - 1) + [1], seed


def test_losing_a_member_takes_no_replica_from_the_others():
    for random, replicas, weights, seed in cases():
        before = divide(replicas, weights, seed)
        del weights[random.choice(sorted(weights))]
        assert all(share >= before[name] for name, share in divide(replicas, weights, seed).items()), seed


def test_the_largest_replica_count_is_divided_exactly():
    assert divide(2**31 - 2, {"a": 2, "b": 1}, "") == {"a": 1431655764, "b": 715827882}


def test_remainders_and_whole_jobs_spread_over_members():
    odd = Counter(max(shares, key=shares.get) for n in range(400) for shares in [divide(1, {"a": 1, "b": 1}, str(n))])
    assert 160 < odd["a"] < 240
    assert 260 < Counter(choose({"a": 3, "b": 1}, str(n)) for n in range(400))["a"] < 340


def test_surplus_replicas_are_kept_only_until_their_replacements_are_ready():
    for random, replicas, weights, seed in cases():
        shares = divide(replicas, weights, seed)
        serving = {name: random.randint(0, replicas) for name in (*weights, "leaving") if random.random() < 0.8}
        held = hold_surplus(shares, serving)
        assert all(shares.get(n, 0) <= held[n] <= max(shares.get(n, 0), serving.get(n, 0)) for n in held), seed
        still_serving = sum(min(count, serving.get(name, 0)) for name, count in held.items())
        assert still_serving == min(replicas, sum(serving.values())), seed
        assert hold_surplus(shares, held | {n: max(held[n], shares[n]) for n in shares}) == shares, seed


@pytest.mark.parametrize(
    ("placement", "clusters", "previous", "serving", "targets"),
    [
        pytest.param(weighted(east=2, west=1), [EAST, WEST, NORTH], {}, {}, {"east": 4, "west": 2}, id="weights"),
        pytest.param(DIVIDED, [EAST, WEST, NORTH], {}, {}, {"east": 2, "west": 2, "north": 2}, id="equal"),
        pytest.param({}, [EAST, WEST_DOWN], {}, {}, {"east": 6, "west": 6}, id="duplicated"),
        pytest.param(DIVIDED, [EAST_DOWN, WEST], {"east": 3, "west": 3}, {"west": 3}, {"east": 0, "west": 6}, id="lost"),
        pytest.param(DIVIDED, [EAST, WEST], {"east": 0, "west": 6}, {"east": 1, "west": 6}, {"east": 3, "west": 5}, id="returning"),
        pytest.param(DIVIDED, [EAST, WEST], {"east": 3, "west": 5}, {"east": 3, "west": 5}, {"east": 3, "west": 3}, id="returned"),
        pytest.param(weighted(east=1), [EAST_DOWN, NORTH], {"east": 6}, {}, {"east": 0, "north": 6}, id="standby"),
        pytest.param(DIVIDED, [WEST], {"east": 3, "west": 3}, {"west": 3}, {"west": 6}, id="unjoined"),
        pytest.param({"clusterAffinity": {"exclude": ["east"]}}, [EAST, WEST], {}, {}, {"west": 6}, id="exclude"),
        pytest.param({"clusterAffinity": SPARES}, [EAST, NORTH], {}, {}, {"north": 6}, id="labels"),
    ],
)  # fmt: skip
def test_six_replicas_are_placed(placement, clusters, previous, serving, targets):
    decision = schedule(workload(replicas=6), placement, clusters, previous, serving)
    assert (decision.targets, decision.reason) == (targets, "Success")


@pytest.mark.parametrize(
    ("placement", "clusters", "reason"),
    [
        (DIVIDED, [EAST_DOWN, WEST_DOWN], "NoClusterReady"),
        ({"clusterAffinity": {"clusterNames": ["eats"]}}, [EAST, WEST], "NoClusterFit"),
    ],
)
def test_a_template_that_no_member_can_take_stays_where_it_is(placement, clusters, reason):
    decision = schedule(workload(replicas=9), placement, clusters, {"east": 3, "west": 3, "gone": 1}, {})
    assert (decision.targets, decision.reason) == ({"east": 3, "west": 3}, reason)
    assert "east, west" in decision.message


def test_ready_pods_are_kept_while_no_other_member_can_replace_them():
    nowhere = {"clusterAffinity": {"clusterNames": ["eats"]}}
    assert schedule(workload(replicas=2), nowhere, [EAST], {}, {"east": 2}).targets == {"east": 2}
    moving = {"east": 2, "west": 2}
    held = schedule(workload(replicas=2), weighted(west=1), [EAST, WEST_DOWN], moving, {"east": 2}, failover=False)
    assert held.targets == moving


def test_a_kind_without_replicas_goes_to_every_selected_member():
    assert schedule(config_map(), weighted(east=1), [EAST, WEST], {}, {}).targets == {"east": None, "west": None}


def test_a_job_moves_only_while_unfinished_and_its_member_is_lost():
    assert schedule(job(), weighted(east=1, west=999), [EAST, WEST], {"east": None}, {}).targets == {"east": None}
    assert schedule(job(), DIVIDED, [EAST_DOWN, WEST], {"east": None}, {}).targets == {"west": None}
    done = {**job(), "status": {"conditions": [{"type": "Complete", "status": "True"}]}}
    assert schedule(done, DIVIDED, [EAST_DOWN, WEST], {"east": None}, {}).targets == {"east": None}
