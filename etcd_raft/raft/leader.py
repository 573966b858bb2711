"""Message handling for the leader: replication, commitment, read confirmation and leadership transfer."""

from typing import TYPE_CHECKING

from minik8s.etcd_raft.raft.messages import (
    Entry,
    EntryType,
    Message,
    MessageType,
    ProposalDropped,
    Snapshot,
    TooMuchUncommitted,
)
from minik8s.etcd_raft.raft.progress import Progress, ProgressState, committed_index, quorum
from minik8s.etcd_raft.raft.reads import ReadState

if TYPE_CHECKING:
    from minik8s.etcd_raft.raft.core import Raft


def step(raft: Raft, m: Message) -> None:
    match m.type:
        case MessageType.BEAT:
            broadcast_heartbeat(raft)
        case MessageType.CHECK_QUORUM:
            _check_quorum(raft)
        case MessageType.PROPOSE:
            _on_propose(raft, m)
        case MessageType.READ_INDEX:
            _on_read_index(raft, m)
        case _:
            progress = raft.progress.get(m.sender)
            if progress is None:
                return  # from a removed member
            _on_member_message(raft, m, progress)


def _on_member_message(raft: Raft, m: Message, progress: Progress) -> None:
    match m.type:
        case MessageType.APPEND_RESPONSE:
            _on_append_response(raft, m, progress)
        case MessageType.HEARTBEAT_RESPONSE:
            _on_heartbeat_response(raft, m, progress)
        case MessageType.SNAPSHOT_STATUS:
            _on_snapshot_status(m, progress)
        case MessageType.UNREACHABLE:
            if progress.state == ProgressState.REPLICATE:
                progress.become_probe()  # in-flight appends may be lost: probe for the match index
        case MessageType.TRANSFER_LEADER:
            _on_transfer(raft, m.sender, progress)


# ---- replication


def broadcast_append(raft: Raft) -> None:
    for member in sorted(raft.progress):
        if member != raft.id:
            send_append(raft, member)


def send_append(raft: Raft, to: int, send_if_empty: bool = True) -> bool:
    """Send the follower ``to`` the entries it lacks, within its window, or a snapshot if they are compacted.

    Return whether a message was sent. ``send_if_empty`` allows an append without entries, which still carries the
    commit index.
    """
    progress = raft.progress[to]
    if progress.paused():
        return False
    log = raft.log
    previous = progress.next - 1
    previous_term = log.term(previous)
    if previous_term is None:
        return _send_snapshot(raft, to, progress)
    entries: list[Entry] = []
    if progress.state != ProgressState.REPLICATE or not progress.inflights.full():
        # Send empty appends even with a full window: their rejection reveals that all inflight messages were lost.
        entries = log.slice(progress.next, log.last_index + 1, raft.config.max_message_size)
    if not entries and not send_if_empty:
        return False
    raft.send(
        Message(
            MessageType.APPEND,
            to=to,
            index=previous,
            log_term=previous_term,
            entries=list(entries),
            commit=log.committed,
        )
    )
    progress.sent_entries(len(entries), previous + len(entries))
    return True


def _send_snapshot(raft: Raft, to: int, progress: Progress) -> bool:
    """Send a snapshot to a follower whose next entry is compacted. Return whether it was sent."""
    if not progress.recent_active:
        return False  # do not send a snapshot to an inactive follower
    index = raft.log.applied
    term = raft.log.term(index)
    assert term is not None, f"the applied entry {index} is compacted"
    snapshot = Snapshot(index, term, raft.conf_state())
    progress.become_snapshot(index)
    raft.send(Message(MessageType.SNAPSHOT, to=to, snapshot=snapshot))
    return True


def maybe_commit(raft: Raft) -> bool:
    """Advance the commit index as far as the voters' match indexes make safe, and return whether it moved."""
    index = committed_index(raft.voters, {member: p.match for member, p in raft.progress.items()})
    # Only an entry of this term is committed by counting replicas (paper 5.4.2). Suppose that in term 4 we have copied
    # an entry of term 2 to a majority. A member with an entry of term 3 at that index could still be elected, since
    # its last term is higher, and overwrite ours. Once an entry of term 4 is on a majority, it can no longer win.
    if index <= raft.log.committed or raft.log.term(index) != raft.term:
        return False
    _commit(raft, index)
    return True


