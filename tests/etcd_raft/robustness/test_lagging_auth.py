"""A member that has yet to learn that authentication is on must not serve anonymous requests."""

import asyncio
import urllib.request

from minik8s.etcd_raft.client import EtcdError, op_get
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from tests.etcd_raft.robustness.cluster import linked
from tests.waiting import eventually_async

_FLAGS = ["--election-timeout=5000", "--log-level=warn"]
_ENABLE = {
    "UserAdd": pb.AuthUserAddRequest(name="root", password="secret"),
    "UserGrantRole": pb.AuthUserGrantRoleRequest(user="root", role="root"),
    "AuthEnable": pb.AuthEnableRequest(),
}


def started(member, method):
    with urllib.request.urlopen(f"{member.url}/metrics", timeout=60) as page:
        lines = page.read().decode().splitlines()
    counter = f'grpc_server_started_total{{grpc_method="{method}"'
    return sum(float(line.split()[-1]) for line in lines if line.startswith(counter))


async def test_lagging_member_refuses_anonymous_requests_after_auth_was_enabled(tmp_path):
    with linked(tmp_path, 3, _FLAGS) as cluster:
        await cluster.ready()
        leader = await cluster.leader()
        lagging = cluster.others(leader)[0]
        async with cluster.client(leader) as admin, cluster.client(lagging) as stranger:
            await admin.put(b"key", b"secret")
            cluster.links.isolate(lagging.name)
            for method, request in _ENABLE.items():
                await admin.connection.unary(f"/etcdserverpb.Auth/{method}", request.SerializeToString(), 60)
            methods = ("Range", "Txn", "Put")
            before = {method: started(lagging, method) for method in methods}
            calls = asyncio.gather(
                stranger.get(b"key"),
                stranger.txn([], [op_get(b"key")]),
                stranger.put(b"key", b"overwritten"),
                return_exceptions=True,
            )
            await eventually_async(
                lambda: all(started(lagging, method) > before[method] for method in methods), "the requests arrive"
            )
            cluster.links.heal()
            assert [result for result in await calls if not isinstance(result, EtcdError)] == []
