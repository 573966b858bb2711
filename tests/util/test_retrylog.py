"""Retry loops name their address and error, rarely, and a short outage at a start logs nothing."""

import asyncio
import logging
import socket

import pytest

from minik8s.kubeclient import Client, Config
from minik8s.util import retrylog
from minik8s.util.world import World


class SteppedWorld(World):
    now = 0.0

    def monotonic(self):
        return self.now


@pytest.fixture
def fail(monkeypatch, caplog):
    """Return a function that fails at each of the given times, and returns the level and text of all lines so far."""
    world = SteppedWorld()
    monkeypatch.setattr(retrylog, "current_world", lambda: world)
    caplog.set_level(logging.INFO)
    retries = retrylog.RetryLog(logging.getLogger("loop"), "https://api:6443")

    def at(times, error, level=logging.INFO):
        for world.now in times:
            retries.failed("listing", error, level)
        return [(record.levelname, record.getMessage()) for record in caplog.records if record.name == "loop"]

    return at


def test_a_lasting_failure_is_a_warning_every_half_minute(fail):
    assert fail(range(61), OSError("refused")) == [
        ("INFO", "listing (https://api:6443): refused; retrying"),
        ("WARNING", "listing (https://api:6443): refused; retrying after 6 failures in 5 s"),
        ("WARNING", "listing (https://api:6443): refused; retrying after 36 failures in 35 s"),
    ]


def test_the_failures_of_a_normal_start_are_not_logged(fail):
    assert fail(range(5), OSError("refused"), logging.DEBUG) == []


def test_another_error_is_logged_without_waiting_for_the_interval(fail):
    fail(range(10), OSError("refused"))
    assert "TimeoutError" in fail([10], TimeoutError())[-1][1]


def test_a_failure_after_a_quiet_minute_begins_a_new_outage(fail):
    assert [level for level, _ in fail([0, 100], OSError("refused"))] == ["INFO", "INFO"]


async def test_waiting_for_an_api_server_names_its_address_in_the_log_and_for_readyz(monkeypatch, caplog):
    monkeypatch.setattr(retrylog, "GRACE", 0.0)
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        server = f"http://127.0.0.1:{unused.getsockname()[1]}"
        async with Client(Config(server)) as client:
            pauses = []

            async def sleep(seconds):
                pauses.append(seconds)
                if len(pauses) == 3:
                    raise asyncio.CancelledError

            client.sleep = sleep
            with pytest.raises(asyncio.CancelledError):
                await client.wait_ready()
    expected = f"waiting for the API server ({server}): cannot connect to "
    assert client.not_ready().startswith("cannot connect to 127.0.0.1:")
    assert client.not_ready().endswith(f"(waiting for {server})")
    assert [record.levelname for record in caplog.records if expected in record.getMessage()] == ["WARNING"]
