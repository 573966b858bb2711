"""The reason of a Docker container's SIGKILL, whichever of the engine's reports comes first."""

import asyncio
from types import SimpleNamespace

import pytest

from minik8s.kubelet.cri.docker import oomkills
from tests.steady import steady

NOW = 1_800_000_000


def exited(code=137, seconds_ago=0):
    return SimpleNamespace(id="c", exit_code=code, reason="Error", finished_at=(NOW - seconds_ago) * 10**9)


@pytest.fixture(autouse=True)
def stopped_clock(monkeypatch):
    monkeypatch.setattr(oomkills, "time", SimpleNamespace(time=lambda: NOW))


@pytest.mark.parametrize(
    ("status", "cause", "delay", "reason", "waited"),
    [
        ({}, "oom", 0.1, "OOMKilled", 0.1),
        ({}, "kill", 0.1, "Error", 0.1),
        ({}, "oom", 60, "Error", 2),
        ({"code": 1}, "oom", 0, "Error", 0),
        ({"seconds_ago": 3600}, "oom", 60, "Error", 0),
    ],
)
@steady
async def test_a_fresh_sigkill_waits_for_its_cause(status, cause, delay, reason, waited, tmp_path):
    kills = oomkills.OomKills(tmp_path)
    loop = asyncio.get_running_loop()
    status = exited(**status)
    loop.call_later(delay, kills.record, cause, "c")
    await kills.set_reason(status)
    assert (status.reason, loop.time()) == (reason, pytest.approx(waited, abs=0.01))


async def test_an_oom_kill_is_remembered_until_the_container_is_removed(tmp_path):
    kills = oomkills.OomKills(tmp_path)
    before = exited(seconds_ago=3600)
    after = exited(seconds_ago=3600)
    kills.record("oom", "c")
    await kills.set_reason(before)
    kills.forget("c")
    await kills.set_reason(after)
    assert (before.reason, after.reason) == ("OOMKilled", "Error")


async def test_an_oom_kill_outlasts_the_kubelet_but_not_its_container(tmp_path):
    earlier = oomkills.OomKills(tmp_path)
    earlier.record("oom", "c")
    earlier.record("oom", "removed")
    later = oomkills.OomKills(tmp_path)
    later.restore({"c"})
    status = exited(seconds_ago=3600)
    await later.set_reason(status)
    assert (status.reason, [file.name for file in tmp_path.iterdir()]) == ("OOMKilled", ["c"])
