"""Raft's wire and storage types: entries, messages, hard state and snapshot metadata. Upstream: ``raftpb``."""

from dataclasses import dataclass, field
from enum import IntEnum


class EntryType(IntEnum):
    NORMAL = 0
    CONF_CHANGE = 1


@dataclass(slots=True)
class Entry:
    term: int
    index: int
    data: bytes = b""
    type: int = EntryType.NORMAL

    def size(self) -> int:
        return len(self.data) + 24


class ConfChangeType(IntEnum):
    ADD_VOTER = 0
    REMOVE = 1
    UPDATE = 2  # addresses only: no change for Raft
    ADD_LEARNER = 3


@dataclass(slots=True)
class ConfChange:
    """A membership change. It affects one member, so that the old and new majorities overlap (thesis 4.1)."""

    type: ConfChangeType
    node: int
    context: bytes = b""


@dataclass(slots=True)
class ConfState:
    voters: list[int] = field(default_factory=list)
    learners: list[int] = field(default_factory=list)


@dataclass(slots=True)
class Snapshot:
    """Snapshot metadata: the index and term of the last entry it covers, and the membership at that point.

    The snapshot's data is transferred outside the Raft state machine.
    """

    index: int = 0
    term: int = 0
    conf: ConfState = field(default_factory=ConfState)


@dataclass(slots=True)
class HardState:
    """The state that must be persisted: the term, the vote and, as an optimization, the commit index."""

    term: int = 0
    vote: int = 0
    commit: int = 0


class MessageType(IntEnum):
    HUP = 0  # local: start an election
    BEAT = 1  # local: send heartbeats
    PROPOSE = 2
    APPEND = 3
    APPEND_RESPONSE = 4
    VOTE = 5
    VOTE_RESPONSE = 6
    SNAPSHOT = 7
    HEARTBEAT = 8
    HEARTBEAT_RESPONSE = 9
    UNREACHABLE = 10  # local: the transport lost a message to `sender`
    SNAPSHOT_STATUS = 11  # local: a snapshot reached `sender` (or not: reject)
    CHECK_QUORUM = 12  # local: check that a quorum is still active
    TRANSFER_LEADER = 13
    TIMEOUT_NOW = 14
    READ_INDEX = 15
    READ_INDEX_RESPONSE = 16
    PRE_VOTE = 17
    PRE_VOTE_RESPONSE = 18


LOCAL = frozenset(
    {
        MessageType.HUP,
        MessageType.BEAT,
        MessageType.UNREACHABLE,
        MessageType.SNAPSHOT_STATUS,
        MessageType.CHECK_QUORUM,
    }
)


@dataclass(slots=True)
class Message:
    """A Raft message. In an append, ``index`` and ``log_term`` identify the entry that precedes ``entries``."""

    type: MessageType
    to: int = 0
    sender: int = 0
    term: int = 0
    log_term: int = 0
    index: int = 0
    commit: int = 0
    entries: list[Entry] = field(default_factory=list)
    reject: bool = False
    reject_hint: int = 0
    context: bytes = b""
    snapshot: Snapshot | None = None


class ProposalDropped(Exception):
    """The proposal was rejected and will never be committed."""


class TooMuchUncommitted(ProposalDropped):
    """The leader rejects proposals until its uncommitted entries fall below the size limit."""
