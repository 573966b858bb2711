"""Key hashing during concurrent writes."""

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.etcd_raft.server import hashing
from minik8s.etcd_raft.server.apply import State


@pytest.fixture
def state(tmp_path: Path) -> Iterator[State]:
    state = State(Backend(tmp_path / "db", 1 << 24))
    for number in range(50):
        state.keys.put(pb.PutRequest(key=b"k%d" % (number % 7), value=b"%d" % number))
    yield state
    state.backend.close()


async def test_commit_during_hashing_does_not_change_the_hash(state: State, monkeypatch: pytest.MonkeyPatch) -> None:
    at = state.store.revision
    whole = await hashing.hash_keys(state.store, at)
    monkeypatch.setattr(hashing, "_SLICE", 3)
    task = asyncio.create_task(hashing.hash_keys(state.store, at))
    while not task.done():
        state.keys.put(pb.PutRequest(key=b"new", value=b"x"))
        state.commit()
        await asyncio.sleep(0)
    assert await task == whole


async def test_compaction_during_hashing_restarts_the_hash(state: State, monkeypatch: pytest.MonkeyPatch) -> None:
    at = state.store.revision
    monkeypatch.setattr(hashing, "_SLICE", 3)
    task = asyncio.create_task(hashing.hash_keys(state.store, at))
    await asyncio.sleep(0)
    state.store.compact(20)
    while state.store.compact_step():
        pass
    assert await task == await hashing.hash_keys(state.store, at)
