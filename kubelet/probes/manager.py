"""Schedules the probes of this node's containers, with one event loop timer each and no idle tasks.

Upstream's rules apply: no probe runs within ``initialDelaySeconds`` of its container's start; the thresholds count
consecutive results; liveness and readiness wait for the startup probe; and a failed liveness or startup probe pauses
until its container restarts.

A probe runs at each tick of its period. Upstream's ticks count from the pod's arrival, and one at which the container
does not run yet is skipped, so a program has nearly a period before its first probe. Here they count from the
container's start, which gives it that period also after a slow pull or a restart.

One addition: readiness and startup probes have *early* attempts before their first tick, whose failures are neither
counted nor reported. The first comes when the delay ends, and httpGet and tcpSocket probes get several more. They let
a server that is up after 200 ms become ready then rather than after ``periodSeconds``. The startup probe of a
system-critical pod, for which a cluster's start waits, is also tried between its next few ticks. An early success of
a startup probe does not bring the liveness probe forward.
"""

import asyncio
import contextlib
import itertools
import logging
import math
from collections.abc import Callable, Iterator

from minik8s.apimachinery import v1
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.expansion import SizeBudget, expand
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.criapi import ContainerState, ContainerStatus, RuntimeService
from minik8s.kubelet.probes import handlers
from minik8s.kubelet.probes.handlers import HandlerError, ProbeResult
from minik8s.kubelet.probes.metrics import ProbeMetrics
from minik8s.kubelet.probes.results import ProbeType, ResultsManager
from minik8s.util.world import current_world

type RecordProbeEvent = Callable[[v1.Pod, v1.Container, str, str, str], None]  # (pod, container, type, reason, message)

log = logging.getLogger(__name__)

#: The pauses before the early attempts. They grow slowly, so that a server is found soon after it is up.
_EARLY = (0.05, 0.05, 0.05, 0.05, 0.05, 0.1, 0.1, 0.15, 0.2, 0.3, 0.5, 0.8, 1.2, 1.6, 2.4)
#: For so many seconds, the startup probe of a system-critical pod has early attempts, with this pause.
_CRITICAL_SECONDS = 4.0
_CRITICAL_PAUSE = 0.15
#: A sync of the pod tries the readiness probe of an unready container, unless it has run within so many seconds.
_TRIGGER_SECONDS = 10.0
#: How often a probe is tried in one run, while it cannot be executed.
_MAX_TRIES = 3
#: The field of a container's status that shows each probe's result.
_STATUS_FIELDS = {ProbeType.READINESS: "ready", ProbeType.STARTUP: "started"}

type ProbeKey = tuple[str, str, ProbeType]  # pod UID, container ID and probe type


