"""The recorded history of a run: operations with their results, and watch responses."""

from dataclasses import dataclass, field

from tests.etcd_raft.robustness.checker import FOREVER, Operation
from tests.etcd_raft.robustness.model import State, Values


@dataclass(frozen=True, slots=True)
class Event:
    """An event received on a watch."""

    revision: int
    key: bytes
    value: bytes | None  # None: deleted
    created: bool = False
    version: int = 0
    previous: tuple[bytes, int] | None = None  # value and revision before, where the watch asked for it


@dataclass(slots=True)
class Response:
    """A watch response: events, or a progress notification at ``revision``."""

    revision: int
    events: list[Event] = field(default_factory=list)
    is_progress: bool = False
    fragment: bool = False  # more of the same revisions follows in the next message
    at: float = 0.0


@dataclass(slots=True)
class Watch:
    """One watch from its creation to its end."""

    key: bytes
    end: bytes
    start: int  # as asked for; 0: from now
    prev_kv: bool = False
    responses: list[Response] = field(default_factory=list)
    created_at: int = 0  # the store's revision when it answered
    compacted: int = 0  # it was cancelled because history before this is gone

    def events(self) -> list[Event]:
        return [event for response in self.responses for event in response.events]

    def wants(self, event: Event) -> bool:
        return event.key == self.key or bool(
            self.end and self.key <= event.key and (event.key < self.end or self.end == b"\0")
        )


@dataclass(slots=True)
class Write:
    """An acknowledged write: its revision and the changed keys (None for a deletion)."""

    revision: int
    changes: dict[bytes, bytes | None]


@dataclass(slots=True)
class StaleRead:
    """A serializable read, or a read at a past revision."""

    revision: int
    key: bytes
    end: bytes
    found: Values


@dataclass(slots=True)
class History:
    """Everything recorded in a run. ``watchers`` has the consecutive watches of each client."""

    initial: State
    operations: list[Operation] = field(default_factory=list)
    writes: list[Write] = field(default_factory=list)
    stale_reads: list[StaleRead] = field(default_factory=list)
    watchers: list[list[Watch]] = field(default_factory=list)
    compacted: int = 0  # the highest compaction revision requested
    hashes: dict[str, int] = field(default_factory=dict)  # member -> hash of its keys at the end of the run
    starved: str = ""  # the violation message, if watchers missed the final revision

    @property
    def unknown(self) -> int:
        return sum(operation.returned == FOREVER for operation in self.operations)


def states(initial: State, events: list[Event]) -> dict[int, State]:
    """Replay a complete list of events and return the state at each revision."""
    by_revision: dict[int, dict[bytes, bytes | None]] = {}
    for event in events:
        by_revision.setdefault(event.revision, {})[event.key] = event.value
    found = {initial.revision: initial}
    state = initial
    for revision in sorted(by_revision):
        state = found[revision] = State(revision - 1, state.values).after(by_revision[revision])
    return found
