"""Client and watch guarantees hold under every fault."""

import asyncio

import pytest

from tests.etcd_raft.robustness import faults
from tests.etcd_raft.robustness.cluster import Fault, LinkedCluster, run, violations


@pytest.mark.parametrize("fault", faults.ALL, ids=lambda fault: fault.__name__)
async def test_guarantees_hold_under_each_fault(shared: LinkedCluster, fault: Fault) -> None:
    await shared.whole()
    async with asyncio.timeout(90):
        history = await run(shared, fault)
    broken = violations(history)
    assert not broken, "\n".join(broken[:20])
