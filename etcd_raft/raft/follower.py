"""Message handling for followers: replicate the leader's log and forward requests to it."""

from typing import TYPE_CHECKING

from minik8s.etcd_raft.raft.messages import Message, MessageType, ProposalDropped
from minik8s.etcd_raft.raft.reads import ReadState

if TYPE_CHECKING:
    from minik8s.etcd_raft.raft.core import Raft


def step(raft: Raft, m: Message) -> None:
    match m.type:
        case MessageType.PROPOSE | MessageType.READ_INDEX | MessageType.TRANSFER_LEADER:
            _forward(raft, m)
        case MessageType.APPEND:
            _follow(raft, m.sender)
            _on_append(raft, m)
        case MessageType.HEARTBEAT:
            _follow(raft, m.sender)
            raft.log.commit_to(m.commit)  # the leader has capped it at what we are known to share
            raft.send(Message(MessageType.HEARTBEAT_RESPONSE, to=m.sender, context=m.context))
        case MessageType.SNAPSHOT:
            _follow(raft, m.sender)
            _on_snapshot(raft, m)
        case MessageType.TIMEOUT_NOW:
            raft.transfer_campaign()
        case MessageType.UNREACHABLE if m.sender == raft.leader:
            _suspect_leader(raft)
        case MessageType.READ_INDEX_RESPONSE:
            raft.read_states.append(ReadState(m.index, m.context))


def _follow(raft: Raft, sender: int) -> None:
    assert raft.leader in (0, sender), f"two leaders in term {raft.term}: {raft.leader:x} and {sender:x}"
    raft.election_elapsed = 0
    raft.leader = sender


def _suspect_leader(raft: Raft) -> None:
    """Shorten the election timeout, because the transport reports that the leader's process is down.

    Forgetting the leader ends the lease that makes us reject pre-votes. A short random wait avoids split votes. This
    affects only liveness: a false report costs one election and cannot violate safety.
    """
    raft.leader = 0
    quarter = max(1, raft.config.election_tick // 4)
    raft.election_elapsed = max(raft.election_elapsed, raft.election_timeout - 1 - raft.config.random(quarter))


def _forward(raft: Raft, m: Message) -> None:
    if raft.leader:
        if m.type == MessageType.PROPOSE and m.sender == raft.id:
            m.term = raft.term  # only this term's leader may accept it, so the proposer can detect its loss
        m.to = raft.leader
        m.sender = m.sender or raft.id
        raft.send(m)
    elif m.type == MessageType.PROPOSE:
        raise ProposalDropped("no leader")
    # Without a leader, reads and transfers are dropped; the caller retries.


def _on_append(raft: Raft, m: Message) -> None:
    log = raft.log
    if m.index < log.committed:  # a stale append: reply with our commit index
        raft.send(Message(MessageType.APPEND_RESPONSE, to=m.sender, index=log.committed))
        return
    last = log.maybe_append(m.index, m.log_term, m.commit, m.entries)
    if last is not None:
        raft.send(Message(MessageType.APPEND_RESPONSE, to=m.sender, index=last))
        return
    # Reject with a hint of the last index where the logs may match, so that the leader skips whole terms instead of
    # one entry per round trip. If our terms are 1 1 3 3 3 and the leader's entry 5 has term 2, then it has no term 3
    # up to there, and the hint is index 2.
    hint, hint_term = log.find_conflict_by_term(min(m.index, log.last_index), m.log_term)
    raft.send(
        Message(
            MessageType.APPEND_RESPONSE, to=m.sender, index=m.index, reject=True, reject_hint=hint, log_term=hint_term
        )
    )


def _on_snapshot(raft: Raft, m: Message) -> None:
    snapshot = m.snapshot
    log = raft.log
    assert snapshot is not None, "a snapshot message without a snapshot"
    if snapshot.index > log.committed and raft.id in (*snapshot.conf.voters, *snapshot.conf.learners):
        if log.matches(snapshot.index, snapshot.term):
            log.commit_to(snapshot.index)  # the log already has these entries: no restore needed
        else:
            log.restore(snapshot)
            raft.restore_conf(snapshot)
            raft.send(Message(MessageType.APPEND_RESPONSE, to=m.sender, index=log.last_index))
            return
    raft.send(Message(MessageType.APPEND_RESPONSE, to=m.sender, index=log.committed))
