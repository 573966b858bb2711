"""A conditional put, which is nearly every write of an API server."""

import random

from minik8s.etcd_raft.client import Compare, op_delete, op_get, op_put
from minik8s.etcd_raft.mvcc import wire
from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.etcd_raft.server.apply import State


def test_conditional_put_succeeds_only_at_the_keys_revision(tmp_path):
    state = State(Backend(tmp_path / "db", 1 << 20))
    chance = random.Random(1)
    revisions = {}
    outcomes = set()
    for number in range(600):
        key = chance.choice([b"a", b"b", b"long" * 200])
        if chance.random() < 0.2:
            state.keys.txn(pb.TxnRequest(success=[op_delete(key)]))
            revisions.pop(key, None)
            continue
        expected = chance.choice([0, revisions.get(key, 1), state.store.revision])
        compare = Compare.mod_revision(key, "=", expected)
        request = pb.TxnRequest(compare=[compare], success=[op_put(key, b"%d" % number)], failure=[op_get(key)])
        applied = state.keys.txn(request)
        response = pb.TxnResponse.FromString(applied.body)
        succeeded = response.succeeded
        assert succeeded == bool(applied.changes) == (expected == revisions.get(key, 0))
        outcomes.add(succeeded)
        if succeeded:
            assert response.responses[0].response_put.header.revision == applied.revision
            revisions[key] = applied.revision
    assert outcomes == {True, False}
    state.backend.close()


def test_compare_and_swap_response_is_well_formed_at_every_revision_size():
    for bits in range(63):
        put = wire.nested(0x12, wire.revision_header(1 << bits))
        response = pb.TxnResponse.FromString(wire.txn_body(True, [put]))
        assert response.succeeded
        assert response.responses[0].response_put.header.revision == 1 << bits
