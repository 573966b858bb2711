"""A simulated member: a Raft node with its disk and state machine, which may crash at any point of a round."""

from dataclasses import dataclass, field
from random import Random
from typing import Protocol

from minik8s.etcd_raft.raft.codec import decode_conf_change
from minik8s.etcd_raft.raft.core import Config
from minik8s.etcd_raft.raft.messages import ConfState, Entry, EntryType, HardState, Message, Snapshot
from minik8s.etcd_raft.raft.node import RawNode, Ready


class Violation(AssertionError):
    """A Raft guarantee was violated."""


class Crashed(Exception):
    """Raised to simulate a crash of the current member."""


@dataclass
class StateMachine:
    """A minimal replicated state machine: the data of every applied entry, and the membership."""

    applied: int = 0
    term: int = 0
    data: list[bytes] = field(default_factory=list)
    conf: ConfState = field(default_factory=ConfState)

    def copy(self) -> StateMachine:
        conf = ConfState(list(self.conf.voters), list(self.conf.learners))
        return StateMachine(self.applied, self.term, list(self.data), conf)


@dataclass
class Disk:
    """A member's durable data: the log as of its last sync and the state as of its last commit."""

    hard_state: HardState = field(default_factory=HardState)
    snapshot: Snapshot = field(default_factory=Snapshot)
    entries: list[Entry] = field(default_factory=list)
    machine: StateMachine = field(default_factory=StateMachine)
    # snapshots received from leaders, not installed yet
    received: dict[int, StateMachine] = field(default_factory=dict)

    def sync(self, ready: Ready) -> None:
        if ready.snapshot is not None:
            self.snapshot = ready.snapshot
            self.entries = []
        if ready.hard_state is not None and ready.must_sync:
            state = ready.hard_state
            self.hard_state = HardState(state.term, state.vote, state.commit)
        for entry in ready.entries:
            position = entry.index - self.snapshot.index - 1
            assert 0 <= position <= len(self.entries), f"a hole in the log before {entry.index}"
            del self.entries[position:]
            self.entries.append(Entry(entry.term, entry.index, entry.data, entry.type))

    def commit(self, machine: StateMachine) -> None:
        self.machine = machine.copy()

    def forget(self, index: int, term: int, conf: ConfState) -> None:
        """Discard the log up to ``index``, which the committed state already contains."""
        if index > self.snapshot.index:
            self.entries = self.entries[index - self.snapshot.index :]
            self.snapshot = Snapshot(index, term, ConfState(list(conf.voters), list(conf.learners)))


class Surroundings(Protocol):
    """What a member needs of :class:`.world.World`."""

    now: int
    random: Random
    slow_sync: float
    lost: set[bytes]

    def chance(self, probability: float) -> bool: ...
    def maybe_crash(self) -> None: ...
    def note(self, what: str) -> None: ...
    def send(self, sender: Process, messages: list[Message]) -> None: ...
    def check_applied(self, process: Process, entry: Entry) -> None: ...
    def check_read(self, process: Process, index: int, asked_at: int) -> None: ...
    def check_state(self, process: Process) -> None: ...


