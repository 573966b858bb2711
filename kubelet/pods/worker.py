"""The worker of one pod, which syncs, terminates and cleans it up. Upstream: ``podWorkerLoop`` in ``pod_workers.go``.

Level-triggered: a worker sleeps until woken, rereads all state and takes the next step. Each pod has one task, so
its steps never overlap, while different pods run concurrently.

The worker's collaborators:

- The ``PLEG`` (pod lifecycle event generator) caches the runtime's sandboxes and containers. Each change wakes us.
- ``Prerequisites`` sets up what containers need first: the network, ConfigMaps, Secrets, volumes and devices.
- The ``Resizer`` puts the resources that this node has allocated in place of those in the pod's spec.
- ``Interruptible`` cancels a slow step, such as an image pull, when the pod must terminate.
- Causes, spans and milestones serve only tracing.
"""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from enum import Enum
from functools import partial
from typing import TYPE_CHECKING

from minik8s.api.pod import TERMINAL_PHASES, is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.componentbase.tracing import tracehooks
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubeclient import ApiError, TransportError, failureevents
from minik8s.kubelet.container import labels, spec
from minik8s.kubelet.container.failures import Failure
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.criapi import ContainerState, ContainerStatus, PodSandboxStatus
from minik8s.kubelet.events import RecordEvent
from minik8s.kubelet.kuberuntime.interruptible import Interrupted, Interruptible
from minik8s.kubelet.kuberuntime.manager import KubeRuntimeManager, SandboxFailure
from minik8s.kubelet.metrics import operations
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.pods.prerequisites import Prerequisites
from minik8s.kubelet.pods.reporter import StatusReporter
from minik8s.kubelet.probes.manager import ProbeManager
from minik8s.kubelet.resize.resizer import Resizer
from minik8s.kubelet.status.termination import is_initialized
from minik8s.kubelet.volumes.manager import AttachLimitFailure, VolumeFailure
from minik8s.util.backoff import Backoff
from minik8s.util.errors import error_text
from minik8s.util.world import current_world

if TYPE_CHECKING:
    from minik8s.kubelet.pods.milestones import Milestones

log = logging.getLogger(__name__)

RESYNC_SECONDS = 60.0
_REPORT_SECONDS = 1.0  # status update interval while containers are starting
_RETRY = Backoff(0.2, cap=20.0)


class Stage(Enum):
    SYNCING = 1
    TERMINATING = 2
    TERMINATED = 3
    GONE = 4  # fully cleaned up


