"""The simulated cluster: its network, its clock and its clients."""

import heapq
import random
from collections.abc import Callable

from minik8s.etcd_raft.raft.codec import decode_message, encode_message
from minik8s.etcd_raft.raft.core import Role
from minik8s.etcd_raft.raft.messages import (
    ConfChange,
    ConfChangeType,
    ConfState,
    HardState,
    Message,
    MessageType,
    ProposalDropped,
    Snapshot,
)
from minik8s.simulation.raft.checker import Checker
from minik8s.simulation.raft.member import Crashed, Disk, Process, StateMachine


class World(Checker):
    """The simulated cluster, its network and its fault probabilities."""

    def __init__(
        self, seed: int, size: int = 3, *, calm: bool = False, trace: Callable[[str], None] | None = None
    ) -> None:
        super().__init__(seed, trace)
        self.random = random.Random(seed)
        self.calm = calm
        self.drop = 0.0 if calm else self.random.choice([0.0, 0.02, 0.1, 0.3])
        self.duplicate = 0.0 if calm else self.random.choice([0.0, 0.05])
        self.delay = 1 if calm else self.random.choice([1, 3, 12])
        self.crash_chance = 0.0 if calm else self.random.choice([0.0, 0.001, 0.01])
        self.slow_sync = 0.0 if calm else self.random.choice([0.0, 0.2, 0.9])
        self.crashing = False
        self.blocked: set[tuple[int, int]] = set()
        self._queue: list[tuple[int, int, bytes, StateMachine | None]] = []
        self._sent = 0
        self.proposed = 0
        voters = list(range(1, size + 1))
        for id in voters:
            start = StateMachine(1, 1, [b""], ConfState(list(voters), []))
            disk = Disk(HardState(1, 0, 1), Snapshot(1, 1, ConfState(list(voters), [])), [], start)
            self.processes[id] = Process(self, id, disk)
            self.processes[id].start()
        self.next_id = size + 1

    # ---- randomness

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def maybe_crash(self) -> None:
        if self.crashing and self.chance(self.crash_chance):
            raise Crashed

    def alive(self) -> list[Process]:
        return [p for p in self.processes.values() if p.node is not None]

    # ---- network

    def send(self, sender: Process, messages: list[Message]) -> None:
        for message in messages:
            state: StateMachine | None = None
            if message.type == MessageType.VOTE_RESPONSE and not message.reject:
                self.note(f"member {sender.id} votes for {message.to} in term {message.term}")
            if message.type == MessageType.SNAPSHOT:
                # The state goes along as it is now, which may be further than the message says: as in the real one.
                state = sender.machine.copy()
                message.snapshot = Snapshot(state.applied, state.term, state.conf)
                assert sender.node is not None
                delivered = not self.chance(self.drop)
                self._post(message, state, lost=not delivered)
                status = Message(MessageType.SNAPSHOT_STATUS, to=sender.id, sender=message.to, reject=not delivered)
                self._push(status, None, self.random.randint(1, self.delay * 3))
                continue
            self._post(message, state)

    def _post(self, message: Message, state: StateMachine | None, lost: bool = False) -> None:
        if lost or self.chance(self.drop) or (message.sender, message.to) in self.blocked:
            return
        self._push(message, state, self.random.randint(1, self.delay))
        if self.chance(self.duplicate):
            self._push(message, state, self.random.randint(1, self.delay * 4))

    def _push(self, message: Message, state: StateMachine | None, after: int) -> None:
        self._sent += 1
        heapq.heappush(self._queue, (self.now + after, self._sent, encode_message(message), state))

    def _deliver(self) -> None:
        while self._queue and self._queue[0][0] <= self.now:
            _, _, data, state = heapq.heappop(self._queue)
            message = decode_message(data)
            target = self.processes.get(message.to)
            if target is None or target.node is None:
                continue
            if target.paused_until > self.now:
                self._push(message, state, target.paused_until - self.now)
                continue
            if message.type != MessageType.SNAPSHOT_STATUS and (message.sender, message.to) in self.blocked:
                continue
            if state is not None:
                target.snapshots[state.applied] = state.copy()
            try:
                target.node.step(message)
            except ProposalDropped:
                pass
            self.check_members()
            target.work()
            self.check_members()

    # ---- time

    def step(self) -> None:
        """Advance time by one unit: deliver messages and tick members."""
        self.now += 1
        self._deliver()
        for process in list(self.processes.values()):
            if process.node is None or process.paused_until > self.now:
                continue
            if process.syncing is not None and process.synced_at <= self.now:
                process.sync_ends()
                self.check_members()
            if process.node is None:
                continue
            if self.chance(0.25 * process.speed):
                process.node.tick()
                process.work()
            self.check_members()

    def propose(self) -> bool:
        """Propose a write at a random running member."""
        process = self.random.choice(self.alive()) if self.alive() else None
        if process is None or process.node is None:
            return False
        self.proposed += 1
        data = b"%d" % self.proposed
        term = process.node.raft.term
        try:
            process.node.propose(data)
        except ProposalDropped:
            return False
        process.asked[data] = term
        process.work()
        return True

    def read(self) -> None:
        """Request a linearizable read at a random running member. It is checked when confirmed."""
        process = self.random.choice(self.alive()) if self.alive() else None
        if process is None or process.node is None:
            return
        context = self.random.randbytes(8)
        process.reads[context] = self.acknowledged
        process.node.read_index(context)
        process.work()

    def change_membership(self) -> None:
        leader = self.leader()
        if leader is None or leader.node is None:
            return
        raft = leader.node.raft
        members = sorted(raft.members())
        choice = self.random.random()
        if choice < 0.4 and len(members) < 5:
            id = self.next_id
            self.next_id += 1
            kind = self.random.choice([ConfChangeType.ADD_LEARNER, ConfChangeType.ADD_VOTER])
            change = ConfChange(kind, id)
            self.processes[id] = Process(self, id, Disk())
            self.processes[id].start()
        elif choice < 0.7 and raft.learners:
            change = ConfChange(ConfChangeType.ADD_VOTER, self.random.choice(sorted(raft.learners)))
        elif len(raft.voters) > 2:
            change = ConfChange(ConfChangeType.REMOVE, self.random.choice(members))
        else:
            return
        try:
            leader.node.propose_conf_change(change)
        except ProposalDropped:
            return
        self.note(f"member {leader.id} proposes {change.type.name} {change.node}")
        leader.work()

    def leader(self) -> Process | None:
        """Return the running leader with the highest term, or None."""
        leaders = [p for p in self.alive() if p.node is not None and p.node.raft.role == Role.LEADER]
        return max(leaders, key=lambda p: p.node.raft.term if p.node else 0, default=None)

    def heal(self) -> None:
        """Stop injecting faults and repair the network."""
        self.drop = 0.0
        self.duplicate = 0.0
        self.slow_sync = 0.0
        self.delay = 1
        self.crashing = False
        self.blocked.clear()
        for process in self.processes.values():
            process.paused_until = 0
            process.speed = 1.0
            if process.node is None:
                process.start()