def _commit(raft: Raft, index: int) -> None:
    """Commit the entries up to ``index``, which makes room for as many bytes of new proposals."""
    committed_size = sum(len(entry.data) for entry in raft.log.slice(raft.log.committed + 1, index + 1))
    raft.uncommitted_size = max(0, raft.uncommitted_size - committed_size)
    raft.log.commit_to(index)


def _on_append_response(raft: Raft, m: Message, progress: Progress) -> None:
    """Record that a member's log matches up to ``m.index``, commit what that allows, and send it more."""
    progress.recent_active = True
    if m.reject:
        _on_append_rejected(raft, m, progress)
        return
    was_paused = progress.paused()
    advanced = progress.maybe_update(m.index)
    # A follower that lacks nothing answers a probe with the index that we know already. That too ends the probing.
    confirms_probe = progress.match == m.index and progress.state == ProgressState.PROBE
    if not advanced and not confirms_probe:
        return  # a duplicate, or overtaken by a later response
    match progress.state:
        case ProgressState.PROBE:
            progress.become_replicate()
        case ProgressState.SNAPSHOT if progress.match + 1 >= raft.log.first_index:
            progress.become_replicate()  # the follower's next entry is in the log again
        case ProgressState.REPLICATE:
            progress.inflights.free_to(m.index)
    if maybe_commit(raft):
        _release_waiting_reads(raft)
        broadcast_append(raft)
    elif was_paused and m.sender != raft.id:
        send_append(raft, m.sender)  # it may have missed a new commit index while it was paused
    if m.sender != raft.id:
        # The window has room again, and a long backlog takes several messages.
        while send_append(raft, m.sender, send_if_empty=False):
            pass
    if m.sender == raft.transferee and progress.match == raft.log.last_index:
        raft.send(Message(MessageType.TIMEOUT_NOW, to=m.sender))


def _on_append_rejected(raft: Raft, m: Message, progress: Progress) -> None:
    """Probe again at the last index where the two logs can still match.

    Going back by one entry would take a round trip for each. But terms never decrease along a log, so each side can
    rule out whole terms. Take logs whose entries have these terms::

        index     1  2  3  4  5  6  7
        leader    1  1  4  4  4  6  6
        follower  1  1  2  3  3

    The follower rejects the append after index 7, and hints at its last entry: ``reject_hint`` is 5, and ``log_term``
    is 3. So none of its entries has a term above 3, and our entries 5, 4 and 3 cannot match. The next probe is at
    index 2, and succeeds. ``follower._on_append`` skips the follower's terms in the same way.
    """
    hint = m.reject_hint
    if m.log_term:
        hint, _ = raft.log.find_conflict_by_term(hint, m.log_term)
    if progress.maybe_decrease(m.index, hint):
        if progress.state == ProgressState.REPLICATE:
            progress.become_probe()  # the appends in flight build on the rejected one, and will fail too
        send_append(raft, m.sender)


def _on_snapshot_status(m: Message, progress: Progress) -> None:
    if progress.state != ProgressState.SNAPSHOT:
        return
    if m.reject:
        progress.pending_snapshot = 0
    progress.become_probe()
    # Pause until the follower responds: after a success its response is on the way, after a failure it needs time.
    progress.probe_sent = True


# ---- heartbeats and reads


def broadcast_heartbeat(raft: Raft) -> None:
    _heartbeat_with(raft, raft.read_only.last_context())


def _heartbeat_with(raft: Raft, context: bytes) -> None:
    for member in sorted(raft.progress):
        if member == raft.id:
            continue
        # Cap the commit index at the member's match index: beyond it, its log may differ from ours.
        commit = min(raft.progress[member].match, raft.log.committed)
        raft.send(Message(MessageType.HEARTBEAT, to=member, commit=commit, context=context))


