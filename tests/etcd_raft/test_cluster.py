"""A three-member cluster keeps every acknowledged write through member failures."""

import asyncio
import itertools
import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from minik8s.etcd_raft.client import EtcdClient, EtcdError
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from tests.etcd_raft.processes import ClusterProcesses, MemberProcess, answers
from tests.ports import free_ports
from tests.waiting import eventually_async, stretched


async def _write(client: EtcdClient, prefix: bytes, count: int) -> dict[bytes, bytes]:
    """Write keys sequentially and return those that were acknowledged."""
    done: dict[bytes, bytes] = {}
    for number in range(count):
        key, value = prefix + b"%04d" % number, b"value-%d" % number
        try:
            await client.put(key, value)
        except EtcdError:
            continue
        done[key] = value
    return done


async def _all_there(client: EtcdClient, expected: dict[bytes, bytes]) -> None:
    got = await client.get(b"\0", range_end=b"\0")
    found = {kv.key: kv.value for kv in got.kvs}
    lost = sorted(set(expected) - set(found))
    assert not lost, f"acknowledged and gone: {lost[:5]}"
    assert all(found[key] == value for key, value in expected.items())


async def test_writes_continue_after_the_leader_is_killed_and_nothing_acknowledged_is_lost(
    three: ClusterProcesses,
) -> None:
    await three.ready()
    async with three.client() as client:
        expected = await _write(client, b"before/", 50)
        assert len(expected) == 50
        leader = await three.leader()
        leader.kill()
        await client.put(b"after", b"1", timeout=stretched(10))
        expected |= {b"after": b"1"}
        expected |= await _write(client, b"without/", 50)
        await _all_there(client, expected)
        leader.start()
        await answers(leader)
        async with three.client(leader) as restarted:
            await _all_there(restarted, expected)


@pytest.mark.parametrize("end", [MemberProcess.stop, MemberProcess.kill])
async def test_no_write_fails_when_the_leader_exits(
    three: ClusterProcesses, end: Callable[[MemberProcess], object]
) -> None:
    """In-flight proposals are retried with the next leader and applied once."""
    await three.ready()
    leader = await three.leader()
    others = [member for member in three.members if member is not leader]
    keys, stopped = itertools.count(), asyncio.Event()

    async def write(member: MemberProcess) -> int:
        written = 0
        async with three.client(member) as client:
            while not stopped.is_set():
                await client.put(b"%d" % next(keys), b"")
                written += 1
        return written

    writing = [asyncio.create_task(write(member)) for member in others for _ in range(4)]
    await asyncio.to_thread(end, leader)
    await three.leader()
    stopped.set()
    assert min(await asyncio.gather(*writing)) > 0
    async with three.client(*others) as client:
        assert {kv.version for kv in (await client.get(b"\0", range_end=b"\0")).kvs} == {1}


async def test_a_watch_survives_the_death_of_its_member_without_loss_or_repetition(three: ClusterProcesses) -> None:
    await three.ready()
    leader = await three.leader()
    others = [member for member in three.members if member is not leader]
    seen: list[bytes] = []

    async def watch() -> None:
        async with three.client(leader, *others) as watching, watching.watch(b"w/", b"w0") as watcher:
            ready.set()
            async for batch in watcher:
                seen.extend(event.kv.key for event in batch.events)

    ready = asyncio.Event()
    task = asyncio.create_task(watch())
    await asyncio.wait_for(ready.wait(), stretched(10))
    async with three.client(*others) as client:
        first = await _write(client, b"w/a", 30)
        leader.kill()
        second = await _write(client, b"w/b", 30)
        expected = [*first, *second]

        async def all_seen() -> bool:
            return set(expected) <= set(seen)

        await eventually_async(all_seen, f"the watch tells all {len(expected)} writes")
    task.cancel()
    assert len(seen) == len(set(seen)), "an event was told twice"
    assert [key for key in seen if key in expected] == expected, "events came out of order"


async def test_data_survives_killing_all_members_at_once(three: ClusterProcesses) -> None:
    await three.ready()
    async with three.client() as client:
        expected = await _write(client, b"k/", 100)
    for member in three.members:
        member.kill()
    for member in three.members:
        member.start()
    await three.ready()
    async with three.client() as client:
        await _all_there(client, expected)


