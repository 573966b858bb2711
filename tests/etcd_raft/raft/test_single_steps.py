"""One member and one message at a time: rules whose violation a healthy network hides."""

import pytest

from minik8s.etcd_raft.raft.core import Config, Role
from minik8s.etcd_raft.raft.log import RaftLog
from minik8s.etcd_raft.raft.messages import (
    ConfChange,
    ConfChangeType,
    ConfState,
    Entry,
    HardState,
    Message,
    MessageType,
    Snapshot,
    TooMuchUncommitted,
)
from minik8s.etcd_raft.raft.node import RawNode
from minik8s.etcd_raft.raft.progress import Progress, ProgressState
from tests.etcd_raft.raft.network import BASE, Network, log_of, member

VOTERS = [1, 2, 3]


def drain(node):
    """Persist everything, and return the messages that the node sends."""
    sent = []
    while node.has_ready():
        ready = node.ready()
        sent += [*ready.messages, *ready.promises]
        node.advance()
    return sent


def deliver(node, kind, sender, **fields):
    node.step(Message(kind, to=node.raft.id, sender=sender, **{"term": node.raft.term, **fields}))
    return drain(node)


def elected(**options):
    """Return member 1 as a leader whose followers have acknowledged nothing."""
    node = member(1, VOTERS, pre_vote=False, **options)
    node.campaign()
    drain(node)
    deliver(node, MessageType.VOTE_RESPONSE, 2)
    assert node.raft.role == Role.LEADER
    return node


def established(**options):
    return Network(*(member(id, VOTERS, **options) for id in VOTERS)).elect(1)


def snapshot(index, voters=VOTERS):
    return Snapshot(index, 1, ConfState(voters))


# ---- commitment and durability


def test_an_entry_of_an_earlier_term_is_not_committed_by_counting_replicas():
    """Figure 8 of the paper."""
    leader = elected(entries=log_of(2), term=3)
    deliver(leader, MessageType.APPEND_RESPONSE, 2, index=BASE + 1)
    assert leader.raft.log.committed == BASE
    deliver(leader, MessageType.APPEND_RESPONSE, 2, index=BASE + 2)
    assert leader.raft.log.committed == BASE + 2


@pytest.mark.parametrize(("term", "log_term", "vote"), [(2, 1, 2), (3, 0, 0)], ids=["vote", "term"])
def test_a_new_vote_or_term_alone_is_synced_before_the_response(term, log_term, vote):
    node = member(1, VOTERS, term=2)
    node.step(Message(MessageType.VOTE, to=1, sender=2, term=term, index=BASE, log_term=log_term))
    ready = node.ready()
    assert (ready.hard_state, ready.must_sync, ready.messages) == (HardState(term, vote, BASE), True, [])


def test_entries_that_were_overwritten_during_a_sync_are_written_again():
    node = member(1, VOTERS)
    node.step(Message(MessageType.APPEND, to=1, sender=2, term=2, index=BASE, log_term=1, entries=log_of(2)))
    node.ready()
    node.step(Message(MessageType.APPEND, to=1, sender=3, term=3, index=BASE, log_term=1, entries=log_of(3)))
    node.advance()
    assert node.ready().entries == log_of(3)


def test_a_restarted_member_applies_what_it_knew_to_be_committed_with_the_given_membership():
    state = HardState(1, 0, BASE + 2)
    config = Config(1, lambda n: 0)
    node = RawNode(config, hard_state=state, snapshot=snapshot(BASE), entries=log_of(1, 1, 1), conf=ConfState([1, 4]))
    assert (node.ready().committed, node.raft.voters) == (log_of(1, 1), {1, 4})


def test_a_heartbeat_names_the_leader_and_advances_the_commit_index():
    node = member(1, VOTERS, entries=log_of(1))
    deliver(node, MessageType.HEARTBEAT, 2, commit=BASE + 1)
    assert (node.raft.leader, node.raft.log.applied) == (2, BASE + 1)


def test_only_the_leader_of_the_proposers_term_accepts_a_forwarded_proposal():
    """The proposer retries after a new term begins, so a late original would be applied twice."""
    follower = member(2, VOTERS)
    deliver(follower, MessageType.HEARTBEAT, 1)
    follower.propose(b"x")
    (forwarded,) = drain(follower)
    leader = elected()
    before = leader.raft.log.last_index
    leader.step(forwarded)
    assert (forwarded.term, leader.raft.log.last_index) == (1, before)


