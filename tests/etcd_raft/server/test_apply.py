"""Committed membership changes and alarms, applied to a member's state."""

from unittest.mock import Mock

import pytest

from minik8s.etcd_raft.mvcc import errors
from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.proto.internal_pb2 import ConfChangeContext, Request
from minik8s.etcd_raft.raft.codec import encode_conf_change
from minik8s.etcd_raft.raft.messages import ConfChange, ConfChangeType, ConfState, Entry, Message, MessageType
from minik8s.etcd_raft.server.apply import Applier, State
from minik8s.etcd_raft.server.node import Node
from tests.etcd_raft.raft.network import member


def change(kind, id, host="new", is_promote=False):
    fields = {"ID": id, "peerURLs": [f"http://{host}:2380"], "isLearner": kind == "ADD_LEARNER"}
    context = ConfChangeContext(member=fields, is_promote=is_promote).SerializeToString()
    return Entry(index=1, term=1, data=encode_conf_change(ConfChange(ConfChangeType[kind], id, context)))


@pytest.fixture
def applier(tmp_path):
    """Members 1 and 2 vote, 3 learns, and 4 was removed."""
    applier = Applier(State(Backend(tmp_path / "db", 1 << 24)))
    for kind, id in [("ADD_VOTER", 1), ("ADD_VOTER", 2), ("ADD_LEARNER", 3), ("ADD_VOTER", 4), ("REMOVE", 4)]:
        applier.apply_conf_change(change(kind, id, f"member-{id}"))
    yield applier
    applier.state.backend.close()


@pytest.fixture
def node(applier):
    return Node(member(1, [1, 2]), Mock(), applier.state, tick_seconds=1, election_seconds=10, snapshot_count=10)


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        (change("ADD_VOTER", 5), ConfState([1, 2, 5], [3])),
        (change("ADD_VOTER", 3, is_promote=True), ConfState([1, 2, 3], [])),
        (change("REMOVE", 2), ConfState([1], [3])),
        (change("UPDATE", 2), ConfState([1, 2], [3])),
        (change("ADD_VOTER", 2), None),
        (change("ADD_VOTER", 4), None),
        (change("ADD_VOTER", 5, "member-1"), None),
        (change("ADD_VOTER", 2, is_promote=True), None),
        (change("ADD_VOTER", 5, is_promote=True), None),
        (change("REMOVE", 5), None),
        (change("UPDATE", 5), None),
    ],
)
def test_only_a_valid_change_alters_the_membership(applier, entry, expected):
    _, _, is_valid = applier.apply_conf_change(entry)
    assert is_valid == (expected is not None)
    assert applier.state.membership.conf_state() == (expected or ConfState([1, 2], [3]))


@pytest.mark.parametrize(("kind", "id", "removed"), [("REMOVE", 1, True), ("REMOVE", 2, False), ("UPDATE", 1, False)])
async def test_a_member_stops_only_for_its_own_removal(node, kind, id, removed):
    node._apply_conf_change(change(kind, id))
    assert node.removed == removed


@pytest.mark.parametrize(("transferee", "failures"), [(0, 1), (2, 0)])
def test_a_dropped_proposal_is_held_only_during_a_leadership_transfer(node, transferee, failures):
    node.raft.transferee = transferee
    node.step(Message(MessageType.PROPOSE, to=1, sender=2, entries=[Entry(index=0, term=0, data=b"write")]))
    assert node.proposals_failed == failures


def test_the_space_alarm_refuses_puts_at_any_depth_until_it_is_disarmed(applier):
    def apply(**operation):
        return applier.apply_request(Entry(index=1, term=1, data=Request(**operation).SerializeToString()))[1]

    put = {"success": [{"request_put": {"key": b"key"}}]}
    delete = {"success": [{"request_delete_range": {"key": b"key"}}]}
    raised = apply(alarm={"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"}).value
    assert apply(alarm={"action": "GET"}).value == raised
    for txn in (put, {"failure": [{"request_txn": put}]}):
        assert str(apply(txn=txn).error) == str(errors.NO_SPACE())
    assert apply(txn={"success": [{"request_txn": delete}]}).error is None
    apply(alarm={"action": "DEACTIVATE", "memberID": 1, "alarm": "NOSPACE"})
    assert apply(txn=put).error is None
