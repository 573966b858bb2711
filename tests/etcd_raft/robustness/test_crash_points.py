"""Kill a member at each point of WAL writing, committing, compaction and defragmentation.

etcd's issues 13766, 14370, 14685 and 17780 were bugs of this kind: an entry applied twice, a lost write, a revision
that went back.
"""

import asyncio
from collections.abc import Iterator

import pytest

from tests.etcd_raft.robustness.cluster import LinkedCluster, linked, run, violations
from tests.etcd_raft.robustness.crash_points import FLAGS, crash_at

# The narrowest; ``python -m tests.etcd_raft.robustness --crash-points`` takes the time for all.
_NARROW = ["within-commit", "after-compact-step", "after-log-sync", "within-replace"]


@pytest.fixture(scope="module")
def alone(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LinkedCluster]:
    """Run a single-member cluster, where no replica can hide data loss."""
    with linked(tmp_path_factory.mktemp("alone"), 1, FLAGS) as cluster:
        yield cluster


@pytest.mark.parametrize("points", [_NARROW[:2], _NARROW[2:]], ids=["the state", "the log and the file"])
async def test_guarantees_hold_after_a_crash_at_any_point(alone: LinkedCluster, points: list[str]) -> None:
    async with asyncio.timeout(120):
        history = await run(alone, crash_at(points), calm=0.1)
    broken = violations(history)
    assert not broken, "\n".join(broken[:20])
