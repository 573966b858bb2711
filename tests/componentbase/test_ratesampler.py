"""Rates without polling: the first question costs a moment, the others compare with the last."""

import asyncio

from minik8s.componentbase.ratesampler import MAX_INTERVAL, MIN_INTERVAL, RateSampler


class Clock:
    def __init__(self) -> None:
        self.now, self.looked = 1000.0, 0

    async def sleep(self, seconds: float) -> None:
        self.now += seconds

    async def look(self) -> float:
        self.looked += 1
        return self.now


def looks_of(clock: Clock) -> RateSampler[float]:
    return RateSampler(clock.look, clock=lambda: clock.now, sleep=clock.sleep)


async def test_who_asks_first_waits_and_who_asks_later_compares_with_the_last_look() -> None:
    clock = Clock()
    looks = looks_of(clock)
    assert await looks() == (1000, 1000 + MIN_INTERVAL)
    clock.now += 15
    assert await looks() == (1000 + MIN_INTERVAL, 1015 + MIN_INTERVAL)
    assert clock.looked == 3


async def test_who_asks_at_the_same_time_shares_the_answer() -> None:
    clock = Clock()
    looks = looks_of(clock)
    assert len(set(await asyncio.gather(*(looks() for _ in range(5))))) == 1
    assert clock.looked == 2


async def test_what_was_seen_long_ago_is_not_compared_with() -> None:
    clock = Clock()
    looks = looks_of(clock)
    await looks()
    clock.now += MAX_INTERVAL + 1
    before, now = await looks()
    assert now - before == MIN_INTERVAL