def test_confirming_a_read_does_not_confirm_later_ones():
    leader = established()
    for context in (b"a", b"b", b"c"):
        leader.read_index(context)
    leader.step(Message(MessageType.HEARTBEAT_RESPONSE, to=1, sender=2, term=leader.raft.term, context=b"b"))
    assert [state.context for state in leader.ready().read_states] == [b"a", b"b"]


def test_a_commit_frees_only_its_own_bytes_of_the_uncommitted_limit():
    leader = established(max_uncommitted_size=8)
    leader.propose(b"1234", b"5678")
    drain(leader)
    deliver(leader, MessageType.APPEND_RESPONSE, 2, index=leader.raft.log.last_index - 1)
    leader.propose(b"1234")
    with pytest.raises(TooMuchUncommitted):
        leader.propose(b"5")


@pytest.mark.parametrize(("limit", "count"), [(0, 1), (49, 1), (50, 2), (None, 3)])
def test_a_slice_stays_within_its_size_but_has_at_least_one_entry(limit, count):
    log = RaftLog(entries=[Entry(1, index, b"x") for index in (1, 2, 3)])  # 25 bytes each
    assert len(log.slice(1, 4, limit)) == count


# ---- elections and transfers


@pytest.mark.parametrize("kind", [MessageType.VOTE, MessageType.PRE_VOTE])
def test_a_member_that_has_voted_refuses_another_candidate_of_that_term(kind):
    (response,) = deliver(member(1, VOTERS, term=2, vote=3), kind, 2, index=BASE, log_term=1)
    assert response.reject


@pytest.mark.parametrize(("check_quorum", "role"), [(True, Role.FOLLOWER), (False, Role.LEADER)])
def test_an_unheard_leader_steps_down_after_one_election_timeout_with_check_quorum(check_quorum, role):
    leader = elected(check_quorum=check_quorum)
    for _ in range(9):
        leader.tick()
    assert leader.raft.role == Role.LEADER
    leader.tick()
    assert leader.raft.role == role


@pytest.mark.parametrize(("check_quorum", "pre_vote"), [(True, False), (False, True)])
def test_a_stale_leader_is_told_the_current_term(check_quorum, pre_vote):
    node = member(1, VOTERS, term=5, check_quorum=check_quorum, pre_vote=pre_vote)
    assert [(m.to, m.term) for m in deliver(node, MessageType.HEARTBEAT, 2, term=4)] == [(2, 5)]


def test_a_leader_ignores_a_request_to_campaign_and_sends_heartbeats_at_its_interval():
    leader = established(heartbeat_tick=3)
    leader.campaign()
    for receivers in ([], [], [2, 3], [], [], [2, 3]):
        leader.tick()
        assert [m.to for m in drain(leader)] == receivers


def test_leadership_is_transferred_only_when_the_target_has_the_whole_log():
    leader = established()
    leader.propose(b"a", b"b")
    leader.transfer_leadership(2)
    drain(leader)
    last = leader.raft.log.last_index
    for index, told in ((last - 1, False), (last, True)):
        sent = deliver(leader, MessageType.APPEND_RESPONSE, 2, index=index)
        assert any(m.type == MessageType.TIMEOUT_NOW for m in sent) is told


@pytest.mark.parametrize(("removed", "transferee"), [(2, 0), (3, 2)])
def test_a_transfer_is_aborted_only_if_its_target_is_removed(removed, transferee):
    leader = established()
    leader.transfer_leadership(2)
    leader.apply_conf_change(ConfChange(ConfChangeType.REMOVE, removed))
    assert leader.raft.transferee == transferee


def test_a_new_learner_cannot_take_over_and_can_be_removed():
    leader = established()
    leader.apply_conf_change(ConfChange(ConfChangeType.ADD_LEARNER, 4))
    leader.transfer_leadership(4)
    assert leader.raft.transferee == 0
    assert leader.apply_conf_change(ConfChange(ConfChangeType.REMOVE, 4)) == ConfState(VOTERS)


def test_an_ordinary_campaign_respects_leases_and_is_lost_only_to_a_majority():
    node = member(1, VOTERS, pre_vote=False)
    node.campaign()
    assert [m.context for m in drain(node)] == [b"", b""]
    deliver(node, MessageType.VOTE_RESPONSE, 2, reject=True)
    assert node.raft.role == Role.CANDIDATE
    deliver(node, MessageType.VOTE_RESPONSE, 3, reject=True)
    assert (node.raft.role, node.raft.leader) == (Role.FOLLOWER, 0)


