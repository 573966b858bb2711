"""On-demand sampling of counters."""

import asyncio

from minik8s.util.ratesampler import MAX_INTERVAL, MIN_INTERVAL, RateSampler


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


async def test_first_call_waits_and_later_calls_reuse_the_last_sample() -> None:
    clock = Clock()
    looks = looks_of(clock)
    assert await looks() == (1000, 1000 + MIN_INTERVAL)
    clock.now += 15
    assert await looks() == (1000 + MIN_INTERVAL, 1015 + MIN_INTERVAL)
    assert clock.looked == 3


async def test_concurrent_calls_share_one_pair_of_samples() -> None:
    clock = Clock()
    looks = looks_of(clock)
    assert len(set(await asyncio.gather(*(looks() for _ in range(5))))) == 1
    assert clock.looked == 2


async def test_stale_sample_is_discarded() -> None:
    clock = Clock()
    looks = looks_of(clock)
    await looks()
    clock.now += MAX_INTERVAL + 1
    before, now = await looks()
    assert now - before == MIN_INTERVAL
