"""The robustness checks detect bugs injected into real members.

Random traffic meets a bug only in some runs. So each bug has a scenario that leads straight to it, and that is recorded
and checked like random traffic.
"""

import asyncio

import pytest

from tests.etcd_raft.processes import STABLE
from tests.etcd_raft.robustness import watch_guarantees
from tests.etcd_raft.robustness.cluster import linked, violations
from tests.etcd_raft.robustness.history import Watch
from tests.etcd_raft.robustness.model import State
from tests.etcd_raft.robustness.planted import PREFIX
from tests.etcd_raft.robustness.traffic import Traffic, watch_once
from tests.waiting import eventually_async, stretched


async def write(cluster, traffic, *members):
    """Have one more write acknowledged, by one of ``members`` or else by any."""
    before = len(traffic.history.writes)

    async def acknowledged():
        async with cluster.client(*members, timeout=stretched(2)) as client:
            await traffic._put(client, traffic.keys[0])
        return len(traffic.history.writes) > before

    await eventually_async(acknowledged, "a write is acknowledged")


def new_watch(traffic, after=0):
    return Watch(traffic.prefix, traffic.end, (after or traffic.history.initial.revision) + 1)


def latest_write(traffic):
    revision = asyncio.get_running_loop().create_future()
    revision.set_result(traffic.history.writes[-1].revision)
    return revision


async def follow(cluster, watch, until, *, progress=False):
    async with cluster.client() as client:
        await watch_once(client, watch, until, stretched(60), progress, require_leader=False)


async def read_at_a_member_that_missed_a_write(cluster, traffic):
    isolated = await cluster.leader()
    cluster.links.isolate(isolated.name)
    await write(cluster, traffic, *cluster.others(isolated))
    async with cluster.client(isolated, timeout=stretched(60)) as client:
        await traffic._get(client, traffic.keys[0], b"")
    isolated.kill()
    cluster.members.remove(isolated)


async def crash_after_a_write(cluster, traffic):
    await write(cluster, traffic)
    cluster.members[0].kill()
    await cluster.whole()


async def lose_an_isolated_leader_after_a_write(cluster, traffic):
    leader = await cluster.leader()
    cluster.links.isolate(leader.name)
    await write(cluster, traffic, leader)
    leader.kill()
    cluster.members.remove(leader)


async def swap(cluster, traffic):
    async with cluster.client(timeout=stretched(60)) as client:
        for _ in range(5):
            await traffic._swap(client, *traffic.keys[:2])


async def write_under_a_synced_watch(cluster, traffic):
    watch = new_watch(traffic)
    traffic.history.watchers.append([watch])
    until = asyncio.get_running_loop().create_future()
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(follow(cluster, watch, until))
        await eventually_async(lambda: watch.created_at, "the watch is created")
        for _ in range(25):
            await write(cluster, traffic)
        until.set_result(traffic.acknowledged)


async def resume_a_watch(cluster, traffic):
    watches = []
    traffic.history.watchers.append(watches)
    for _ in range(2):
        watches.append(new_watch(traffic, after=traffic.acknowledged))
        await write(cluster, traffic)
        await follow(cluster, watches[-1], latest_write(traffic))


async def request_progress_while_behind(cluster, traffic):
    await write(cluster, traffic)
    watch = new_watch(traffic)
    traffic.history.watchers.append([watch])
    await follow(cluster, watch, latest_write(traffic), progress=True)


#: The size of the cluster, the scenario, and the violation, by bug.
CASES = {
    "stale-read": (3, read_at_a_member_that_missed_a_write, "Linearizability broke"),
    "lost-write": (1, crash_after_a_write, "A write was acknowledged"),
    "lonely-commit": (3, lose_an_isolated_leader_after_a_write, "A write was acknowledged"),
    "half-transaction": (1, swap, "A write was acknowledged"),
    "dropped-event": (1, write_under_a_synced_watch, "Reliable broke"),
    "repeated-event": (1, resume_a_watch, "Unique broke"),
    "hasty-notice": (1, request_progress_while_behind, "Bookmarkable broke"),
}


@pytest.mark.parametrize("bug", CASES)
async def test_injected_bug_is_detected(tmp_path, bug):
    size, scenario, sentence = CASES[bug]
    flags = STABLE if bug == "lonely-commit" else None  # the isolated leader must not step down before the write
    with linked(tmp_path, size, flags, bug) as cluster:
        await cluster.ready()
        async with cluster.client(timeout=stretched(60)) as client:
            initial = State((await client.get(PREFIX)).revision)
        traffic = Traffic(cluster.urls, PREFIX, 1, initial)
        await scenario(cluster, traffic)
        await write(cluster, traffic)
        whole = new_watch(traffic)
        traffic.history.watchers.append([whole])
        await follow(cluster, whole, latest_write(traffic))
    events, _ = watch_guarantees.merged(initial, traffic.history.watchers)
    traffic.settle(events)
    broken = violations(traffic.history)
    assert any(sentence in found for found in broken), broken
