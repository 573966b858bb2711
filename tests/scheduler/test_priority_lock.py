import asyncio

from minik8s.scheduler.loop import PriorityLock
from tests.waiting import stretched


async def test_lock_goes_to_the_highest_priority_and_skips_cancelled_waiters() -> None:
    turns, order = PriorityLock(), []

    async def take(priority: int, name: str) -> None:
        async with turns.turn(priority):
            order.append(name)
            await asyncio.sleep(0)

    async with asyncio.timeout(stretched(5)):
        async with turns.turn(0):
            tasks = [asyncio.create_task(take(*who)) for who in ((0, "old"), (0, "new"), (9, "gone"), (5, "urgent"))]
            await asyncio.sleep(0)
            tasks[2].cancel()
        # Cancelled after being granted the lock but before running: the others must not wait forever.
        tasks[3].cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await take(0, "last")
    assert order == ["old", "new", "last"]


async def test_priority_takes_precedence_over_arrival_order() -> None:
    turns, order = PriorityLock(), []

    async def take(priority: int) -> None:
        async with turns.turn(priority):
            order.append(priority)

    async with turns.turn(0):
        tasks = [asyncio.create_task(take(priority)) for priority in (1, 3, 2)]
        await asyncio.sleep(0)
    await asyncio.gather(*tasks)
    assert order == [3, 2, 1]