def _on_heartbeat_response(raft: Raft, m: Message, progress: Progress) -> None:
    progress.recent_active = True
    progress.probe_sent = False  # appends have no timer: this is what repeats a lost one
    if progress.match < raft.log.last_index or progress.state == ProgressState.PROBE:
        send_append(raft, m.sender)
    if not m.context:
        return
    acks = raft.read_only.acknowledge(m.sender, m.context)
    if len(acks & raft.voters) < quorum(len(raft.voters)):
        return
    for request, index in raft.read_only.advance(m.context):
        _answer_read(raft, request, index)


def _on_read_index(raft: Raft, m: Message) -> None:
    # The last leader may have committed entry 9, and answered its client, when we had only heard of 8. A read at 8
    # would miss that write. Committing our own first entry, 10, commits 9 too.
    if not raft.committed_in_term():
        raft.waiting_reads.append(m)
    else:
        _confirm_read(raft, m)


def _confirm_read(raft: Raft, m: Message) -> None:
    if raft.is_singleton():
        _answer_read(raft, m, raft.log.committed)
        return
    # Behind a partition, another leader may be accepting writes. A majority that answers a heartbeat sent after the
    # read arrived proves that there was none then.
    raft.read_only.add(raft.log.committed, m, raft.id)
    _heartbeat_with(raft, m.context)


def _answer_read(raft: Raft, request: Message, index: int) -> None:
    if request.sender in (0, raft.id):
        raft.read_states.append(ReadState(index, request.context))
    else:
        raft.send(Message(MessageType.READ_INDEX_RESPONSE, to=request.sender, index=index, context=request.context))


def _release_waiting_reads(raft: Raft) -> None:
    if raft.waiting_reads and raft.committed_in_term():
        waiting = raft.waiting_reads
        raft.waiting_reads = []
        for m in waiting:
            _confirm_read(raft, m)


# ---- leadership


def _check_quorum(raft: Raft) -> None:
    """Step down if no quorum has responded within an election timeout (thesis 6.2)."""
    active = sum(1 for voter in raft.voters if voter == raft.id or raft.progress[voter].recent_active)
    if active < quorum(len(raft.voters)):
        raft.become_follower(raft.term, 0)
        return
    for member, progress in raft.progress.items():
        progress.recent_active = member == raft.id


def _on_transfer(raft: Raft, target: int, progress: Progress) -> None:
    if progress.is_learner or target in (raft.id, raft.transferee):
        return
    raft.transferee = target
    raft.election_elapsed = 0  # it has one election timeout to take over
    if progress.match == raft.log.last_index:
        raft.send(Message(MessageType.TIMEOUT_NOW, to=target))
    else:
        send_append(raft, target)


# ---- proposals and membership


def _on_propose(raft: Raft, m: Message) -> None:
    if raft.id not in raft.progress:
        raise ProposalDropped("this member has been removed")
    if raft.transferee:  # it must catch up with a log that stands still
        raise ProposalDropped("leadership is being transferred")
    pending = raft.pending_conf_index
    for position, entry in enumerate(m.entries):
        if entry.type != EntryType.CONF_CHANGE:
            continue
        # Majorities overlap only if the voters differ by one. From ABC straight to ABCDE, AB and CDE could each elect
        # a leader (thesis 4.1).
        if pending > raft.log.applied:
            raise ProposalDropped("another membership change is under way")
        pending = raft.log.last_index + 1 + position
    if not raft.append_entries(m.entries):
        raise TooMuchUncommitted("too much is uncommitted")
    raft.pending_conf_index = pending
    broadcast_append(raft)


def after_membership_change(raft: Raft) -> None:
    """Re-evaluate the commit index for the new quorum, and start replicating to new members."""
    if maybe_commit(raft):
        _release_waiting_reads(raft)
        broadcast_append(raft)
    else:
        for member in sorted(raft.progress):
            if member != raft.id:
                send_append(raft, member, send_if_empty=False)
    if raft.transferee and raft.transferee not in raft.voters:
        raft.transferee = 0