async def test_without_a_majority_nothing_is_acknowledged(three: ClusterProcesses) -> None:
    await three.ready()
    survivor = await three.leader()
    for member in three.members:
        if member is not survivor:
            member.kill()
    async with three.client(survivor, timeout=2.0) as client:
        with pytest.raises(EtcdError):
            await client.put(b"alone", b"1")
        with pytest.raises(EtcdError):
            await client.get(b"alone")
        await client.get(b"alone", serializable=True)  # serializable reads still work


async def test_lagging_member_receives_a_snapshot(tmp_path: Path) -> None:
    flags = [
        "--heartbeat-interval=50",
        "--election-timeout=500",
        "--log-level=info",
        "--snapshot-count=100",
        "--snapshot-catchup-entries=50",
    ]
    cluster = ClusterProcesses(tmp_path, 3, flags)
    cluster.start()
    try:
        await cluster.ready()
        leader = await cluster.leader()
        lagging = next(member for member in cluster.members if member is not leader)
        lagging.kill()
        async with cluster.client(leader) as client:
            expected = await _write(client, b"s/", 400)
        lagging.start()
        await answers(lagging)
        assert "installed the leader's snapshot" in lagging.log.read_text()
        async with cluster.client(lagging) as client:
            await _all_there(client, expected)
            await client.put(b"afterwards", b"1")
        lagging.kill()
        lagging.start()
        await answers(lagging)
        async with cluster.client(lagging) as client:
            await _all_there(client, expected)
    finally:
        cluster.close()


async def test_leases_survive_a_leader_change_and_still_expire(three: ClusterProcesses) -> None:
    await three.ready()
    async with three.client() as client:
        long = await client.lease_grant(600)
        await client.put(b"long", b"1", lease=long.id)
        short = await client.lease_grant(4)
        await client.put(b"short", b"1", lease=short.id)
        leader = await three.leader()
        leader.kill()

        async def gone() -> bool:
            return not (await client.get(b"short")).kvs

        await eventually_async(gone, "the short lease ends")
        assert (await client.get(b"long")).kvs
        assert await client.lease_keep_alive(long.id) == 600
        for member in three.members:  # any member forwards the request to the leader
            if member.process is not None:
                async with three.client(member) as one:
                    assert (await one.lease_time_to_live(long.id)).ttl > 500


async def test_the_members_have_equal_hashes(three: ClusterProcesses) -> None:
    await three.ready()
    async with three.client() as client:
        await _write(client, b"hash/", 20)
        await client.delete(b"hash/0003")
    hashes = set()
    for member in three.members:
        async with three.client(member) as one:
            await one.get(b"any")
            reply = await one.connection.unary(
                "/etcdserverpb.Maintenance/HashKV", pb.HashKVRequest().SerializeToString(), 5.0
            )
            response = pb.HashKVResponse.FromString(reply)
            hashes.add((response.hash, response.header.revision))
    assert len(hashes) == 1, f"the members differ: {hashes}"


async def test_a_member_is_added_as_a_learner_promoted_and_removed(three: ClusterProcesses, tmp_path: Path) -> None:
    await three.ready()
    client_port, peer_port = free_ports(2)
    peer_url = f"http://127.0.0.1:{peer_port}"
    async with three.client() as client:
        await _write(client, b"before/", 20)

        async def call(method: str, request: Any, response: Any) -> Any:
            reply = await client.connection.unary(
                f"/etcdserverpb.Cluster/{method}",
                request.SerializeToString(),
                10.0,  # type: ignore[attr-defined]
            )
            return response.FromString(reply)  # type: ignore[attr-defined]

        added = await call("MemberAdd", pb.MemberAddRequest(peerURLs=[peer_url], isLearner=True), pb.MemberAddResponse)
        id = added.member.ID  # type: ignore[attr-defined]
        flags = [
            f"--initial-cluster={','.join([*three.initial, f'new={peer_url}'])}",
            "--initial-cluster-state=existing",
            "--heartbeat-interval=50",
            "--election-timeout=500",
            "--log-level=warn",
        ]
        fourth = MemberProcess(tmp_path, "new", client_port, peer_port, flags)
        fourth.start()
        three.members.append(fourth)

        async def promoted() -> bool:
            try:
                await call("MemberPromote", pb.MemberPromoteRequest(ID=id), pb.MemberPromoteResponse)
            except EtcdError as error:
                if "in sync with leader" not in error.details:
                    raise
                return False
            return True

        await eventually_async(promoted, "the learner can be promoted")
        await answers(fourth)

        async def all_named() -> bool:
            return sorted(m.name for m in await client.member_list()) == ["m0", "m1", "m2", "new"]

        await eventually_async(all_named, "every member has told its name")
        await call("MemberRemove", pb.MemberRemoveRequest(ID=id), pb.MemberRemoveResponse)

        async def ended() -> bool:
            assert fourth.process is not None
            return fourth.process.poll() is not None

        await eventually_async(ended, "the removed member ends")
        await client.put(b"after", b"1")
        assert len(await client.member_list()) == 3