class ProbeWorker:
    """Periodically runs one probe (liveness, readiness or startup) of one container instance, and applies its
    thresholds. A restarted container gets new workers.
    """

    def __init__(
        self, prober: ProbeManager, kind: ProbeType, pod: v1.Pod, container: v1.Container, status: ContainerStatus
    ) -> None:
        self.prober = prober
        self.kind = kind
        self.pod = pod
        self.container = container
        self.id = status.id
        self.uid = pod["metadata"]["uid"]
        self.spec = container[kind.field]
        self.timer: asyncio.TimerHandle | None = None
        self.task: asyncio.Task[None] | None = None
        self.in_a_row = 0  # consecutive runs with the result ``last``
        self.last: bool | None = None
        self.resting = False  # whether no further run is scheduled
        self.early_until = 0.0  # the next tick
        self._last_run = -math.inf
        self._delay = self.spec.get("initialDelaySeconds") or 0
        now = current_world().monotonic()
        runtime_now = current_world().time() - current_world().clock_offset[0]
        age = max(0.0, runtime_now - status.started_at / 1e9)  # the clock may have been set back since
        self._origin = now - age
        self.due = self._origin + self._delay
        self._follows_startup = kind is not ProbeType.STARTUP and bool(container.get("startupProbe"))
        self._is_eager = kind is not ProbeType.LIVENESS and ("httpGet" in self.spec or "tcpSocket" in self.spec)
        self._is_urgent = self._is_eager and kind is ProbeType.STARTUP and spec.is_critical(pod)
        self.early: Iterator[float] = iter(())  # the pauses before the remaining early attempts

    @property
    def period(self) -> float:
        return self.spec.get("periodSeconds") or 10

    @property
    def success_threshold(self) -> int:
        return self.spec.get("successThreshold") or 1

    @property
    def failure_threshold(self) -> int:
        return self.spec.get("failureThreshold") or 3

    def schedule(self, delay: float, *, early: bool = False) -> None:
        if self.timer is not None:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(max(0.0, delay), self._fire, early)

    def start(self) -> None:
        """Schedule the first run, unless the probe must wait for the startup probe."""
        if self._awaits_startup():
            return
        now = current_world().monotonic()
        if now - self.due > self.period:
            # The kubelet has restarted: add jitter so that the probes do not all run at once.
            self._await_tick(now + current_world().random.random() * self.period)
        else:
            self.start_after(now)

    def _awaits_startup(self) -> bool:
        return self._follows_startup and not self.prober.results.get(ProbeType.STARTUP, self.id)

    def start_after(self, moment: float) -> None:
        """Schedule the first run, for a container that may be probed from the monotonic time ``moment``."""
        earliest = max(self.due, moment)
        if self.kind is ProbeType.LIVENESS:
            periods = max(self._delay, moment - self._origin) // self.period + 1
            self._await_tick(self._origin + periods * self.period)
            return
        has_retries = self._is_eager and self.success_threshold == 1
        is_at_start = not self._delay and not self._follows_startup
        if self.kind is ProbeType.READINESS and is_at_start and not has_retries:
            self._await_tick(earliest)  # upstream probes an unready container as soon as it has started
            return
        self.early = iter(_EARLY if has_retries else ())
        self.early_until = earliest + self.period
        pause = next(self.early, 0.0) if is_at_start else 0.0  # a server needs a moment to listen
        self.schedule(earliest - current_world().monotonic() + pause, early=True)

    def _await_tick(self, tick: float) -> None:
        self.early_until = tick
        self._schedule_next()

    def _schedule_next(self) -> None:
        """Schedule the next early attempt, or else the run at the next tick."""
        remaining = self.early_until - current_world().monotonic()
        pause = next(self.early, None)
        if pause is not None and pause < remaining:
            self.schedule(pause, early=True)
        else:
            self.schedule(remaining)

    def trigger(self) -> None:
        """Make an early attempt now, if the container is unready and its next tick may be far off."""
        now = current_world().monotonic()
        is_idle = self.timer is not None and (self.task is None or self.task.done())
        is_stale = now > self.due and now - self._last_run >= _TRIGGER_SECONDS
        if is_idle and is_stale and not self.prober.results.get(self.kind, self.id):
            self.schedule(0, early=True)

    def stop(self) -> None:
        if self.timer is not None:
            self.timer.cancel()
        if self.task is not None:
            self.task.cancel()

    def _fire(self, early: bool) -> None:
        self.task = asyncio.create_task(self._run(early), name=f"{self.kind.value} probe")

    async def _run(self, early: bool) -> None:
        """Run the probe once and schedule the next run. The failure of an ``early`` attempt is not counted."""
        started_at = current_world().monotonic()
        self._last_run = started_at
        outcome = await self.prober.run_probe(self, quiet=early)
        if early and not (outcome is not None and outcome.good):
            self._schedule_next()
            return
        if outcome is not None:
            self.prober.metrics.record(
                self.pod, self.container["name"], self.kind, outcome.good, current_world().monotonic() - started_at
            )
            self._apply_thresholds(outcome)
        if self.resting:
            return
        is_urgent = self._is_urgent and started_at + self.period < self.due + _CRITICAL_SECONDS
        self.early = itertools.repeat(_CRITICAL_PAUSE) if is_urgent else iter(())
        self._await_tick(started_at + self.period)

    def upstream_tick(self) -> float:
        """Return when upstream would have got the result of the current run.

        Our ticks follow the delay, while upstream's are whole periods after the start.
        """
        return self.early_until + (-self._delay % self.period)

    def _apply_thresholds(self, outcome: ProbeResult) -> None:
        self.in_a_row = self.in_a_row + 1 if self.last is outcome.good else 1
        self.last = outcome.good
        if self.in_a_row < (self.success_threshold if outcome.good else self.failure_threshold):
            return
        self.prober.results.set(self.kind, self.id, outcome.good, self.uid)
        if self.kind is ProbeType.STARTUP and outcome.good:
            self.resting = True
            self.prober.started(self.uid, self.id)
        elif self.kind is not ProbeType.READINESS and not outcome.good:
            self.resting = True


