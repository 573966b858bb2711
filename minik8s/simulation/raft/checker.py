"""The invariants of the Raft paper (figure 3), checked against the history of a run."""

from collections.abc import Callable

from minik8s.etcd_raft.raft.core import Role
from minik8s.etcd_raft.raft.messages import Entry, EntryType
from minik8s.simulation.raft.member import Process, Violation


class Checker:
    """Remembers what the members have done. Each check raises Violation if they contradict that."""

    def __init__(self, seed: int, trace: Callable[[str], None] | None) -> None:
        self.seed = seed
        self._trace = trace
        self.now = 0
        self.history: list[str] = []
        self.leaders: dict[int, int] = {}  # term -> its leader
        self.applied: dict[int, tuple[int, bytes, int]] = {1: (1, b"", 0)}  # index -> the entry applied there
        self.committed_in: dict[int, int] = {}  # index -> a term in which it was known to be committed
        self.acknowledged = 1  # the highest index applied by any member
        self.lost: set[bytes] = set()  # proposals that a member has reported as lost
        self.reads_confirmed = 0
        self.processes: dict[int, Process] = {}

    def note(self, what: str) -> None:
        self.history.append(f"{self.now}: {what}")
        if self._trace is not None:
            self._trace(self.history[-1])

    def fail(self, guarantee: str) -> Violation:
        violation = Violation(guarantee)
        violation.add_note("\n  ".join([f"seed {self.seed}:", *self.history[-30:]]))
        return violation

    def check_members(self) -> None:
        for process in self.processes.values():
            if process.node is None:
                continue
            raft = process.node.raft
            if raft.role == Role.LEADER:
                known = self.leaders.get(raft.term)
                if known is None:
                    self.leaders[raft.term] = process.id
                    self.note(f"member {process.id} leads in term {raft.term}")
                    self._check_complete(process)
                elif known != process.id:
                    raise self.fail(f"Election Safety broke: {known} and {process.id} both lead in term {raft.term}")
            if process.syncing is None and raft.log.pending_snapshot is None:
                conf = process.machine.conf
                if (raft.voters, raft.learners) != (set(conf.voters), set(conf.learners)):
                    raise self.fail(
                        f"the core of member {process.id} has the voters {raft.voters} and learners {raft.learners}, "
                        f"but its state has {conf}"
                    )
            disk = process.disk.hard_state
            if raft.term < disk.term:
                raise self.fail(f"the term of member {process.id} went back from {disk.term} to {raft.term}")

    def _check_complete(self, process: Process) -> None:
        """Check that a new leader has every entry committed in an earlier term.

        Later terms are excluded: a paused member may win a term that all the others have already left.
        """
        assert process.node is not None
        log = process.node.raft.log
        term = process.node.raft.term
        for index, (entry_term, _, _) in self.applied.items():
            if self.committed_in.get(index, term) >= term or index < log.first_index:
                continue
            if log.term(index) != entry_term:
                raise self.fail(
                    f"Leader Completeness broke: {process.id} leads in term {term} without entry {index}, which was "
                    f"committed in term {self.committed_in[index]} or before"
                )

    def check_applied(self, process: Process, entry: Entry) -> None:
        if entry.index not in self.applied:
            self.note(f"member {process.id} is the first to apply entry {entry.index}, of term {entry.term}")
        known = self.applied.setdefault(entry.index, (entry.term, entry.data, entry.type))
        if known != (entry.term, entry.data, entry.type):
            raise self.fail(
                f"State Machine Safety broke: {process.id} applies {entry.term, entry.data} at {entry.index}, "
                f"another had applied {known}"
            )
        if entry.data in self.lost:
            raise self.fail(f"{entry.data!r} was given up as lost, and {process.id} applies it at {entry.index}")
        assert process.node is not None
        self.committed_in.setdefault(entry.index, process.node.raft.term)
        self.acknowledged = max(self.acknowledged, entry.index)

    def check_state(self, process: Process) -> None:
        """Check that an installed snapshot matches the applied log."""
        machine = process.machine
        for index in range(1, machine.applied + 1):
            term, data, kind = self.applied[index]
            expected = data if kind == EntryType.NORMAL else b"conf:" + data
            if machine.data[index - 1] != expected:
                raise self.fail(
                    f"the state that {process.id} took over differs from the log at entry {index} of term {term}"
                )

    def check_read(self, process: Process, index: int, asked_at: int) -> None:
        self.reads_confirmed += 1
        if index < asked_at:
            raise self.fail(
                f"Linearizability broke: a read at {process.id} may be answered at {index}, "
                f"{asked_at} had been acknowledged when it was asked for"
            )
