"""Syncs of large objects are spaced in proportion to their size."""

import asyncio
from contextvars import Context

import pytest

from minik8s.controllers.util.throttle import SyncThrottle, batching_delay
from minik8s.kubeclient import WorkQueue
from minik8s.simulation.loop import VirtualTimeLoop


def wait_for_next_sync(size, prepare):
    """Return the virtual seconds from an event until its key leaves the queue."""
    loop = VirtualTimeLoop(lambda owner, message, error: pytest.fail(message))

    async def measure():
        queue = WorkQueue()
        throttle = SyncThrottle(queue)
        await prepare(throttle)
        began = loop.now
        throttle.add("web", size)
        assert await queue.get() == "web"
        return loop.now - began

    return pytest.approx(loop.run(measure(), Context()), abs=0.001)


@pytest.mark.parametrize(("size", "seconds"), [(0, 0), (1000, 0.2), (25_000, 0.5), (150_000, 3)])
def test_event_right_after_a_sync_waits_in_proportion_to_the_size(size, seconds):
    async def synced(throttle):
        throttle.synced("web")

    assert wait_for_next_sync(size, synced) == seconds


def test_event_of_a_new_recreated_or_long_idle_object_does_not_wait():
    async def new(throttle):
        throttle.synced("other")

    async def recreated(throttle):
        throttle.synced("web")
        throttle.forget("web")

    async def idle(throttle):
        throttle.synced("web")
        await asyncio.sleep(1)

    assert [wait_for_next_sync(1000, prepare) for prepare in (new, recreated, idle)] == [0, 0, 0]


def test_only_large_syncs_are_batched():
    assert [batching_delay(size) for size in (199, 1000)] == [0, pytest.approx(0.2)]
