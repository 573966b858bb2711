"""Fault scenarios. Each is injected into a cluster under traffic and ends after a while."""

import asyncio
import contextlib
import signal

from minik8s.etcd_raft.client import EtcdClient, EtcdError
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from tests.etcd_raft.processes import MemberProcess, answers
from tests.etcd_raft.robustness.cluster import LinkedCluster
from tests.etcd_raft.robustness.traffic import Traffic
from tests.waiting import eventually_async

# Longer than the election timeout of these clusters, so that others take over meanwhile.
_WHILE = 1.0


async def nothing(cluster: LinkedCluster, traffic: Traffic) -> None:
    await asyncio.sleep(_WHILE / 2)


async def _restart(member: MemberProcess) -> None:
    member.start()
    await answers(member)


async def _replaced(cluster: LinkedCluster, leader: MemberProcess) -> None:
    """Wait until another member has led for a moment, so that the old leader's state is stale."""

    async def another() -> bool:
        for member in cluster.others(leader):
            async with cluster.client(member, timeout=1.0) as client:
                with contextlib.suppress(EtcdError):
                    status = await client.status()
                    if status.leader == status.member_id:
                        return True
        return False

    await eventually_async(another, f"somebody leads instead of {leader.name}")
    await asyncio.sleep(_WHILE / 2)


async def kill_leader(cluster: LinkedCluster, traffic: Traffic) -> None:
    leader = await cluster.leader()
    leader.kill()
    await _replaced(cluster, leader)
    await _restart(leader)


async def kill_follower(cluster: LinkedCluster, traffic: Traffic) -> None:
    follower = cluster.others(await cluster.leader())[0]
    follower.kill()
    await asyncio.sleep(_WHILE / 4)
    await _restart(follower)


async def kill_all(cluster: LinkedCluster, traffic: Traffic) -> None:
    for member in cluster.members:
        member.kill()
    for member in cluster.members:
        member.start()
    await cluster.ready()


async def stop_leader(cluster: LinkedCluster, traffic: Traffic) -> None:
    """Pause the leader with SIGSTOP until it is replaced, then resume it."""
    leader = await cluster.leader()
    leader.signal(signal.SIGSTOP)
    await _replaced(cluster, leader)
    leader.signal(signal.SIGCONT)


async def stop_follower(cluster: LinkedCluster, traffic: Traffic) -> None:
    follower = cluster.others(await cluster.leader())[1]
    follower.signal(signal.SIGSTOP)
    await asyncio.sleep(_WHILE)
    follower.signal(signal.SIGCONT)


async def isolate_leader(cluster: LinkedCluster, traffic: Traffic) -> None:
    leader = await cluster.leader()
    cluster.links.isolate(leader.name)
    await _replaced(cluster, leader)
    cluster.links.heal()


async def isolate_follower(cluster: LinkedCluster, traffic: Traffic) -> None:
    cluster.links.isolate(cluster.others(await cluster.leader())[0].name)
    await asyncio.sleep(_WHILE)
    cluster.links.heal()


async def leader_is_not_heard(cluster: LinkedCluster, traffic: Traffic) -> None:
    """Block the leader's outgoing traffic only."""
    leader = await cluster.leader()
    cluster.links.block(*((leader.name, other.name) for other in cluster.others(leader)))
    await _replaced(cluster, leader)
    cluster.links.heal()


async def leader_hears_nobody(cluster: LinkedCluster, traffic: Traffic) -> None:
    """Block the leader's incoming traffic only."""
    leader = await cluster.leader()
    cluster.links.block(*((other.name, leader.name) for other in cluster.others(leader)))
    await _replaced(cluster, leader)
    cluster.links.heal()


async def two_do_not_hear_each_other(cluster: LinkedCluster, traffic: Traffic) -> None:
    """Partition the leader from one follower, while the third member reaches both."""
    leader = await cluster.leader()
    other = cluster.others(leader)[0]
    cluster.links.block((leader.name, other.name), (other.name, leader.name))
    await asyncio.sleep(_WHILE * 1.5)
    cluster.links.heal()


async def slow_links(cluster: LinkedCluster, traffic: Traffic) -> None:
    cluster.links.delay(0.15)
    await asyncio.sleep(_WHILE)
    cluster.links.heal()


async def isolate_and_kill(cluster: LinkedCluster, traffic: Traffic) -> None:
    """Isolate the leader, and kill it before the partition heals."""
    leader = await cluster.leader()
    cluster.links.isolate(leader.name)
    await _replaced(cluster, leader)
    leader.kill()
    cluster.links.heal(lose=True)
    await _restart(leader)


async def move_leader(cluster: LinkedCluster, traffic: Traffic) -> None:
    """Transfer the leadership. Raft abandons a transfer after an election timeout, and an election may come first."""

    async def moved() -> bool:
        leader = await cluster.leader()
        async with cluster.client(*cluster.others(leader)) as client:
            target = (await client.status()).member_id
        await _call(cluster, leader, "Maintenance/MoveLeader", pb.MoveLeaderRequest(targetID=target))
        return True

    await eventually_async(moved, "the leadership is transferred", ignoring=EtcdError)


async def compact(cluster: LinkedCluster, traffic: Traffic) -> None:
    """Compact repeatedly near the current revision while a member is down and restarts."""
    member = cluster.others(await cluster.leader())[1]
    member.kill()
    for _ in range(8):
        await traffic.compact(behind=traffic.random.choice([0, 1, 5]))
        await asyncio.sleep(_WHILE / 20)
    await _restart(member)


async def defragment(cluster: LinkedCluster, traffic: Traffic) -> None:
    """Defragment each member in turn, and kill the last one right afterwards."""
    for member in cluster.members:
        await _call(cluster, member, "Maintenance/Defragment", pb.DefragmentRequest())
    cluster.members[-1].kill()
    await _restart(cluster.members[-1])


async def _call(cluster: LinkedCluster, member: MemberProcess, method: str, request: object) -> None:
    async with EtcdClient([member.url]) as client:
        await client.connection.unary(f"/etcdserverpb.{method}", request.SerializeToString(), 30.0)  # type: ignore[attr-defined]


ALL = [
    nothing, kill_leader, kill_follower, kill_all, stop_leader, stop_follower, isolate_leader, isolate_follower,
    leader_is_not_heard, leader_hears_nobody, two_do_not_hear_each_other, slow_links, isolate_and_kill, move_leader, compact,
    defragment,
]  # fmt: skip