async def test_clients_leave_a_paused_member_without_waiting_for_keepalive(three: ClusterProcesses, caplog) -> None:
    await three.ready()
    async with three.client(timeout=60) as connected, three.client(timeout=60) as new:
        await connected.get(b"key")
        three.members[0].signal(signal.SIGSTOP)
        await asyncio.gather(connected.get(b"key"), new.get(b"key"))
    assert caplog.text.count(f"{three.urls[0]} does not answer") >= 2


@pytest.mark.parametrize("lost_member", ["a founder", "just added"])
async def test_force_new_cluster_leaves_one_member_for_good(request: pytest.FixtureRequest, lost_member: str) -> None:
    cluster = request.getfixturevalue("three" if lost_member == "a founder" else "one")
    await cluster.ready()
    survivor = cluster.members[0]
    async with cluster.client(survivor) as client:
        await client.put(b"before", b"1")
        if lost_member == "just added":
            addition = pb.MemberAddRequest(peerURLs=[f"http://127.0.0.1:{free_ports(1)[0]}"])
            await client.connection.unary("/etcdserverpb.Cluster/MemberAdd", addition.SerializeToString(), 10.0)
    for member in cluster.members:
        member.kill()

    expected = {b"before": b"1"}
    for key, flags in ((b"forced", ["--force-new-cluster"]), (b"restarted", [])):
        survivor.start(*flags)
        await answers(survivor)
        async with cluster.client(survivor) as client:
            await client.put(key, b"1")
            expected[key] = b"1"
            await _all_there(client, expected)
            assert len(await client.member_list()) == 1
        survivor.kill()


async def test_survivor_serves_what_was_committed_and_not_its_own_uncommitted_removal(three: ClusterProcesses) -> None:
    await three.ready()
    survivor = await three.leader()
    async with three.client(survivor) as client:
        expected = await _write(client, b"/registry/leases/", 5)
        own_id = (await client.status()).member_id
        for member in three.members:
            if member is not survivor:
                member.signal(signal.SIGSTOP)
        removal = pb.MemberRemoveRequest(ID=own_id).SerializeToString()
        with pytest.raises(EtcdError):
            await client.connection.unary("/etcdserverpb.Cluster/MemberRemove", removal, 0.5)
    for member in three.members:
        member.kill()

    survivor.start()
    async with three.client(survivor) as client:
        alone = await client.get(b"\0", range_end=b"\0", serializable=True, timeout=stretched(30))
    assert len(alone.kvs) >= len(expected) - 1, "only the last commit may be missing from the log"
    survivor.kill()

    for flags in (["--force-new-cluster"], []):
        survivor.start(*flags)
        await answers(survivor)
        async with three.client(survivor) as client:
            await _all_there(client, expected)
            assert [member.id for member in await client.member_list()] == [own_id]
        survivor.kill()


async def test_the_only_member_stays_and_peer_urls_are_checked(one: ClusterProcesses) -> None:
    await one.ready()
    async with one.client() as client:
        [member] = await client.member_list()

        async def refusal(method, request):
            with pytest.raises(EtcdError) as raised:
                await client.connection.unary(f"/etcdserverpb.Cluster/{method}", request.SerializeToString(), 60.0)
            return raised.value.details

        assert "not enough started members" in await refusal("MemberRemove", pb.MemberRemoveRequest(ID=member.id))
        for url in (
            "http://127.0.0.1",
            "http://127.0.0.1:1/raft",
            "http://127.0.0.1:1/",
            "ftp://127.0.0.1:1",
            "http://[",
        ):
            assert "URLs are invalid" in await refusal("MemberAdd", pb.MemberAddRequest(peerURLs=[url], isLearner=True))
            assert "URLs are invalid" in await refusal(
                "MemberUpdate", pb.MemberUpdateRequest(ID=member.id, peerURLs=[url])
            )
        await client.put(b"after", b"1")
        assert [each.id for each in await client.member_list()] == [member.id]
