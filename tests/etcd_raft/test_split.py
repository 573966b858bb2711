"""A store cannot split: clients refuse the members of another store, and added members join the existing one."""

import shutil
import subprocess
import sys
from functools import partial

import pytest

from minik8s.etcd_raft.client import EtcdClient, EtcdError
from tests.etcd_raft.processes import ClusterProcesses, answers
from tests.waiting import eventually_async


@pytest.fixture
async def small(tmp_path):
    """Three configured members, of which the first has been running alone and holds a key."""
    cluster = ClusterProcesses(tmp_path, 3)
    seed = cluster.members[0]
    try:
        seed.start(f"--initial-cluster={cluster.initial[0]}")
        await answers(seed)
        async with cluster.client(seed) as client:
            await client.put(b"precious", b"1")
        yield cluster
    finally:
        cluster.close()


async def keys(client):
    return [kv.key for kv in (await client.get(b"\0", range_end=b"\0", timeout=60)).kvs]


async def assert_refused(client, url, reason):
    async def says_why():
        with pytest.raises(EtcdError) as raised:
            await client.status(url)
        return reason in str(raised.value)

    await eventually_async(says_why, f"{url} is refused")
    with pytest.raises(EtcdError) as raised:
        await client.put(b"later", b"1", timeout=0.3)
    assert not raised.value.maybe_applied


async def knows_three_voters(member):
    async with EtcdClient([member.url]) as client:
        return [each.is_learner for each in await client.member_list()] == [False] * 3


def store_command(*arguments):
    command = [sys.executable, "-m", "minik8s.etcd_raft", *map(str, arguments)]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


async def test_no_client_moves_to_the_other_half_of_a_split_store(small, tmp_path, caplog):
    seed, *others = small.members
    for member in others:
        member.start()
    await small.ready()
    async with small.client(*others) as other_half:
        await other_half.put(b"stray", b"1")
    async with EtcdClient(small.urls, cluster_id_file=tmp_path / "id") as running:
        assert await keys(running) == [b"precious"]
        seed.kill()
        await assert_refused(running, others[0].url, "cluster ID mismatch")
        assert f"{others[0].url} is a member of store" in caplog.text
        async with EtcdClient(small.urls, cluster_id_file=tmp_path / "id") as restarted:
            await assert_refused(restarted, others[0].url, "cluster ID mismatch")
        async with EtcdClient(small.urls, cluster_id_file=tmp_path / "no-id-yet") as upgraded:
            await assert_refused(upgraded, others[0].url, "has never joined")
        for member in small.members:
            member.kill()
            member.start("--grow-cluster")
        assert await keys(running) == [b"precious"]
    async with small.client(*others) as other_half:
        assert await keys(other_half) == [b"stray"]


@pytest.mark.parametrize("restore", ["lossless", "rewound", "bumped"])
async def test_a_restore_is_followed_and_needs_a_restart_only_if_the_revision_went_back(small, tmp_path, restore):
    bump = ("--bump-revision=1000", "--mark-compacted") if restore == "bumped" else ()
    seed = small.members[0]
    async with EtcdClient([seed.url], cluster_id_file=tmp_path / "id") as running:
        await keys(running)
        old_id = running.cluster_id
        seed.stop()
        store_command("offline", "export", seed.folder, tmp_path / "snapshot")
        if restore != "lossless":
            seed.start()
            await keys(running)
            await running.put(b"lost", b"1", timeout=60)
            seed.stop()
        shutil.rmtree(seed.folder)
        identity = [f"--name={seed.name}", f"--initial-advertise-peer-urls={seed.peer_url}"]
        cluster = [f"--initial-cluster={small.initial[0]}", "--initial-cluster-token=restored"]
        store_command(
            "snapshot", "restore", tmp_path / "snapshot", "--data-dir", seed.folder, *identity, *cluster, *bump
        )
        seed.start()
        if restore != "rewound":
            assert await keys(running) == [b"precious"]
        else:
            await assert_refused(running, seed.url, "restart this client")
    async with EtcdClient([seed.url], cluster_id_file=tmp_path / "id") as restarted:
        assert await keys(restarted) == [b"precious"]
        assert int((tmp_path / "id").read_text(), 16) == restarted.cluster_id != old_id


async def test_added_members_join_the_store_and_outlive_its_first_member(small):
    seed = small.members[0]
    seed.stop()
    for member in reversed(small.members):
        member.start("--grow-cluster")
    await small.ready()  # a learner answers too
    for member in small.members:
        await eventually_async(partial(knows_three_voters, member), "both are promoted", ignoring=EtcdError)
    async with small.client() as client:
        await client.put(b"precious", b"2", timeout=60)  # the seed syncs its commit index with this entry
        seed.kill()
        assert await keys(client) == [b"precious"]
    assert store_command("offline", "voters", seed.folder) == "3\n"


def test_a_damaged_cluster_id_file_is_an_error(tmp_path):
    (tmp_path / "id").write_bytes(b"\xff")
    with pytest.raises(ValueError, match="holds no cluster ID"):
        EtcdClient(["http://127.0.0.1:1"], cluster_id_file=tmp_path / "id")
