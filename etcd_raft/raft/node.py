"""The public API of the Raft state machine: ``RawNode``, and the ``Ready`` batches of work that it hands out."""

from dataclasses import dataclass, field

from minik8s.etcd_raft.raft.codec import encode_conf_change
from minik8s.etcd_raft.raft.core import Config, Raft, Role
from minik8s.etcd_raft.raft.log import RaftLog
from minik8s.etcd_raft.raft.messages import (
    ConfChange,
    ConfState,
    Entry,
    EntryType,
    HardState,
    Message,
    MessageType,
    Snapshot,
)
from minik8s.etcd_raft.raft.reads import ReadState


@dataclass(slots=True)
class Ready:
    """One batch of work for the caller of ``RawNode``: state to persist, messages to send and entries to apply.

    ``messages`` may be sent at once. ``snapshot``, ``hard_state`` and ``entries`` must be written, and synced if
    ``must_sync`` is set. Only then may ``promises`` (votes and acknowledgements) be sent and the ``committed``
    entries applied.
    """

    hard_state: HardState | None
    entries: list[Entry]
    snapshot: Snapshot | None
    messages: list[Message]
    promises: list[Message]
    committed: list[Entry]
    read_states: list[ReadState]
    must_sync: bool


@dataclass(slots=True)
class NodeStatus:
    id: int
    term: int
    vote: int
    role: Role
    leader: int
    committed: int
    applied: int
    last_index: int
    transferee: int
    matches: dict[int, int] = field(default_factory=dict)
    active: set[int] = field(default_factory=set)


class RawNode:
    """A Raft node without I/O, driven by its caller. Its methods never block; use it from one task at a time."""

    def __init__(
        self,
        config: Config,
        *,
        hard_state: HardState | None = None,
        snapshot: Snapshot | None = None,
        entries: list[Entry] | None = None,
        conf: ConfState | None = None,
        applied: int | None = None,
    ) -> None:
        """Restore a node from ``snapshot`` and the ``entries`` after it.

        ``applied`` is the applied index of the state on disk, at least the snapshot's. ``conf`` is the membership at
        that index, by default the snapshot's.
        """
        start = snapshot or Snapshot()
        state = hard_state or HardState()
        log = RaftLog(start, entries or [])
        self.raft = Raft(config, log, state, conf or start.conf)
        if applied is not None and applied > log.applied:
            log.commit_to(applied)  # applied entries were committed, even if the persisted hard state lags
            log.applied_to(applied)
        # A commit index that advanced since the hard state was persisted does not by itself require a write.
        self._hard_state = HardState(state.term, state.vote, self.raft.log.committed)
        self._ready: Ready | None = None

    # ---- input

    def tick(self) -> None:
        self.raft.tick()

    def step(self, message: Message) -> None:
        """Process a message from another member."""
        self.raft.step(message)

    def campaign(self) -> None:
        """Start an election without waiting for the election timeout."""
        self.raft.step(Message(MessageType.HUP, sender=self.raft.id))

    def propose(self, *data: bytes) -> None:
        """Propose entries. If this raises ``ProposalDropped``, none will be committed; otherwise any may be."""
        self._propose(*(Entry(0, 0, payload) for payload in data))

    def propose_conf_change(self, change: ConfChange) -> None:
        self._propose(Entry(0, 0, encode_conf_change(change), EntryType.CONF_CHANGE))

    def _propose(self, *entries: Entry) -> None:
        self.raft.step(Message(MessageType.PROPOSE, sender=self.raft.id, entries=list(entries)))

    def read_index(self, context: bytes) -> None:
        """Request the index at which a read is linearizable. It arrives as a ``ReadState`` with this context."""
        self.raft.step(Message(MessageType.READ_INDEX, sender=self.raft.id, context=context))

    def transfer_leadership(self, to: int) -> None:
        self.raft.step(Message(MessageType.TRANSFER_LEADER, sender=to))

    def report_unreachable(self, member: int) -> None:
        self.raft.step(Message(MessageType.UNREACHABLE, sender=member))

    def report_snapshot(self, member: int, delivered: bool) -> None:
        self.raft.step(Message(MessageType.SNAPSHOT_STATUS, sender=member, reject=not delivered))

    def apply_conf_change(self, change: ConfChange) -> ConfState:
        if self.raft.log.pending_snapshot is not None:
            # A snapshot arrived while this entry's round was syncing, and its membership is newer.
            return self.raft.conf_state()
        return self.raft.apply_conf_change(change)

    # ---- output

    def has_ready(self) -> bool:
        raft = self.raft
        return bool(
            raft.messages
            or raft.promises
            or raft.read_states
            or raft.log.pending_snapshot
            or raft.log.stable < raft.log.last_index
            or self._hard_state_changed()
            or raft.log.to_apply(1)
        )

    def _hard_state_changed(self) -> bool:
        raft = self.raft
        persisted = self._hard_state
        return raft.log.committed != persisted.commit or raft.term != persisted.term or raft.vote != persisted.vote

    def ready(self) -> Ready:
        """Return the pending work. Call ``advance`` before calling this again."""
        assert self._ready is None, "the last Ready has not been advanced"
        raft = self.raft
        persisted = self._hard_state
        entries = raft.log.unstable()
        must_sync = bool(entries) or raft.term != persisted.term or raft.vote != persisted.vote
        ready = Ready(
            hard_state=raft.hard_state() if self._hard_state_changed() else None,
            entries=entries,
            snapshot=raft.log.pending_snapshot,
            messages=raft.messages,
            promises=[m for m in raft.promises if m.to != raft.id] if raft.promises else [],
            committed=raft.log.to_apply(raft.config.max_apply_size),
            read_states=raft.read_states,
            must_sync=must_sync or raft.log.pending_snapshot is not None,
        )
        self._self_messages = [m for m in raft.promises if m.to == raft.id] if raft.promises else []
        raft.messages = []
        raft.promises = []
        raft.read_states = []
        self._ready = ready
        return ready

    def advance(self) -> None:
        """Report that the last ``Ready`` has been persisted, sent and applied."""
        ready = self._ready
        self._ready = None
        assert ready is not None, "there is no Ready to advance"
        log = self.raft.log
        if ready.hard_state is not None:
            self._hard_state = ready.hard_state
        if ready.snapshot is not None:
            log.snapshot_stored(ready.snapshot.index)
        if ready.entries:
            log.stable_to(ready.entries[-1].index, ready.entries[-1].term)
        if ready.committed:
            log.applied_to(ready.committed[-1].index)
        for message in self._self_messages:
            self.raft.step(message)

    def compact(self, index: int) -> None:
        """Discard the log entries up to ``index``, which the state on disk must already contain."""
        self.raft.log.compact(index)

    def status(self) -> NodeStatus:
        raft = self.raft
        status = NodeStatus(
            raft.id, raft.term, raft.vote, raft.role, raft.leader, raft.log.committed, raft.log.applied,
            raft.log.last_index, raft.transferee,
        )  # fmt: skip
        if raft.role == Role.LEADER:
            status.matches = {member: progress.match for member, progress in raft.progress.items()}
            status.active = {m for m, p in raft.progress.items() if p.recent_active or m == raft.id}
        return status