class Process:
    """A simulated member, running or crashed, with its disk."""

    def __init__(self, world: Surroundings, id: int, disk: Disk) -> None:
        self.world = world
        self.id = id
        self.disk = disk
        self.node: RawNode | None = None
        self.machine = StateMachine()
        self.paused_until = 0
        self.speed = 1.0
        self.snapshots: dict[int, StateMachine] = {}
        self.reads: dict[bytes, int] = {}
        self.asked: dict[bytes, int] = {}  # what it has proposed and not applied yet -> in which term
        self.syncing: Ready | None = None  # a round whose sync is under way
        self.synced_at = 0

    def start(self) -> None:
        disk = self.disk
        if disk.machine.applied < disk.snapshot.index:
            # the crash happened before the received snapshot was installed
            disk.commit(disk.received[disk.snapshot.index])
        disk.received.clear()
        self.machine = disk.machine.copy()
        entries = [Entry(e.term, e.index, e.data, e.type) for e in disk.entries]
        state = disk.hard_state
        self.node = RawNode(
            Config(self.id, self.world.random.randrange, max_message_size=200, max_inflight=4, max_apply_size=100),
            hard_state=HardState(state.term, state.vote, state.commit),
            snapshot=disk.snapshot,
            entries=entries,
            conf=self.machine.conf,
            applied=self.machine.applied,
        )

    def crash(self) -> None:
        if self.syncing is not None and self.world.chance(0.5):
            self.disk.sync(self.syncing)  # the sync completed just before the crash
        self.node = None
        self.syncing = None
        self.reads.clear()
        self.asked.clear()
        self.snapshots.clear()

    def work(self) -> None:
        """Process Ready batches until none is left, a slow sync begins or the member crashes."""
        try:
            while self.node is not None and self.syncing is None and self.node.has_ready():
                self._round(self.node.ready())
        except Crashed:
            self.world.note(f"member {self.id} crashes in a round")
            self.crash()

    def _round(self, ready: Ready) -> None:
        world = self.world
        world.send(self, ready.messages)
        world.maybe_crash()  # nothing of this round is on the disk
        if ready.snapshot is not None:
            self._install(ready)
        elif ready.must_sync and world.chance(world.slow_sync):
            self.syncing = ready
            self.synced_at = world.now + world.random.randint(1, 6)
            return
        elif ready.must_sync:
            self.disk.sync(ready)
        self._finish(ready)

    def _install(self, ready: Ready) -> None:
        """Install a snapshot in the real member's order: store the file, record it in the log, replace the state."""
        assert ready.snapshot is not None
        state = self.snapshots.pop(ready.snapshot.index)
        self.disk.received[ready.snapshot.index] = state
        self.disk.sync(ready)
        self.world.maybe_crash()  # the log starts behind a state that is not there yet
        self.disk.commit(state)
        self.disk.received.clear()
        self.machine = state.copy()
        self.asked.clear()  # the snapshot may or may not include these proposals
        self.world.check_state(self)

    def sync_ends(self) -> None:
        """Complete a slow sync and finish its round."""
        ready = self.syncing
        self.syncing = None
        assert ready is not None
        self.disk.sync(ready)
        try:
            self._finish(ready)
        except Crashed:
            self.world.note(f"member {self.id} crashes behind a sync")
            self.crash()
            return
        self.work()

    def _finish(self, ready: Ready) -> None:
        world = self.world
        world.maybe_crash()  # after the sync, before sending
        world.send(self, ready.promises)
        world.maybe_crash()  # after sending, before applying
        for entry in ready.committed:
            self._apply(entry)
        for read in ready.read_states:
            asked_at = self.reads.pop(read.context, None)
            if asked_at is not None:
                world.check_read(self, read.index, asked_at)
        if world.chance(0.2):
            self.disk.commit(self.machine)
            if world.chance(0.3):
                self.disk.forget(self.machine.applied, self.machine.term, self.machine.conf)
        assert self.node is not None
        self.node.advance()

    def _apply(self, entry: Entry) -> None:
        assert self.node is not None
        machine = self.machine
        if entry.index != machine.applied + 1:
            raise Violation(f"member {self.id} applies entry {entry.index} after {machine.applied}")
        machine.applied = entry.index
        machine.term = entry.term
        machine.data.append(entry.data if entry.type == EntryType.NORMAL else b"conf:" + entry.data)
        if entry.type == EntryType.CONF_CHANGE:
            machine.conf = self.node.apply_conf_change(decode_conf_change(entry.data))
        self.world.check_applied(self, entry)
        self._give_up_lost(entry)

    def _give_up_lost(self, entry: Entry) -> None:
        """Mark unapplied proposals of earlier terms as lost, as the real member does before retrying them."""
        self.asked.pop(entry.data, None)
        for data in [data for data, term in self.asked.items() if term < entry.term]:
            del self.asked[data]
            self.world.lost.add(data)

    def compact(self) -> None:
        """Commit the state and compact the log, like a real member's checkpoint."""
        assert self.node is not None
        self.disk.commit(self.machine)
        if self.syncing is None:  # the log takes one thing at a time
            self.disk.forget(self.machine.applied, self.machine.term, self.machine.conf)
        self.node.compact(max(0, self.node.raft.log.applied - self.world.random.randrange(4)))
