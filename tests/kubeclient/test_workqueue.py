import asyncio

from minik8s.kubeclient.workqueue import WorkQueue
from minik8s.util.world import current_world
from tests.waiting import stretched


async def test_a_key_added_twice_is_handled_once() -> None:
    queue: WorkQueue[str] = WorkQueue()
    queue.add("a")
    queue.add("a")
    assert await queue.get() == "a"
    queue.done("a")
    assert len(queue) == 0


async def test_a_key_added_during_processing_is_requeued_after_done() -> None:
    queue: WorkQueue[str] = WorkQueue()
    queue.add("a")
    await queue.get()
    queue.add("a")
    assert len(queue) == 0, "two workers would have the same key"
    queue.done("a")
    assert await queue.get() == "a"


async def test_waiting_workers_are_woken_one_for_each_key() -> None:
    queue: WorkQueue[str] = WorkQueue()
    workers = [asyncio.create_task(queue.get()) for _ in range(2)]
    await asyncio.sleep(0)
    queue.add("a")
    queue.add("b")
    assert set(await asyncio.gather(*workers)) == {"a", "b"}


async def test_cancelled_worker_passes_its_wakeup_to_another() -> None:
    queue: WorkQueue[str] = WorkQueue()
    first = asyncio.create_task(queue.get())
    second = asyncio.create_task(queue.get())
    await asyncio.sleep(0)
    queue.add("a")  # wakes the first, which is cancelled before it runs
    first.cancel()
    async with asyncio.timeout(stretched(10)):
        assert await second == "a"


async def test_the_earliest_delay_wins_when_a_key_is_added_several_times() -> None:
    queue: WorkQueue[str] = WorkQueue()
    queue.add_after("a", 30)
    queue.add_after("a", 0.01)
    queue.add_after("a", 60)
    async with asyncio.timeout(stretched(5)):
        assert await queue.get() == "a"


async def test_failures_back_off_exponentially_until_forgotten() -> None:
    queue: WorkQueue[str] = WorkQueue(base_delay=1000, max_delay=3000)
    delays = []
    loop = asyncio.get_running_loop()
    for _ in range(3):
        queue.add_rate_limited("a")
        delays.append(queue._timers.pop("a")[0] - loop.time())
    assert 1000 <= delays[0] <= 1100
    assert 2000 <= delays[1] <= 2200
    assert 3000 <= delays[2] <= 3300, "bounded by max_delay"
    queue.forget("a")
    queue.add_rate_limited("a")
    assert queue._timers["a"][0] - loop.time() <= 1100, "the next failure is the first again"


def test_delays_of_less_than_a_millisecond_work_on_uvloop_too() -> None:
    import uvloop

    async def scenario() -> list[str]:
        queue: WorkQueue[str] = WorkQueue()
        for delay in (0.0001, 0.0005, 0.00001):
            queue.add_after("a", delay)
        async with asyncio.timeout(stretched(5)):
            return [await queue.get()]

    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        assert runner.run(scenario()) == ["a"]


async def test_delayed_keys_are_added_when_the_clock_jumps() -> None:
    queue: WorkQueue[str] = WorkQueue()
    queue.add_after("tomorrow", 86400)
    current_world().notify_clock_jump()
    async with asyncio.timeout(stretched(5)):
        assert await queue.get() == "tomorrow"
