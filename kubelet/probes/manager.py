"""Schedules the probes of this node's containers, with one event loop timer each and no idle tasks.

Upstream's rules apply: a probe first runs after ``initialDelaySeconds``, then every ``periodSeconds``; the
thresholds count consecutive results; liveness and readiness wait for the startup probe; and a failed liveness or
startup probe pauses until its container restarts.

One addition: until a readiness or startup probe first succeeds, httpGet and tcpSocket probes are also tried a few
times during the first period. These early failures are neither counted nor reported. They let a server that is up
after 200 ms become ready then rather than after ``periodSeconds``. (Upstream starts probes at a random time in the
first period.) The startup probe of a system-critical pod, for which a cluster's start waits, is also tried between its
next few periods.
"""

import asyncio
import itertools
import logging
from collections.abc import Callable, Iterator

from minik8s.apimachinery import v1
from minik8s.componentbase.world import current_world
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.expansion import SizeBudget, expand
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.criapi import ContainerState, ContainerStatus, RuntimeService
from minik8s.kubelet.probes import handlers
from minik8s.kubelet.probes.handlers import HandlerError, ProbeResult
from minik8s.kubelet.probes.metrics import ProbeMetrics
from minik8s.kubelet.probes.results import ProbeType, ResultsManager

RecordProbeEvent = Callable[[v1.Pod, v1.Container, str, str, str], None]  # (pod, container, type, reason, message)

log = logging.getLogger(__name__)

#: The pauses before the early attempts. They grow slowly, so that a server is found soon after it is up.
_EARLY = (0.05, 0.05, 0.05, 0.05, 0.05, 0.1, 0.1, 0.15, 0.2, 0.3, 0.5, 0.8, 1.2, 1.6, 2.4)
#: For so many seconds, the startup probe of a system-critical pod has early attempts, with this pause.
_CRITICAL_SECONDS = 4.0
_CRITICAL_PAUSE = 0.15
#: The field of a container's status that shows each probe's result.
_STATUS_FIELDS = {ProbeType.READINESS: "ready", ProbeType.STARTUP: "started"}

ProbeKey = tuple[str, str, ProbeType]  # pod UID, container ID and probe type


class ProbeWorker:
    """Periodically runs one probe (liveness, readiness or startup) of one container instance, and applies its
    thresholds. A restarted container gets new workers.
    """

    def __init__(
        self, prober: "ProbeManager", kind: ProbeType, pod: v1.Pod, container: v1.Container, status: ContainerStatus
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
        self.early_until = 0.0
        delay = self.spec.get("initialDelaySeconds") or 0
        runtime_now = current_world().time() - current_world().clock_offset[0]
        age = max(0.0, runtime_now - status.started_at / 1e9)  # the clock may have been set back since
        self.due = current_world().monotonic() - age + delay
        eager = kind is not ProbeType.LIVENESS and ("httpGet" in self.spec or "tcpSocket" in self.spec)
        self.early: Iterator[float] = iter(_EARLY if eager and self.success_threshold == 1 else ())
        self._is_urgent = eager and kind is ProbeType.STARTUP and spec.is_critical(pod)
        self.first_tick = max(self.due, current_world().monotonic())
        if current_world().monotonic() - self.due > self.period:
            # The kubelet has restarted: add jitter so that the probes do not all run at once.
            self.first_tick += current_world().random.random() * self.period
            self.early = iter(())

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
        now = current_world().monotonic()
        # With early attempts, the first one is early too, since the server has barely started.
        self.early_until = self.first_tick + self.period
        pause = next(self.early, None)
        if pause is None:
            self.schedule(self.first_tick - now)
        else:
            self.schedule(self.first_tick - now + pause, early=True)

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
        needs_startup = self.kind is not ProbeType.STARTUP and self.container.get("startupProbe")
        if needs_startup and not self.prober.results.get(ProbeType.STARTUP, self.id):
            self.schedule(self.period)  # rescheduled as soon as the startup probe succeeds
            return
        outcome = await self.prober.run_probe(self, quiet=early)
        if early and not (outcome is not None and outcome.good):
            pause = next(self.early, None)
            if pause is not None and current_world().monotonic() + pause < self.early_until:
                self.schedule(pause, early=True)
            else:
                self.schedule(self.early_until - current_world().monotonic())
            return
        if outcome is not None:
            self.prober.metrics.record(
                self.pod, self.container["name"], self.kind, outcome.good, current_world().monotonic() - started_at
            )
            self._apply_thresholds(outcome)
        if self.resting:
            return
        if self._is_urgent and started_at + self.period < self.due + _CRITICAL_SECONDS:
            self.early = itertools.repeat(_CRITICAL_PAUSE)
            self.first_tick = started_at
            self.start()
        else:
            self.schedule(self.period - (current_world().monotonic() - started_at))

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

    def sync(self, pod: v1.Pod, observed: ObservedPod, pod_ip: str) -> None:
        """Start the probes of the pod's running containers, and stop those of containers that no longer run."""
        uid = pod["metadata"]["uid"]
        self._ips[uid] = pod_ip
        desired: set[ProbeKey] = set()
        for container in (*(c for c in spec.init_containers(pod) if spec.is_sidecar(c)), *spec.containers(pod)):
            status = observed.container(container["name"])
            if status is None or status.state is not ContainerState.RUNNING:
                continue
            for kind in ProbeType:
                if not container.get(kind.field):
                    continue
                key = uid, status.id, kind
                desired.add(key)
                if key not in self._probes:
                    self._start_worker(key, pod, container, status)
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
        """Run the readiness and liveness probes at once, because the startup probe has succeeded."""
        for kind in (ProbeType.READINESS, ProbeType.LIVENESS):
            probe = self._probes.get((uid, container_id, kind))
            if probe is not None:
                probe.schedule(0)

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

    def close(self) -> None:
        for probe in self._probes.values():
            probe.stop()

    async def run_probe(self, probe: ProbeWorker, *, quiet: bool) -> ProbeResult | None:
        """Run a probe once and return its result, or None if it could not be executed.

        A failure is recorded as an Unhealthy event, unless ``quiet`` is set.
        """
        timeout = probe.spec.get("timeoutSeconds") or 1
        name = probe.kind.value
        try:
            outcome = await self._handle(probe, timeout)
        except HandlerError as error:
            if not quiet:
                self._record_event(probe.pod, probe.container, "Warning", "Unhealthy", f"{name} probe errored: {error}")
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
