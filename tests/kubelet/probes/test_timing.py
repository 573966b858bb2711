"""When probes run, and which of their failures count, on a clock that jumps to the next timer."""

import asyncio
import selectors

import pytest

from minik8s.kubelet.probes.handlers import HandlerError, ProbeResult
from minik8s.kubelet.probes.manager import ProbeManager
from minik8s.kubelet.probes.results import ProbeType, ResultsManager
from minik8s.util.world import World, enter
from tests.kubelet.making import SECOND, container, observed, pod, run, sandbox

EXEC = {"exec": {"command": ["check"]}}
HTTP = {"httpGet": {"port": 80}}
NEVER = float("inf")


class JumpingSelector(selectors.DefaultSelector):
    now = 0.0

    def select(self, timeout=None):
        self.now += timeout
        return []


class LoopWorld(World):
    def monotonic(self):
        return asyncio.get_running_loop().time()

    def time(self):
        return 1000 + self.monotonic()


class Recorder(ProbeManager):
    """Its probes succeed from the time ``up``. It notes the times of runs, counted failures and new results."""

    def __init__(self, up):
        super().__init__(None, ResultsManager(), self._note_failure)
        self.up = up
        self.runs = {kind: [] for kind in ProbeType}
        self.failures = {kind: [] for kind in ProbeType}
        self.successes = {kind: [] for kind in ProbeType}

    def _note_failure(self, of, probed, type_, reason, message):
        self.failures[ProbeType(message.split()[0])].append(now())

    async def _handle(self, probe, timeout):
        self.runs[probe.kind].append(now())
        up = self.up.get(probe.kind, NEVER)
        if up is None:
            raise HandlerError("no such program")
        if now() >= up:
            self.successes[probe.kind].append(now())
        return ProbeResult(now() >= up)


def now():
    return round(asyncio.get_running_loop().time(), 3)


def play(probes, up=None, *, syncs=(0,), age=0, seconds=700, priority=0):
    """Probe a container that started ``age`` seconds before time 0, and sync its pod at the times ``syncs``."""
    selector = JumpingSelector()
    loop = asyncio.SelectorEventLoop(selector)
    loop.time = lambda: selector.now

    async def main():
        enter(LoopWorld())
        prober = Recorder(up or {})
        of = pod(container(**probes), priority=priority)
        state = observed(of, sandbox(of), run(of, started_at=(1000 - age) * SECOND))
        for moment in syncs:
            loop.call_at(moment, prober.sync, of, state, "10.0.0.5")
        await asyncio.sleep(seconds)
        prober.close()
        return prober

    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        return runner.run(main())


@pytest.mark.parametrize(
    ("fields", "runs"),
    [
        ({}, [10, 20, 30]),
        ({"periodSeconds": 120, "failureThreshold": 1}, [120]),
        ({"initialDelaySeconds": 5}, [10, 20, 30]),
        ({"initialDelaySeconds": 30}, [40, 50, 60]),
        ({"initialDelaySeconds": 25, "periodSeconds": 20}, [40, 60, 80]),
    ],
)
def test_liveness_probe_runs_at_the_ticks_after_its_delay(fields, runs):
    assert play({"livenessProbe": EXEC | fields}).runs[ProbeType.LIVENESS] == runs


@pytest.mark.parametrize("handler", [EXEC, HTTP, {"grpc": {"port": 80}}])
@pytest.mark.parametrize("delay", [0, 5])
def test_startup_probe_is_tried_early_but_fails_only_at_its_ticks(handler, delay):
    prober = play({"startupProbe": handler | {"initialDelaySeconds": delay}})
    assert delay <= prober.runs[ProbeType.STARTUP][0] <= delay + 0.05
    assert prober.failures[ProbeType.STARTUP] == [delay + 10, delay + 20, delay + 30]


@pytest.mark.parametrize(
    ("probe", "up", "first_successes"),
    [
        (EXEC, 0, [0, 10]),
        (HTTP, 0.18, [0.2, 10.2]),
        (HTTP | {"successThreshold": 2}, 0, [0, 10]),
        (EXEC | {"initialDelaySeconds": 5}, 0, [5, 15]),
        (EXEC | {"initialDelaySeconds": 5}, 12, [15, 25]),
    ],
)
def test_readiness_does_not_wait_for_a_tick(probe, up, first_successes):
    prober = play({"readinessProbe": probe}, {ProbeType.READINESS: up})
    assert prober.successes[ProbeType.READINESS][:2] == first_successes


def test_initial_delays_hold_after_the_startup_probe_has_succeeded():
    late = EXEC | {"initialDelaySeconds": 600}
    prober = play({"startupProbe": EXEC, "livenessProbe": late, "readinessProbe": late}, {ProbeType.STARTUP: 0})
    assert prober.runs[ProbeType.READINESS][0] == 600
    assert prober.runs[ProbeType.LIVENESS][0] == 610


@pytest.mark.parametrize(("delay", "up", "ready", "live"), [(0, 0, 0, 36), (0, 40, 60, 72), (5, 20, 35, 72)])
def test_early_startup_success_hastens_readiness_but_not_liveness(delay, up, ready, live):
    probes = {
        "startupProbe": EXEC | {"periodSeconds": 30, "initialDelaySeconds": delay},
        "livenessProbe": EXEC | {"periodSeconds": 12},
        "readinessProbe": EXEC,
    }
    prober = play(probes, {ProbeType.STARTUP: up})
    assert prober.runs[ProbeType.READINESS][0] == ready
    assert prober.runs[ProbeType.LIVENESS][0] == live


def test_a_sync_tries_an_unready_container_between_distant_ticks():
    prober = play(
        {"readinessProbe": EXEC | {"periodSeconds": 300}}, {ProbeType.READINESS: 90}, syncs=(0, 1, 60, 120, 180)
    )
    assert prober.runs[ProbeType.READINESS] == [0, 60, 120, 420]
    assert prober.failures[ProbeType.READINESS] == [0]


def test_probes_of_an_old_container_resume_within_a_period():
    first, second, _ = play({"livenessProbe": EXEC | {"initialDelaySeconds": 60}}, age=500).runs[ProbeType.LIVENESS]
    assert 0 <= first <= 10
    assert second == pytest.approx(first + 10, abs=0.01)


def test_probe_that_cannot_run_is_tried_three_times_and_never_kills():
    prober = play({"livenessProbe": EXEC | {"failureThreshold": 1}}, {ProbeType.LIVENESS: None}, seconds=25)
    assert prober.runs[ProbeType.LIVENESS] == [10, 10, 10, 20, 20, 20]
    assert prober.results.get(ProbeType.LIVENESS, "c-0") is None


@pytest.mark.parametrize(("priority", "found"), [(0, 2), (2_000_000_000, 1.3)])
def test_a_critical_pods_startup_is_tried_between_ticks(priority, found):
    prober = play({"startupProbe": HTTP | {"periodSeconds": 1}}, {ProbeType.STARTUP: 1.2}, priority=priority)
    assert prober.successes[ProbeType.STARTUP] == [found]
    assert prober.failures[ProbeType.STARTUP] == [1]
