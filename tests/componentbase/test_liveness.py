"""A process whose work has stopped says so and exits, and one that is only paused or slow does not."""

import asyncio
import re
import signal
import subprocess
import sys
import textwrap
import urllib.error
import urllib.request

import pytest

from minik8s.componentbase import liveness
from minik8s.componentbase.process import first_failure
from minik8s.util import wait

PROGRAM = """
import asyncio, signal, sys, threading, time
from minik8s.componentbase import liveness, logs, process
from minik8s.util import wait
from minik8s.componentbase.health import HealthServer

signal.signal(signal.SIGALRM, signal.SIG_DFL)
logs.setup()

def shorten():
    liveness.PERIOD, liveness.BLOCKED_LIMIT, liveness.STOPPING_LIMIT = 0.1, 0.5, 0.3

async def deaf():
    while True:
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            pass

async def fail():
    raise KeyError("namespace")

{code}
sys.exit(process.run(main()))
"""


@pytest.fixture
def start():
    started = []

    def start(code):
        command = [sys.executable, "-c", PROGRAM.format(code=textwrap.dedent(code))]
        pipe = subprocess.PIPE
        started.append(subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True))
        return started[-1]

    yield start
    for process in started:
        process.kill()
        process.communicate()


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ("while True: pass", "the event loop has been blocked"),
        ("threading.Event().wait()", "the event loop has been blocked"),
        ("await process.first_failure(deaf(), fail())", "the process has not ended"),
        ("task = asyncio.create_task(deaf()); await asyncio.sleep(0)", "the process has not ended"),
        ("signal.raise_signal(signal.SIGTERM); await deaf()", "the process has not ended"),
    ],
)
def test_a_process_that_is_stuck_exits(start, body, reason):
    process = start(f"shorten()\nasync def main():\n    {body}")
    _, log = process.communicate(timeout=120)
    assert process.returncode == 1
    assert reason in log.splitlines()[-1]


def test_the_error_is_logged_and_fails_the_health_checks_before_the_waits_end(start):
    process = start("""
        wait.CANCEL_TIMEOUT = liveness.STOPPING_LIMIT = 3600
        async def main():
            health = HealthServer("127.0.0.1", 0)
            await health.start()
            print(health.port, flush=True)
            await process.first_failure(deaf(), fail())
    """)
    port = int(process.stdout.readline())
    assert re.match(r"E.* stopping after KeyError at \S+: 'namespace'$", process.stderr.readline())
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for path in ("livez", "healthz", "readyz"):
        with pytest.raises(urllib.error.HTTPError) as refusal:
            direct.open(f"http://127.0.0.1:{port}/{path}", timeout=120)
        with refusal.value:
            assert refusal.value.read().startswith(b"[-]work failed: stopped after KeyError")


def test_a_pause_longer_than_the_limit_ends_no_process(start):
    process = start("""
        shorten()
        async def main():
            print(flush=True)
            await asyncio.to_thread(sys.stdin.read)
            await asyncio.sleep(0.2)
    """)
    process.stdout.readline()
    process.send_signal(signal.SIGSTOP)
    with pytest.raises(subprocess.TimeoutExpired):
        process.wait(1)
    process.send_signal(signal.SIGCONT)
    assert "blocked" not in process.communicate(timeout=120)[1]


@pytest.mark.parametrize(
    ("cpu_a_period", "module", "alarms"), [(0.0, "", 6), (20.0, "", 6), (0.5, "", 240), (0.0, "pydevd", None)]
)
def test_a_starved_loop_counts_by_its_cpu_time_and_a_debugged_one_not_at_all(monkeypatch, cpu_a_period, module, alarms):
    cpu_time = 0.0
    exits = []
    monkeypatch.delitem(sys.modules, "pdb", raising=False)
    if module:
        monkeypatch.setitem(sys.modules, module, sys)
    monkeypatch.setattr(liveness.time, "thread_time", lambda: cpu_time)
    monkeypatch.setattr(liveness, "_exit", lambda reason, frame: exits.append(number))
    watchdog = liveness._Watchdog()
    for number in range(1, 300):  # noqa: B007
        cpu_time += cpu_a_period
        watchdog.on_alarm(signal.SIGALRM, None)
    assert next(iter(exits), None) == alarms


async def test_a_task_that_ignores_its_cancellation_does_not_hold_back_the_error(monkeypatch, caplog):
    monkeypatch.setattr(wait, "CANCEL_TIMEOUT", 0.01)

    async def ignore_once():
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            await asyncio.Event().wait()

    async def fail():
        raise KeyError("namespace")

    with pytest.raises(KeyError):
        await wait.within(first_failure(ignore_once(), fail()), 60)
    assert "ignore_once" in caplog.text
