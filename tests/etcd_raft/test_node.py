"""Race conditions in the task that drives Raft."""

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest

from minik8s.etcd_raft.proto.internal_pb2 import Request
from minik8s.etcd_raft.proto.rpc_pb2 import PutRequest
from minik8s.etcd_raft.raft.messages import (
    ConfChange,
    ConfChangeType,
    ConfState,
    Message,
    MessageType,
    ProposalDropped,
    Snapshot,
)
from minik8s.etcd_raft.server.node import Node
from tests.etcd_raft.raft.network import BASE, member
from tests.steady import steady


async def test_proposal_just_after_losing_the_leader_does_not_spin(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    raw = member(1, [1, 2, 3])
    node = Node(
        raw, Any, SimpleNamespace(applied=BASE), tick_seconds=0.01, election_seconds=0.1, snapshot_count=10  # type: ignore[arg-type]
    )  # fmt: skip
    node._leader_known.set()  # as of the last round; the core has lost its leader since
    tries = 0

    def refused(data: bytes) -> None:
        nonlocal tries
        tries += 1
        assert tries < 100, "it never yields"
        raise ProposalDropped("no leader")

    monkeypatch.setattr(raw, "propose", refused)
    waiting = asyncio.create_task(node.propose(Request(put=PutRequest(key=b"k"))))
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    assert not waiting.done()
    waiting.cancel()
    await asyncio.gather(waiting, return_exceptions=True)
    node._sync_thread.shutdown()


def test_older_membership_change_does_not_override_a_received_snapshot() -> None:
    """A snapshot with a newer membership arrives while the round with the change is syncing."""
    follower = member(2, [1, 2, 3])
    late = Snapshot(BASE + 9, 2, ConfState([1, 2], []))
    follower.step(Message(MessageType.SNAPSHOT, to=2, sender=1, term=2, snapshot=late))
    assert follower.apply_conf_change(ConfChange(ConfChangeType.ADD_VOTER, 7)) == ConfState([1, 2], [])
    assert follower.raft.conf_state() == ConfState([1, 2], [])


@steady
async def test_a_write_is_forwarded_only_when_there_is_a_connection_to_the_leader() -> None:
    """Each member dials with its own back-off, so it may hear from a new leader before it can send to it."""
    raw, connected = member(1, [1, 2, 3]), set[int]()
    node = Node(
        raw, Any, SimpleNamespace(applied=BASE), tick_seconds=0.01, election_seconds=0.1, snapshot_count=10  # type: ignore[arg-type]
    )  # fmt: skip
    node.transport = SimpleNamespace(reaches=connected.__contains__)
    node.step(Message(MessageType.HEARTBEAT, to=1, sender=2, term=2))
    node._watch_leadership()
    waiting = asyncio.create_task(node.propose(Request(put=PutRequest(key=b"k"))))
    await asyncio.sleep(0)
    node._propose_batch()
    await asyncio.sleep(3 * node.tick_seconds)
    assert not raw.raft.messages
    connected.add(2)
    await asyncio.sleep(3 * node.tick_seconds)
    assert [(message.type, message.to) for message in raw.raft.messages] == [(MessageType.PROPOSE, 2)]
    assert waiting.cancel()