class ProbeManager:
    """Runs containers' probes.

    Call ``sync`` on each pod sync to start and stop them, and ``forget`` to stop all of a pod's.
    """

    def __init__(self, runtime: RuntimeService, results: ResultsManager, record_event: RecordProbeEvent) -> None:
        self.results = results
        self.metrics = ProbeMetrics()
        self._runtime = runtime
        self._record_event = record_event
        self._probes: dict[ProbeKey, ProbeWorker] = {}
        self._ips: dict[str, str] = {}
        self._suspended: set[str] = set()  # pod UIDs
        self._suspensions = 0

    def sync(self, pod: v1.Pod, observed: ObservedPod, pod_ip: str) -> None:
        """Start the probes of the pod's running containers, and stop those of containers that no longer run."""
        uid = pod["metadata"]["uid"]
        self._ips[uid] = pod_ip
        desired: set[ProbeKey] = set()
        for container in (*(c for c in spec.init_containers(pod) if spec.is_sidecar(c)), *spec.containers(pod)):
            status = observed.container(container["name"])
            if status is None or status.state is not ContainerState.RUNNING:
                continue
            for kind in reversed(ProbeType):  # the others need the startup probe's result
                if not container.get(kind.field):
                    continue
                key = uid, status.id, kind
                desired.add(key)
                if key not in self._probes:
                    self._start_worker(key, pod, container, status)
                elif kind is ProbeType.READINESS:
                    self._probes[key].trigger()
                self._probes[key].pod = pod
        for key in [key for key, probe in self._probes.items() if probe.uid == uid and key not in desired]:
            self._stop_worker(key)

    def _start_worker(self, key: ProbeKey, pod: v1.Pod, container: v1.Container, status: ContainerStatus) -> None:
        uid, _container_id, kind = key
        if self.results.get(kind, status.id) is None and _was_successful(kind, pod, container, status):
            # Only the kubelet restarted: the container stays ready until a probe fails.
            self.results.set(kind, status.id, True, uid)
        probe = ProbeWorker(self, kind, pod, container, status)
        self._probes[key] = probe
        if kind is ProbeType.STARTUP and self.results.get(kind, status.id):
            probe.resting = True
            return
        probe.start()

    def _stop_worker(self, key: ProbeKey) -> None:
        _uid, container_id, kind = key
        self._probes.pop(key).stop()
        self.results.forget(kind, container_id)

    def started(self, uid: str, container_id: str) -> None:
        """Start the readiness and liveness probes, because the startup probe has succeeded."""
        now = current_world().monotonic()
        if readiness := self._probes.get((uid, container_id, ProbeType.READINESS)):
            readiness.start_after(now)
        if liveness := self._probes.get((uid, container_id, ProbeType.LIVENESS)):
            startup = self._probes.get((uid, container_id, ProbeType.STARTUP))
            liveness.start_after(max(now, startup.upstream_tick()) if startup else now)

    def stop_for_termination(self, uid: str) -> None:
        """Stop a terminating pod's liveness and startup probes. Readiness probing continues and results are kept."""
        for probe in self._probes.values():
            if probe.uid == uid and probe.kind is not ProbeType.READINESS:
                probe.stop()

    def forget(self, uid: str) -> None:
        for key in [key for key, probe in self._probes.items() if probe.uid == uid]:
            self._stop_worker(key)
        self._ips.pop(uid, None)
        self.metrics.forget(uid)

    @contextlib.contextmanager
    def suspended(self, uids: set[str]) -> Iterator[None]:
        """Skip the probes of these pods while the block runs, and discard the results of all that are under way."""
        self._suspended = uids
        self._suspensions += 1
        try:
            yield
        finally:
            self._suspended = set()

    def close(self) -> None:
        for probe in self._probes.values():
            probe.stop()

    async def run_probe(self, probe: ProbeWorker, *, quiet: bool) -> ProbeResult | None:
        """Run a probe once and return its result, or None if it could not be executed.

        A failure is recorded as an Unhealthy event, unless ``quiet`` is set.
        """
        timeout = probe.spec.get("timeoutSeconds") or 1
        name = probe.kind.value
        if probe.uid in self._suspended:
            return None
        suspensions = self._suspensions
        try:
            outcome = await self._handle_with_retries(probe, timeout, 1 if quiet else _MAX_TRIES)
        except HandlerError as error:
            if not quiet:
                message = f"{name} probe errored and resulted in unknown state: {error}"
                self._record_event(probe.pod, probe.container, "Warning", "Unhealthy", message)
            return None
        if suspensions != self._suspensions:
            return None
        if outcome.warning:
            self._record_event(
                probe.pod, probe.container, "Warning", "ProbeWarning", f"{name} probe warning: {outcome.output}"
            )
        elif not outcome.good and not quiet:
            self._record_event(
                probe.pod, probe.container, "Warning", "Unhealthy", f"{name} probe failed: {outcome.output}"
            )
        return outcome

    async def _handle_with_retries(self, probe: ProbeWorker, timeout: float, tries: int) -> ProbeResult:
        for _ in range(tries - 1):
            with contextlib.suppress(HandlerError):
                return await self._handle(probe, timeout)
        return await self._handle(probe, timeout)

    async def _handle(self, probe: ProbeWorker, timeout: float) -> ProbeResult:
        ip = self._ips.get(probe.uid, "")
        if "exec" in probe.spec:
            command = _expand_command(probe.spec["exec"].get("command") or [], probe.container)
            return await handlers.exec_command(self._runtime, probe.id, command, timeout)
        if "httpGet" in probe.spec:
            return await handlers.http_get(probe.spec["httpGet"], probe.container, ip, timeout)
        if "tcpSocket" in probe.spec:
            return await handlers.tcp_socket(probe.spec["tcpSocket"], probe.container, ip, timeout)
        if "grpc" in probe.spec:
            return await handlers.grpc_health(probe.spec["grpc"], ip, timeout)
        raise HandlerError("missing probe handler")


def _expand_command(command: list[str], container: v1.Container) -> list[str]:
    """Expand ``$(VAR)`` from the literal values in the container's ``env``, where a ``valueFrom`` counts as empty.

    Upstream: ``ExpandContainerCommandOnlyStatic``.
    """
    values = {entry["name"]: entry.get("value") or "" for entry in container.get("env") or ()}
    budget = SizeBudget()
    try:
        return [budget.take(expand(word, values)) for word in command]
    except ContainerFailure as failure:
        raise HandlerError(str(failure)) from None


def _was_successful(kind: ProbeType, pod: v1.Pod, container: v1.Container, status: ContainerStatus) -> bool:
    """Return whether the pod's status already reports this container instance (the ID in ``status``) as ready, for a
    readiness probe, or as started, for a startup probe. Always False for a liveness probe.
    """
    reported = pod.get("status") or {}
    for entry in (*(reported.get("containerStatuses") or []), *(reported.get("initContainerStatuses") or [])):
        if entry["name"] == container["name"] and entry.get("containerID", "").endswith(f"//{status.id}"):
            return kind in _STATUS_FIELDS and bool(entry.get(_STATUS_FIELDS[kind]))
    return False
