"""Golden transcripts of the Raft core. ``transcript`` explains the format and how to regenerate them."""

import difflib
from pathlib import Path

import pytest

from tests.etcd_raft.raft.transcript import FOLDER, play

_EXPECTED = {
    "check_quorum", "conflict", "election", "flow_control", "learner", "membership", "pipelining", "pre_vote",
    "read_index", "removed_leader", "snapshot", "transfer", "uncommitted",
}  # fmt: skip


def test_all_expected_transcripts_exist() -> None:
    assert {path.stem for path in FOLDER.glob("*.txt")} == _EXPECTED


@pytest.mark.parametrize("path", sorted(FOLDER.glob("*.txt")), ids=lambda path: path.stem)
def test_raft_output_matches_the_golden_transcript(path: Path) -> None:
    written = path.read_text()
    played = play(written)
    difference = "\n".join(
        difflib.unified_diff(written.splitlines(), played.splitlines(), "written", "played", lineterm="", n=4)
    )
    assert played == written, f"python -m tests.etcd_raft.raft.transcript writes it anew\n{difference}"


def test_altered_transcript_does_not_match() -> None:
    written = (FOLDER / "election.txt").read_text()
    assert play(written.replace("log ends 1/1", "log ends 1/2")) != written.replace("log ends 1/1", "log ends 1/2")
