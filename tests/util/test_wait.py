"""Polling for a condition."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.util import wait


def test_the_first_true_result_is_returned_or_else_none():
    assert wait.until(Mock(side_effect=[0, "", "found"]), None, 0) == "found"
    assert wait.until(lambda: False, 0.01, 0) is None


def test_the_condition_is_checked_again_after_a_pause_beyond_the_timeout(monkeypatch):
    monkeypatch.setattr(wait, "time", Mock(monotonic=Mock(side_effect=[0, 0, 1000])))
    assert wait.until(Mock(side_effect=[False, True]), 10)


async def test_attempts_pause_with_the_given_sleep_and_end_after_the_timeout(monkeypatch):
    monkeypatch.setattr(wait, "current_world", lambda: Mock(monotonic=Mock(side_effect=[0, 0, 6, 1000])))
    sleep = AsyncMock()
    assert len([_ async for _ in wait.AsyncAttempts(10, lambda elapsed: elapsed / 2, sleep)]) == 2
    sleep.assert_awaited_once_with(3)


async def test_the_timeout_cancels_a_condition_but_does_not_hide_its_errors():
    assert await wait.until_async(AsyncMock(side_effect=[False, True]), None, 0)
    assert not await wait.until_async(lambda: False, 0.01)
    assert not await wait.until_async(asyncio.Event().wait, 0.01)
    with pytest.raises(TimeoutError, match="its own"):
        await wait.until_async(AsyncMock(side_effect=TimeoutError("its own")), 600)


async def test_a_cancellation_that_arrives_with_the_result_is_not_lost():
    result = asyncio.get_running_loop().create_future()
    task = asyncio.create_task(wait.within(result, 600))
    await asyncio.sleep(0)
    result.set_result(1)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


async def test_the_first_to_end_is_returned_and_the_others_are_cancelled():
    never = asyncio.get_running_loop().create_future()
    winner = await wait.first(wait.within(never, None), wait.for_event(asyncio.Event(), 0))
    assert winner.result() is False
    assert never.cancelled()
