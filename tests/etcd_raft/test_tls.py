"""Mutual TLS on the client and peer ports rejects connections without a valid certificate."""

from pathlib import Path

import pytest

from minik8s.etcd_raft.client import EtcdClient, EtcdError
from tests.etcd_raft.authority import Authority
from tests.etcd_raft.processes import ClusterProcesses
from tests.waiting import eventually_async


async def test_three_member_cluster_works_over_mutual_tls(tmp_path: Path) -> None:
    ours, foreign = Authority(tmp_path, "ca"), Authority(tmp_path, "foreign-ca")
    cert, key = ours.issue("member")
    flags = ["--log-level=info", "--heartbeat-interval=50", "--election-timeout=500"]
    for prefix in ("", "peer-"):
        flags += [f"--{prefix}cert-file={cert}", f"--{prefix}key-file={key}"]
        flags += [f"--{prefix}trusted-ca-file={ours.ca}", f"--{prefix}client-cert-auth"]
    cluster = ClusterProcesses(tmp_path, 3, [])
    for member in cluster.members:
        member.url = member.url.replace("http:", "https:")
        member.peer_url = member.listen_peer_url = member.peer_url.replace("http:", "https:")
        member.flags = [*flags, f"--initial-cluster={','.join(u.replace('http:', 'https:') for u in cluster.initial)}"]
    cluster.start()
    client_cert, client_key = ours.issue("client")
    try:
        async with EtcdClient(cluster.urls, ca=str(ours.ca), cert=client_cert, key=client_key, timeout=2.0) as client:

            async def written() -> bool:
                try:
                    await client.put(b"a", b"1")
                except EtcdError:
                    return False
                return True

            await eventually_async(written, "a write over TLS")
            async with client.watch(b"a", start_revision=2) as watcher:
                batch = await anext(watcher)
                assert batch.events[0].kv.value == b"1"
        stranger = foreign.issue("stranger")
        for credentials in ({}, {"cert": stranger[0], "key": stranger[1]}):
            async with EtcdClient(cluster.urls, ca=str(ours.ca), timeout=1.0, **credentials) as outside:
                with pytest.raises(EtcdError):
                    await outside.get(b"a")
    finally:
        cluster.close()
