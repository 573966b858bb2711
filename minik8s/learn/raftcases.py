"""What the checks of the two Raft exercises share: members in a given state, and runs of the simulator."""

from collections.abc import Iterable, Sequence

from minik8s.etcd_raft.raft.core import Config, Raft
from minik8s.etcd_raft.raft.log import RaftLog
from minik8s.etcd_raft.raft.messages import ConfState, Entry, HardState
from minik8s.learn.story import Story
from minik8s.simulation import raft


def member(log: Sequence[int] = (), *, term: int, size: int = 3, learners: Iterable[int] = ()) -> Raft:
    """Return member 1 of ``size`` voters, as a follower. ``log`` has the term of each entry, from index 1."""
    entries = [Entry(entry_term, index, b"data") for index, entry_term in enumerate(log, 1)]
    conf = ConfState(list(range(1, size + 1)), list(learners))
    return Raft(Config(1, lambda _: 0), RaftLog(None, entries), HardState(term), conf)


def simulate(story: Story) -> None:
    """Run the simulator with the story's seed, and fail if one of Raft's guarantees breaks."""
    try:
        raft.run(story.seed, trace=story.say)
    except raft.Violation as violation:
        story.fail(str(violation))
