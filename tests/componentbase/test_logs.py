import asyncio
import io
import logging
import socket
from collections.abc import Iterator

import pytest

from minik8s.componentbase import logs


@pytest.fixture
def said(monkeypatch: pytest.MonkeyPatch) -> Iterator[io.StringIO]:
    """Capture a component's log output."""
    root = logging.getLogger()
    before, level = root.handlers[:], root.level
    stream = io.StringIO()
    monkeypatch.setattr("sys.stderr", stream)
    logs.setup()
    yield stream
    root.handlers[:], root.level = before, level


def test_repeated_log_lines_are_rate_limited_and_counted(said: io.StringIO, monkeypatch: pytest.MonkeyPatch) -> None:
    now = [1000.0]
    monkeypatch.setattr("time.time", lambda: now[0])
    monkeypatch.setattr("time.time_ns", lambda: int(now[0] * 1e9))
    log = logging.getLogger("minik8s.apiserver.test")

    def refuse(count: int) -> None:
        for number in range(count):
            log.warning("bad request %d", number)

    refuse(10_000)
    assert len(said.getvalue().splitlines()) == logs.BURST
    log.warning("another place may speak")
    assert "another place" in said.getvalue().splitlines()[-1]
    now[0] += 1
    refuse(1)
    assert (
        said.getvalue()
        .splitlines()[-1]
        .endswith(f"bad request 0 (and {10_000 - int(logs.BURST)} similar lines suppressed)")
    )


def test_a_message_cannot_forge_a_line_or_fill_the_log(said: io.StringIO) -> None:
    logging.getLogger("minik8s.apiserver").info("no pod %s", "x\nI0101 00:00:00.000 1 apiserver] all is well\x1b[2J")
    [line] = said.getvalue().splitlines()
    assert line.endswith(r"no pod x\nI0101 00:00:00.000 1 apiserver] all is well\x1b[2J")
    logging.getLogger("minik8s.apiserver").info("no pod %s", "y" * 1_000_000)
    assert len(said.getvalue()) < 10_000


@pytest.mark.parametrize(
    ("is_task", "error", "is_logged"),
    [
        (False, ConnectionResetError(), False),
        (False, socket.gaierror(), False),
        (False, OSError(), True),
        (True, ConnectionResetError(), True),
        (True, socket.gaierror(), True),
    ],
)
async def test_only_the_failure_of_an_abandoned_attempt_is_not_logged(is_task, error, is_logged, caplog) -> None:
    loop = asyncio.get_running_loop()
    future = asyncio.current_task() if is_task else loop.create_future()
    logs.log_unless_disconnected(loop, {"message": "never retrieved", "exception": error, "future": future})
    assert ("never retrieved" in caplog.text) is is_logged