class PodWorker:
    """Drives one pod through its lifecycle.

    Call ``update(pod)`` with each new version, ``deleted()`` when it is gone from the API, and ``wake()`` for any
    other change. ``on_gone`` runs once the pod is fully cleaned up. With ``resync`` false, a pod that needs nothing
    is not synced periodically and has no timer. ``wait_for_policies`` is the node's
    :meth:`minik8s.kubelet.pods.policywait.PolicyWait.wait`.
    """

    def __init__(
        self,
        pod: v1.Pod,
        on_gone: Callable[[PodWorker], None],
        *,
        cache: PLEG,
        prerequisites: Prerequisites,
        runner: KubeRuntimeManager,
        prober: ProbeManager,
        reporter: StatusReporter,
        resizer: Resizer,
        resync: bool = True,
        wait_for_policies: Callable[[v1.Pod, Sequence[str], Callable[[], bool]], Awaitable[None]] | None = None,
    ) -> None:
        self.pod = resizer.with_allocation(pod)
        self.uid = pod["metadata"]["uid"]
        self.stage = Stage.TERMINATING if spec.is_deleting(pod) or is_terminal(pod) else Stage.SYNCING
        self._first_seen = meta.format_micro(current_world().time()).replace("Z", "000Z")  # upstream has nanoseconds
        self._on_gone = on_gone
        self._cache = cache
        self._prerequisites = prerequisites
        self._runtime_manager = runner
        self._prober = prober
        self._reporter = reporter
        self._resizer = resizer
        self._resync = resync
        self._wait_for_policies = wait_for_policies
        self._rejection: tuple[str, str] | None = None
        self._max_grace_period = 1 << 31  # seconds
        self.removed = False
        self.record_event: RecordEvent | None = None  # set by PodWorkers
        self.hold: asyncio.Event | None = None  # set by PodWorkers: no step begins before this event
        self._was_initialized = is_initialized(pod, pod.get("status") or {})
        self._start_failures: dict[str, Failure] = {}
        self._wakeup = asyncio.Event()
        self._wakeup.set()
        self._interruptible = Interruptible()
        self._timer: asyncio.TimerHandle | None = None
        self._retries = 0
        self._update_type = "create"  # what has caused the next sync, for the metrics
        self._causes = tracehooks.Causes()
        self._causes.add()
        self._milestones: Milestones | None = None
        current_world().clock_listeners.add(self)
        self.task = asyncio.create_task(self._run(), name=f"pod {spec.full_name(pod)}")

    # --- inputs

    def wake(self) -> None:
        self._wakeup.set()

    look_again = wake  # called when the wall clock jumps

    def retry(self) -> None:
        """Retry failed containers at once, because an object that they refer to has changed."""
        for failure in self._start_failures.values():
            failure.until = 0.0
        self.wake()

    def renew(self, pod: v1.Pod) -> None:
        """Store a newer version of the pod without triggering a sync."""
        self.pod = self._resizer.with_allocation(pod)

    def update(self, pod: v1.Pod) -> None:
        self.renew(pod)
        if self._update_type == "sync":
            self._update_type = "update"
        self._causes.add()
        if spec.is_deleting(pod):
            self._interruptible.interrupt()
        self.retry()

    def deleted(self) -> None:
        """Terminate and clean up the pod, because it no longer exists in the API."""
        self.removed = True
        self._update_type = "kill"
        self._causes.add()
        self._interruptible.interrupt()
        self.wake()

    def reject(self, reason: str, message: str, grace: int = 1) -> None:
        """Fail the pod after a rejection or eviction. Its containers are stopped within ``grace`` seconds.

        For a pod that is terminating already, this only shortens the grace period.
        """
        if self.stage is Stage.SYNCING:
            self._rejection = (reason, message)
            self._max_grace_period = grace
            self._update_type = "kill"
            self.stage = Stage.TERMINATING
            self._interruptible.interrupt()
            self.wake()
        elif self.stage is Stage.TERMINATING and grace < self._grace_period():
            self._max_grace_period = grace
            self.wake()

    def refuse(self, reason: str, message: str) -> None:
        """Fail the pod as admission does, for a cause that shows only while it starts."""
        if self.record_event is not None:
            self.record_event(self.pod, "Warning", reason, message)
        self.reject(reason, f"Pod was rejected: {message}")

    def _grace_period(self) -> int:
        return min(spec.termination_grace(self.pod), self._max_grace_period)

    @property
    def holds_resources(self) -> bool:
        """Whether the pod's requests count against the node's allocatable resources. Upstream: ``isPodInactive``.

        A finished pod's count only while a container still runs. Its stage does not tell, since a restarted kubelet
        terminates each finished pod once more.
        """
        if self.stage not in (Stage.SYNCING, Stage.TERMINATING) or self._rejection is not None:
            return False
        return not is_terminal(self.pod) or bool(self._cache.pod(self.uid).running)

    @property
    def sandbox(self) -> PodSandboxStatus | None:
        """The pod's latest sandbox. It may have one from the start, after a kubelet restart."""
        return self._cache.pod(self.uid).sandbox

    def stop(self) -> None:
        """Stop the worker at kubelet shutdown, leaving the pod running."""
        if self._timer is not None:
            self._timer.cancel()
        self.task.cancel()

    def report(self) -> None:
        """Report the pod's status once, after :meth:`stop`."""
        self._report()

    # --- the loop -----------------------------------------------------------------------------------------------

    async def _run(self) -> None:
        while self.stage is not Stage.GONE:
            await self._wakeup.wait()
            if self.hold is not None:
                await self.hold.wait()
            self._wakeup.clear()
            if self._timer is not None:
                self._timer.cancel()
            try:
                with self._causes.resume(None, "syncPod", __name__, self.pod["metadata"]["name"]) as span:
                    if span is not None:
                        self._trace_milestones(span)
                    delay = await self._timed_step()
                    if span is not None and self._is_starting():
                        self._causes.defer()  # the probe or exit that wakes us next belongs to the same trace
                self._retries = 0
                failureevents.resolved(self, "")
            except Interrupted:
                self.wake()
                continue
            except (SandboxFailure, VolumeFailure, RuntimeServiceError, ApiError, TransportError) as error:
                failureevents.resolved(self, "")
                delay = self._retry_delay()
                log.info(
                    "pod %s: %s; retrying in %.1f s",
                    spec.full_name(self.pod),
                    error_text(error),
                    delay,
                )
            except Exception as error:
                failureevents.failed(self, "", self.pod, "the pod worker", error)
                delay = self._retry_delay()
                log.exception("pod %s: sync failed; retrying in %.1f s", spec.full_name(self.pod), delay)
            self._timer = None if delay is None else asyncio.get_running_loop().call_later(delay, self.wake)
        failureevents.resolved(self, "")
        self._on_gone(self)

    def _trace_milestones(self, span: tracehooks.OpenSpan) -> None:
        from minik8s.kubelet.pods.milestones import Milestones  # noqa: PLC0415 - loaded only while tracing

        self._milestones = self._milestones or Milestones(self.pod)
        self._milestones.follow(span)

    def _is_starting(self) -> bool:
        """Return whether the pod is on its way to becoming ready or, if it runs to completion, to its end."""
        runs_to_completion = self.pod["spec"].get("restartPolicy", "Always") != "Always"
        return self.stage is Stage.SYNCING and (runs_to_completion or not self._reporter.is_ready(self.uid))

    def _retry_delay(self) -> float:
        self._retries += 1
        return _RETRY.delay(self._retries - 1)

    async def _timed_step(self) -> float | None:
        durations = operations().pod_syncs[self._update_type]  # the histogram of this kind of update
        self._update_type = "sync"
        started = time.perf_counter()
        try:
            return await self._step()
        finally:
            durations.observe(time.perf_counter() - started)

    async def _step(self) -> float | None:
        if self.stage is Stage.SYNCING:
            if self.removed or spec.is_deleting(self.pod) or is_terminal(self.pod):
                self.stage = Stage.TERMINATING
            else:
                delay = await self._sync_pod()
                if self.stage is Stage.SYNCING:
                    return delay
        if self.stage is Stage.TERMINATING:
            await self._sync_terminating_pod()
            self.stage = Stage.TERMINATED
        if self.stage is Stage.TERMINATED:
            await self._sync_terminated_pod()
        return None

    # --- syncing ------------------------------------------------------------------------------------------------

    async def _sync_pod(self) -> float | None:
        """Sync the pod once, and return the maximum seconds until the next sync."""
        if self._past_deadline():
            self._rejection = "DeadlineExceeded", "Pod was active on the node longer than the specified deadline"
            if self.record_event is not None:
                self.record_event(self.pod, "Normal", *self._rejection)
            self.stage = Stage.TERMINATING
            return None
        self.pod = self._resizer.allocate(self.pod)
        await self._resizer.resize(self.pod)
        self._prerequisites.watch(self.pod)
        self._prober.sync(self.pod, self._cache.pod(self.uid), self._cache.ips(self.uid)[0])
        status = self._report()
        if status["phase"] in TERMINAL_PHASES:
            self.stage = Stage.TERMINATING
            return None
        pod: v1.Pod = {**_with_source(self.pod, self._first_seen), "status": status}
        try:
            is_network_ready = await self._prerequisites.ensure(pod, self._interruptible)
        except VolumeFailure as error:
            if not self._reject_if_over_limit([error, *error.others]):
                raise
            return None
        if not is_network_ready:
            return 5.0  # the worker is also woken when the network becomes ready
        pod = self._prerequisites.with_volume_groups(pod)
        running = {container.id for container in self._cache.pod(self.uid).running}
        self._report_soon(running)
        hold = None if self._wait_for_policies is None else partial(self._hold_until_policies_apply, running)
        had_failures = bool(self._start_failures)
        try:
            retry_delay = await self._runtime_manager.sync_pod(pod, self._start_failures, self._interruptible, hold)
        finally:
            if self._timer is not None:
                self._timer.cancel()
        # Any change in the runtime has woken the worker, whose next sync reports it. Start failures wake nobody.
        if (had_failures or self._start_failures) and self._report()["phase"] in TERMINAL_PHASES:
            self.stage = Stage.TERMINATING
            return None
        return self._next_sync_in(retry_delay)

    async def _hold_until_policies_apply(self, running: set[str]) -> None:
        """Wait until the node's NetworkPolicy rules, if it has any, cover the pod's new addresses."""

        def publish() -> bool:
            is_reported = self._report_mid_sync(running)
            self._reporter.send_now(self.uid)
            return is_reported

        ips = self._cache.pod(self.uid).ips
        if self._wait_for_policies is not None and ips and not spec.is_host_network(self.pod):
            await self._wait_for_policies(self.pod, ips, publish)

    def _report_soon(self, running: set[str]) -> None:
        """Report the status every second while containers start, since an image may be pulled for minutes."""

        def report() -> None:
            self._report_mid_sync(running)
            self._report_soon(running)

        self._timer = asyncio.get_running_loop().call_later(_REPORT_SECONDS, report)

    def _report_mid_sync(self, running: set[str]) -> bool:
        """Report the status during a sync if that is safe, and return whether it was.

        ``running`` are the ids of the containers that ran when this sync began. If one has since exited with 0, the
        sync may have killed it to restart it. Nothing is reported then: the API server would take it for completed,
        and refuse the status of its next run.
        """
        observed = self._cache.pod(self.uid)
        latest = filter(None, (observed.container(each["name"]) for each in spec.containers(self.pod)))
        if any(c.id in running and c.state is ContainerState.EXITED and not c.exit_code for c in latest):
            return False
        self._report(_before_post_start(self.pod, observed, running))
        return True

    def _next_sync_in(self, retry_delay: float | None) -> float | None:
        timeouts = [RESYNC_SECONDS] if self._resync else []
        if retry_delay is not None:
            timeouts.append(retry_delay)
        renewal = self._prerequisites.renewal_in(self.uid)
        if renewal is not None:
            timeouts.append(renewal)
        deadline = self._deadline()
        if deadline is not None:
            timeouts.append(max(0.01, deadline - current_world().time()))
        return min(timeouts, default=None)

    def _deadline(self) -> float | None:
        seconds = self.pod["spec"].get("activeDeadlineSeconds")
        started = self._reporter.started(self.pod)
        return meta.parse_time(started) + seconds if seconds is not None and started else None

    def _reject_if_over_limit(self, failures: list[VolumeFailure]) -> bool:
        """Fail the pod if the node has no room to attach one of its volumes, and return whether that is so."""
        failure = next((failure for failure in failures if isinstance(failure, AttachLimitFailure)), None)
        if failure is None:
            return False
        self.refuse("VolumeAttachmentLimitExceeded", str(failure))
        return True

    def _past_deadline(self) -> bool:
        deadline = self._deadline()
        return deadline is not None and current_world().time() >= deadline

    # --- termination

    async def _sync_terminating_pod(self) -> None:
        """Stop the pod's containers gracefully, then its sandbox.

        If the grace period is shortened meanwhile, as by a second delete, stopping starts over with the shorter one.
        """
        self._prober.stop_for_termination(self.uid)
        if spec.is_deleting(self.pod):
            self._start_failures.clear()
        while True:
            self._report()
            if not self._cache.pod(self.uid).running:
                break
            await self._stop_containers(self._grace_period())
        self._prober.forget(self.uid)
        try:
            await self._runtime_manager.stop_sandboxes(self.pod)
        finally:
            self._report(await_sandbox=False)

    async def _stop_containers(self, grace: float) -> None:
        stop_task = asyncio.create_task(self._runtime_manager.stop_containers(self.pod, grace))
        try:
            while not stop_task.done():
                wakeup_task = asyncio.ensure_future(self._wakeup.wait())
                await asyncio.wait((stop_task, wakeup_task), return_when=asyncio.FIRST_COMPLETED)
                wakeup_task.cancel()
                if self._wakeup.is_set():
                    self._wakeup.clear()
                    if not stop_task.done():
                        self._report()
                        if self._grace_period() < grace:
                            return  # the caller restarts with the shorter grace period
            stop_task.result()
        finally:
            if not stop_task.done():
                stop_task.cancel()
                await asyncio.gather(stop_task, return_exceptions=True)

    async def _sync_terminated_pod(self) -> None:
        """Release the pod's volumes and devices, and remove everything else once it is deleted from the API."""
        await self._prerequisites.release(self.uid)
        self._report()  # the terminal phase was held back while the pod had devices
        if self.removed:
            await self._runtime_manager.remove(self.pod)
            await self._prerequisites.remove_directory(self.uid)
            self._reporter.forget(self.uid)
            self.stage = Stage.GONE
        elif spec.is_deleting(self.pod):
            self._reporter.delete_pod(self.pod)

    def _report(self, observed: ObservedPod | None = None, *, await_sandbox: bool = True) -> v1.PodStatus:
        terminating = self.stage is not Stage.SYNCING
        status = self._reporter.report(
            self.pod,
            observed or self._cache.pod(self.uid),
            self._start_failures,
            self._rejection,
            terminating=terminating,
            send=not self.removed,
            await_sandbox=await_sandbox,
            was_initialized=self._was_initialized,
        )
        if not terminating:
            self._was_initialized = is_initialized(self.pod, status)
        milestones = self._milestones
        if milestones is not None and (
            self.removed or not milestones.record(self.pod, status, terminating=terminating)
        ):
            self._milestones = None
        return status


def _with_source(pod: v1.Pod, first_seen: str) -> v1.Pod:
    """Return the pod with the kubelet's own annotations, for the downward API. A static pod has them already."""
    if spec.is_static(pod):
        return pod
    annotations = {**meta.annotations(pod), spec.CONFIG_SOURCE: "api", spec.CONFIG_SEEN: first_seen}
    return {**pod, "metadata": {**pod["metadata"], "annotations": annotations}}


def _before_post_start(pod: v1.Pod, observed: ObservedPod, running: set[str]) -> ObservedPod:
    """Return ``observed`` as it may be reported during a sync, at whose start the containers ``running`` ran.

    A container with a postStart hook that the sync has started counts as only created: it must not be ready before
    the hook has ended.
    """

    def shown(instance: ContainerStatus) -> ContainerStatus:
        container = spec.container_named(pod, labels.container_name(instance))
        is_new = instance.state is ContainerState.RUNNING and instance.id not in running
        has_hook = container is not None and (container.get("lifecycle") or {}).get("postStart")
        return replace(instance, state=ContainerState.CREATED) if is_new and has_hook else instance

    return replace(observed, containers=[shown(instance) for instance in observed.containers])
