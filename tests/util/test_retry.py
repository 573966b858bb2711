import asyncio

import pytest

from minik8s.util import retry
from minik8s.util.backoff import Backoff


@pytest.fixture
def pauses(monkeypatch):
    seconds = []

    async def sleep(duration):
        seconds.append(duration)

    monkeypatch.setattr(asyncio, "sleep", sleep)
    return seconds


def scripted(*outcomes):
    remaining = list(outcomes)

    async def work():
        if isinstance(outcome := remaining.pop(0), Exception):
            raise outcome
        return outcome

    return work


async def test_on_error_backs_off_until_the_first_result(pauses):
    reported = []
    assert (
        await retry.on_error(scripted(OSError(1), OSError(2), "done"), OSError, reported.append, Backoff(1)) == "done"
    )
    assert ([error.args[0] for error in reported], pauses) == ([1, 2], [1, 2])


async def test_forever_starts_its_back_off_again_after_a_success_and_ends_at_another_error(pauses):
    work = scripted(OSError(), OSError(), None, OSError(), None, ValueError())
    with pytest.raises(ValueError):
        await retry.forever(work, OSError, lambda error: None, 60, delay=Backoff(1), wait_first=True)
    assert pauses == [60, 1, 2, 60, 1, 60]
