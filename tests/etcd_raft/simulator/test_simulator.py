"""Many short seeded simulation runs, and proof that the simulator detects injected bugs."""

import pytest

from minik8s.etcd_raft.raft import follower, leader
from minik8s.etcd_raft.raft.core import Raft
from minik8s.etcd_raft.raft.messages import Message, MessageType
from minik8s.simulation.raft import Violation, run


@pytest.mark.parametrize("first", range(0, 400, 50))
def test_simulated_faults_violate_no_guarantee(first: int) -> None:
    for seed in range(first, first + 50):
        run(seed)


def test_simulation_is_deterministic_for_a_seed() -> None:
    one, two = run(42), run(42)
    assert (one.history, one.applied, one.leaders) == (two.history, two.applied, two.leaders)


def _caught(first: int = 0) -> bool:
    """Report whether any of 300 simulation runs finds a violation. ``first`` is a seed known to do so, tried first."""
    for seed in (first, *range(300)):
        try:
            run(seed)
        except Violation, AssertionError:
            return True
    return False


def test_a_member_that_votes_twice_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    original = Raft._on_vote_request

    def forgetful(self: Raft, m: Message) -> None:
        if m.type == MessageType.VOTE:
            self.vote = 0
        original(self, m)

    monkeypatch.setattr(Raft, "_on_vote_request", forgetful)
    assert _caught()


def test_a_stale_read_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    def hasty(raft: Raft, m: Message) -> None:
        leader._answer_read(raft, m, raft.log.committed)  # without confirming leadership with a quorum

    monkeypatch.setattr(leader, "_on_read_index", hasty)
    assert _caught()


def test_dropped_proposal_that_commits_later_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    """It would be applied twice, because the proposer has retried it."""

    def timeless(raft: Raft, m: Message) -> None:
        if raft.leader:
            m.to, m.sender = raft.leader, m.sender or raft.id
            raft.send(m)

    monkeypatch.setattr(follower, "_forward", timeless)
    assert _caught(first=211)


def test_committing_what_no_majority_has_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    from minik8s.etcd_raft.raft.progress import committed_index

    def eager(raft: Raft) -> bool:
        index = committed_index(raft.voters, {member: p.match for member, p in raft.progress.items()})
        if index <= raft.log.committed:
            return False
        raft.log.commit_to(min(index + 1, raft.log.last_index))  # one entry beyond what was acknowledged
        return True

    monkeypatch.setattr(leader, "maybe_commit", eager)
    assert _caught()
