"""Group commit: waiting writes share one sync, which runs in a thread on a slow disk and precedes every
acknowledgement.
"""

import asyncio
import os
import threading
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from minik8s.etcd_raft import wal
from minik8s.etcd_raft.client import EtcdClient, Unavailable, op_put
from minik8s.etcd_raft.server.config import from_flags
from minik8s.etcd_raft.server.endpoints import Api
from minik8s.etcd_raft.server.member import Member
from minik8s.etcd_raft.server.node import Fatal
from tests.ports import free_ports
from tests.waiting import eventually_async

pytestmark = pytest.mark.linux


class Disk:
    """A fake disk whose syncs block until the test releases them."""

    def __init__(self) -> None:
        self.open = threading.Event()
        self.open.set()
        self.syncs = 0
        self.waiting = 0
        self.error: OSError | None = None

    def sync(self, fd: int) -> None:
        self.waiting += 1
        assert self.open.wait(20), "nobody opened the disk"
        self.waiting -= 1
        self.syncs += 1
        if self.error is not None:
            raise self.error
        os.fdatasync(fd)


@pytest.fixture
async def served(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[tuple[Disk, EtcdClient, asyncio.Task[None], Member]]:
    """Run an in-process member whose disk is treated as slow."""
    disk = Disk()
    monkeypatch.setattr(wal, "_SLOW_SECONDS", -1.0)
    client, peer = free_ports(2)
    member = Member(
        from_flags(
            [
                f"--data-dir={tmp_path / 'data'}",
                f"--listen-client-urls=http://127.0.0.1:{client}",
                f"--listen-peer-urls=http://127.0.0.1:{peer}",
                f"--initial-advertise-peer-urls=http://127.0.0.1:{peer}",
            ]
        )
    )
    await member.start()
    monkeypatch.setattr(wal, "sync", disk.sync)
    api = Api(member)
    running = asyncio.create_task(member.run())
    await api.start(member.config)
    try:
        async with EtcdClient([f"http://127.0.0.1:{client}"]) as connected:
            await connected.put(b"first", b"1")
            yield disk, connected, running, member
    finally:
        disk.open.set()
        await api.stop(0)
        member.node.stop()
        await asyncio.wait([running])
        member.close()


async def test_slow_sync_blocks_writes_but_not_reads(
    served: tuple[Disk, EtcdClient, asyncio.Task[None], Member],
) -> None:
    disk, client, _, _ = served
    disk.open.clear()
    writes = [asyncio.create_task(client.put(b"k%d" % number, b"v")) for number in range(50)]

    async def stuck() -> bool:
        return disk.waiting > 0

    await eventually_async(stuck, "a sync that waits")
    before = disk.syncs
    for _ in range(20):
        assert (await client.get(b"first", serializable=True)).kvs[0].value == b"1"
    assert not any(write.done() for write in writes), "acknowledged before it was on the disk"
    disk.open.set()
    await asyncio.gather(*writes)
    assert (await client.get(b"k", range_end=b"l", count_only=True)).count == 50
    assert disk.syncs - before < 25, "writes that wait share a sync"


async def test_failed_threaded_sync_stops_the_member_without_acknowledging(
    served: tuple[Disk, EtcdClient, asyncio.Task[None], Member],
) -> None:
    disk, client, running, _ = served
    disk.error = OSError(5, "Input/output error")
    with pytest.raises(Unavailable) as refusal:
        await client.put(b"lost", b"v")
    assert refusal.value.maybe_applied
    with pytest.raises(Fatal, match="Input/output error"):
        await running


async def test_the_log_is_not_written_while_it_is_synced(
    served: tuple[Disk, EtcdClient, asyncio.Task[None], Member],
) -> None:
    disk, client, _, member = served
    disk.open.clear()
    write = asyncio.create_task(client.put(b"k", b"v"))

    async def stuck() -> bool:
        return disk.waiting > 0

    await eventually_async(stuck, "a sync that waits")
    member.node.snapshot_count = 1  # not sooner: an earlier round would end with a checkpoint, at a closed disk
    offset = member.node.wal._offset
    member.node.checkpoint()
    assert member.node.wal._offset == offset, "a frame behind another says that the other has been synced"
    disk.open.set()
    await write


async def test_compaction_is_committed_in_parts(
    served: tuple[Disk, EtcdClient, asyncio.Task[None], Member],
) -> None:
    _, client, _, member = served
    for _ in range(50):
        written = await client.txn([], [op_put(b"k%d" % number, b"v") for number in range(100)])
    member.node.checkpoint()
    backend = member.state.backend
    commits = sum(backend.commit_times.counts)
    await client.compact(written.revision, physical=True)
    assert sum(backend.commit_times.counts) - commits >= 4, "a commit blocks every write, so each must be small"
    assert backend.txn.stat(backend.log)["entries"] == 101


async def test_renewals_of_leases_wait_for_the_commit_of_another_change(served, monkeypatch) -> None:
    _, client, _, member = served
    monkeypatch.setattr("minik8s.etcd_raft.server.node._COMMIT_SECONDS", 0.001)
    backend = member.state.backend
    await eventually_async(lambda: member.state.membership.members[member.id].clientURLs)
    await client.put(b"/registry/leases/a", b"created")
    await eventually_async(lambda: not backend.dirty)
    await client.put(b"/registry/leases/a", b"renewed")
    await asyncio.sleep(0.02)
    assert backend.dirty
    await client.put(b"/registry/pods/a", b"created")
    await eventually_async(lambda: not backend.dirty)