def test_granting_a_vote_restarts_the_election_timer():
    node = member(1, VOTERS, term=2)
    for _ in range(9):
        node.tick()
    deliver(node, MessageType.VOTE, 2, index=BASE, log_term=1)
    node.tick()
    assert node.raft.role == Role.FOLLOWER


def test_a_deposed_leader_forgets_its_transfer_and_its_uncommitted_bytes():
    leader = established()
    leader.propose(b"x")
    leader.transfer_leadership(2)
    deliver(leader, MessageType.HEARTBEAT, 2, term=9)
    assert (leader.raft.transferee, leader.raft.uncommitted_size) == (0, 0)


# ---- snapshots and flow control


@pytest.mark.parametrize("sent", [snapshot(BASE - 1), snapshot(9, [2, 3])], ids=["old", "foreign"])
def test_an_outdated_snapshot_or_one_without_this_member_is_not_restored(sent):
    node = member(1, VOTERS, entries=log_of(1))
    (response,) = deliver(node, MessageType.SNAPSHOT, 2, snapshot=sent)
    assert (response.index, node.raft.log.last_index, node.raft.leader) == (BASE, BASE + 1, 2)


def test_a_snapshot_that_arrives_during_a_sync_supersedes_that_rounds_snapshot_and_membership():
    node = member(1, VOTERS)
    node.step(Message(MessageType.SNAPSHOT, to=1, sender=2, term=1, snapshot=snapshot(5)))
    node.ready()
    node.step(Message(MessageType.SNAPSHOT, to=1, sender=2, term=1, snapshot=snapshot(9)))
    assert node.apply_conf_change(ConfChange(ConfChangeType.REMOVE, 3)) == ConfState(VOTERS)
    node.advance()
    assert node.raft.log.applied == BASE
    ready = node.ready()
    assert (ready.snapshot, ready.must_sync, ready.committed) == (snapshot(9), True, [])


@pytest.mark.parametrize(("delivered", "next_index"), [(True, BASE + 2), (False, 1)])
def test_a_leader_resumes_after_a_snapshot_only_if_it_was_delivered(delivered, next_index):
    leader = elected()
    progress = leader.raft.progress[2]
    progress.become_snapshot(BASE + 1)
    leader.report_snapshot(2, delivered)
    assert (progress.state, progress.next, progress.paused()) == (ProgressState.PROBE, next_index, True)


def test_an_unreachable_follower_is_probed_until_it_acknowledges_again():
    leader = established()
    progress = leader.raft.progress[2]
    leader.report_snapshot(2, True)
    assert progress.state == ProgressState.REPLICATE
    leader.report_unreachable(2)
    assert progress.state == ProgressState.PROBE
    (probe,) = deliver(leader, MessageType.HEARTBEAT_RESPONSE, 2)
    deliver(leader, MessageType.APPEND_RESPONSE, 2, index=probe.index)
    assert progress.state == ProgressState.REPLICATE


def test_an_acknowledgement_sends_all_that_the_window_allows():
    leader = elected(max_message_size=1, max_inflight=3)
    leader.propose(b"a", b"b", b"c", b"d")
    drain(leader)
    sent = deliver(leader, MessageType.APPEND_RESPONSE, 2, index=BASE + 1)
    assert [[entry.data for entry in m.entries] for m in sent if m.to == 2] == [[b"a"], [b"b"], [b"c"]]


@pytest.mark.parametrize(("rejected", "hint", "next_index"), [(8, 6, 10), (9, 6, 7), (9, 9, 9), (9, 1, 5)])
def test_a_rejection_lowers_the_next_index_unless_it_is_stale_and_never_below_the_match(rejected, hint, next_index):
    progress = Progress(10, limit=1)
    progress.match = 4
    assert progress.maybe_decrease(rejected, hint) is (next_index != 10)
    assert progress.next == next_index


def test_entries_after_a_snapshot_are_not_applied_before_it_is_stored():
    log = RaftLog()
    log.restore(snapshot(5))
    log.maybe_append(5, 1, 6, [Entry(1, 6)])
    log.stable_to(6, 1)
    assert log.to_apply(100) == []
    log.snapshot_stored(5)
    assert log.to_apply(100) == [Entry(1, 6)]


def test_a_member_without_a_stored_hard_state_has_not_voted():
    node = RawNode(Config(2, lambda n: 0), conf=ConfState(VOTERS))
    assert (node.raft.term, node.raft.vote) == (0, 0)
