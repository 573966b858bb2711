"""Drives a member to a crash point."""

import contextlib
from collections.abc import Awaitable, Callable

from minik8s.etcd_raft.client import EtcdClient, EtcdError
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from tests.etcd_raft.processes import answers
from tests.etcd_raft.robustness.cluster import QUICK, LinkedCluster, gone
from tests.etcd_raft.robustness.traffic import Traffic

FLAGS = [*QUICK, "--snapshot-count=60", "--snapshot-catchup-entries=30"]


async def _come_to_the_point(cluster: LinkedCluster, traffic: Traffic) -> None:
    """Trigger the maintenance operations needed to reach every crash point."""
    (member,) = cluster.members
    for behind in (9, 3, 0):
        await traffic.compact(behind)
    async with EtcdClient([member.url], timeout=1.0) as client:
        with contextlib.suppress(EtcdError):
            path = "/etcdserverpb.Maintenance/Defragment"
            await client.connection.unary(path, pb.DefragmentRequest().SerializeToString(), 1.0)


def crash_at(points: list[str]) -> Callable[[LinkedCluster, Traffic], Awaitable[None]]:
    async def crash(cluster: LinkedCluster, traffic: Traffic) -> None:
        (member,) = cluster.members
        flag = cluster.folder / "crash"
        for point in points:
            member.kill()
            count = traffic.random.choice([1, 2, 5]) if "compact" in point or "apply" in point or "sync" in point else 1
            member.module = ["tests.etcd_raft.robustness.crashing", point, str(count)]
            member.environment["CRASH_WHEN"] = str(flag)
            member.start()
            await answers(member)
            flag.touch()
            while member.process is not None and member.process.poll() is None:
                await _come_to_the_point(cluster, traffic)
            await gone(member)
            assert member.process is not None
            assert member.process.returncode == -9, f"{point}: {member.log.read_text()[-2000:]}"
            flag.unlink()
            member.process = None
            member.module = ["minik8s.etcd_raft"]
            member.start()
            await answers(member)

    return crash
