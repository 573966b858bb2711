"""The scheduling loop: synchronous scheduling cycles, with asynchronous binding.

After each cycle the cache assumes the pod on its node, so that the next cycle counts it while the binding is still
in flight. Upstream: ``pkg/scheduler/schedule_one.go``.
"""

import asyncio
import heapq
import itertools
import logging
import random
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any

from minik8s.apimachinery import v1
from minik8s.componentbase.tracing import tracehooks
from minik8s.kubeclient import ApiError, EventRecorder, TransportError
from minik8s.scheduler import metrics
from minik8s.scheduler.algorithm import Algorithm
from minik8s.scheduler.backend.cache import Cache
from minik8s.scheduler.backend.nominator import Nominator
from minik8s.scheduler.backend.queue import QueuedPodInfo, SchedulingQueue
from minik8s.scheduler.binding import NotBound, PodWriter, Reservation, write_best_effort
from minik8s.scheduler.diagnosis import FitError
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.nomination import end_nomination
from minik8s.scheduler.preemption import Candidate, NotPreempting, preempt
from minik8s.util import wait
from minik8s.util.errors import error_text
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

#: Limit on concurrent bindings: enough to keep the API server busy, few enough that a high-priority pod does not wait
#: long behind earlier ones.
_MAX_BINDINGS = 32
#: The longest run of scheduling cycles before yielding to the event loop.
_SLICE_SECONDS = 0.005


class PriorityLock:
    """A lock granted to the waiter with the highest priority, and among equals to the longest waiting."""

    def __init__(self) -> None:
        self._locked = False
        self._waiting: list[tuple[int, int, asyncio.Future[None]]] = []
        self._sequence = itertools.count()

    @asynccontextmanager
    async def turn(self, priority: int) -> AsyncIterator[None]:
        """Hold the lock for the duration of an ``async with`` block."""
        if self._locked:
            granted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            heapq.heappush(self._waiting, (-priority, next(self._sequence), granted))
            try:
                await granted
            except asyncio.CancelledError:
                if not granted.cancelled():  # the lock had already been granted to us
                    self._wake_next()
                raise
        self._locked = True
        try:
            yield
        finally:
            self._wake_next()

    def _wake_next(self) -> None:
        while self._waiting:
            *_, waiter = heapq.heappop(self._waiting)
            if not waiter.done():
                waiter.set_result(None)
                return
        self._locked = False


class SchedulingLoop:
    """Pops pods from the queue, schedules them, and binds or preempts. The callbacks are:

    - ``algorithms``: returns the scheduling algorithm of a pod's profile.
    - ``budgets``: returns the PodDisruptionBudgets, for preemption.
    - ``reserve``: returns the volumes and devices that must be bound before the pod is.
    - ``release``: returns a coroutine that frees the claims that make a pod unschedulable.
    - ``consult``: returns a context manager that calls the extenders for a pod.
    """

    def __init__(
        self,
        cache: Cache,
        queue: SchedulingQueue,
        algorithms: Callable[[PodInfo], Algorithm],
        nominator: Nominator,
        writer: PodWriter,
        recorder: EventRecorder,
        *,
        budgets: Callable[[], Sequence[v1.PodDisruptionBudget]],
        rng: random.Random,
        reserve: Callable[[PodInfo, NodeInfo], Reservation | None] = lambda pod, node: None,
        release: Callable[[PodInfo, FitError], Coroutine[Any, Any, None] | None] = lambda pod, failure: None,
        consult: Callable[[PodInfo], AbstractAsyncContextManager[None] | None] = lambda pod: None,
    ) -> None:
        self._cache = cache
        self._queue = queue
        self._algorithms = algorithms
        self._nominator = nominator
        self._writer = writer
        self._recorder = recorder
        self._budgets = budgets
        self._rng = rng
        self._ready = asyncio.Event()
        self._reserve = reserve
        self._release = release
        self._consult = consult
        self._binding_slots = asyncio.Semaphore(_MAX_BINDINGS)
        self._extender_lock = PriorityLock()
        self._writes: set[asyncio.Task[None]] = set()

    def wake(self) -> None:
        """Wake the loop, because a pod became active or the queue's next deadline changed."""
        self._ready.set()

    async def run(self) -> None:
        """Schedule pods until cancelled. Bindings in flight at cancellation may or may not take effect."""
        try:
            slice_end = current_world().monotonic() + _SLICE_SECONDS
            while True:
                self._queue.flush()
                await self._binding_slots.acquire()
                pod = self._queue.pop()
                if pod is None:
                    self._binding_slots.release()
                    await self._wait()
                    slice_end = current_world().monotonic() + _SLICE_SECONDS
                    continue
                if (extender_calls := self._consult(pod.info)) is None:
                    self._schedule(pod)
                else:
                    self._binding_slots.release()
                    self._start_write(self._schedule_with_extenders(extender_calls, pod))
                if current_world().monotonic() >= slice_end:
                    await asyncio.sleep(0)
                    slice_end = current_world().monotonic() + _SLICE_SECONDS
        finally:
            for task in self._writes:
                task.cancel()
            await asyncio.gather(*self._writes, return_exceptions=True)

    async def _wait(self) -> None:
        deadline = self._queue.next_deadline()
        timeout = None if deadline is None else max(deadline - current_world().monotonic(), 0)
        self._ready.clear()
        await wait.for_event(self._ready, timeout)

    def _start_write(self, write: Coroutine[Any, Any, None]) -> None:
        with tracehooks.continued():  # the task stays in this cycle's trace, if there is one
            task = asyncio.ensure_future(write)
        self._writes.add(task)
        task.add_done_callback(self._writes.discard)

    async def _schedule_with_extenders(
        self, extender_calls: AbstractAsyncContextManager[None], pod: QueuedPodInfo
    ) -> None:
        """Schedule a pod that needs extenders, one such pod at a time, without blocking other pods."""
        async with self._extender_lock.turn(pod.info.priority):
            await self._binding_slots.acquire()
            async with extender_calls:
                if self._queue.get(pod.info.uid) is pod:
                    self._schedule(pod)
                else:
                    self._binding_slots.release()  # deleted or bound meanwhile

    # --- one pod

    def _schedule(self, pod: QueuedPodInfo) -> None:
        with self._queue.causes.resume(pod.info.uid, "Schedule", __name__, pod.info.name):
            self._run_cycle(pod)

    def _run_cycle(self, pod: QueuedPodInfo) -> None:
        """Run one scheduling cycle for the pod: choose a node and start binding, or handle the failure.

        The caller must have acquired ``_binding_slots``, which limits concurrent bindings. It is released on
        failure or after the binding.
        """
        info = pod.info
        started = time.perf_counter()
        try:
            decision = self._algorithms(info).decide(info)
        except FitError as failure:
            self._binding_slots.release()
            self._handle_unschedulable(pod, failure)
            metrics.attempted("unschedulable", time.perf_counter() - started)
            return
        except Exception as error:
            # A bug, or a pod that validation should have rejected: other pods must still be scheduled.
            self._binding_slots.release()
            log.exception("scheduling %s failed", info.key)
            self._queue.retry(pod)
            self._report_failure(info, "SchedulerError", f"{type(error).__name__}: {error}")
            metrics.attempted("error", time.perf_counter() - started)
            return
        metrics.algorithm_ran(time.perf_counter() - started)
        name = decision.node.name
        end_nomination(self._nominator, self._queue, info.uid, name)
        # The next cycle begins before this binding is stored. Without this, two pods could both get the last CPU.
        self._cache.assume(info, name)
        reserved = self._reserve(info, decision.node)
        if reserved is None:
            self._start_write(self._bind(pod, name, started))
        else:
            self._binding_slots.release()  # provisioning may take minutes, and must not block other bindings
            self._start_write(self._bind_reserved(reserved, pod, name, started))
        log.debug(
            "assigned %s to %s: %d of %d nodes are feasible", info.key, name, decision.feasible, decision.evaluated
        )

    async def _bind_reserved(self, reserved: Reservation, pod: QueuedPodInfo, node_name: str, started: float) -> None:
        try:
            await reserved.bind()
            if self._cache.get(node_name) is None:  # provisioning may have taken minutes
                raise NotBound(f'node "{node_name}" not found')
        except NotBound as error:
            self._binding_failed(pod, node_name, error)
            return
        await self._binding_slots.acquire()
        await self._bind(pod, node_name, started)

    async def _bind(self, pod: QueuedPodInfo, node_name: str, started: float) -> None:
        info = pod.info
        try:
            await self._writer.bind(info, node_name)
        except (ApiError, TransportError) as error:
            self._binding_failed(pod, node_name, error)
            metrics.attempted("error", time.perf_counter() - started)
        else:
            self._queue.done(pod)
            message = f"Successfully assigned {info.key} to {node_name}"
            self._recorder.event(info.pod, "Normal", "Scheduled", message, component=info.scheduler_name)
            log.info("%s", message)
            metrics.attempted("scheduled", time.perf_counter() - started)
            metrics.scheduled(pod.attempts, current_world().monotonic() - pod.added)
        finally:
            self._binding_slots.release()

    def _binding_failed(self, pod: QueuedPodInfo, node_name: str, error: Exception) -> None:
        info = pod.info
        text = error_text(error)
        log.warning("%s could not be bound to %s: %s", info.key, node_name, text)
        self._cache.forget(info.uid)
        # While it was assumed, it may have made other pods unschedulable.
        self._queue.move(ClusterEvent.POD_DELETE, info, None)
        if isinstance(error, ApiError) and error.not_found:
            self._queue.done(pod)
            return
        self._queue.retry(pod)
        self._report_failure(info, "SchedulerError", f"binding rejected: {text}")

    # --- unschedulable pods

    def _handle_unschedulable(self, pod: QueuedPodInfo, failure: FitError) -> None:
        info = pod.info
        nominated = None
        candidate = None
        if failure.total:  # the number of nodes: without any, there is nothing to preempt
            metrics.preemption_attempted()
            try:
                candidate = preempt(info, failure, self._algorithms(info), self._budgets(), self._rng)
                nominated = candidate.node_name
                self._nominator.nominate(info, nominated)
            except NotPreempting as reason:
                failure.post_filter = f"preemption: {reason}"
                if reason.clear:  # its earlier nomination is void too
                    nominated = ""
                    end_nomination(self._nominator, self._queue, info.uid)
        # Requeue before writing: our writes may cause the very event that the pod waits for.
        self._queue.reject(pod, failure.plugins)
        if candidate is not None:
            self._preempt(info, candidate)
        if (release := self._release(info, failure)) is not None:
            self._start_write(release)
        annotations = failure.annotations(node.name for node in self._cache.nodes)
        self._report_failure(info, "Unschedulable", str(failure), nominated, annotations)

    def _preempt(self, preemptor: PodInfo, candidate: Candidate) -> None:
        log.info("%s preempts %s on %s", preemptor.key, candidate.victims, candidate.node_name)
        metrics.preempted(len(candidate.victims))
        # Lower-priority pods lose their nomination for this node.
        for other in self._nominator.on(candidate.node_name):
            if other.priority < preemptor.priority:
                self._nominator.withdraw(other.uid)
                self._start_write(write_best_effort(self._writer.clear_nomination, other))
        self._start_write(self._evict(preemptor, candidate))

    async def _evict(self, preemptor: PodInfo, candidate: Candidate) -> None:
        async def evict(victim: PodInfo) -> None:
            if await self._writer.evict(victim):
                message = f"Preempted by pod {preemptor.uid} on node {candidate.node_name}"
                self._recorder.event(victim.pod, "Normal", "Preempted", message, component=preemptor.scheduler_name)

        victims = [victim for victim in candidate.victims if not victim.deleting]
        results = await asyncio.gather(*map(evict, victims), return_exceptions=True)
        errors = [result for result in results if isinstance(result, BaseException)]
        for error in errors:
            log.warning("preemption for %s: %s", preemptor.key, error_text(error))
        if errors:
            self._nominator.withdraw(preemptor.uid)
            self._queue.activate({preemptor.uid})

    def _report_failure(
        self,
        pod: PodInfo,
        reason: str,
        message: str,
        nominated: str | None = None,
        annotations: dict[str, str] | None = None,
    ) -> None:
        self._recorder.event(
            pod.pod, "Warning", "FailedScheduling", message, annotations=annotations, component=pod.scheduler_name
        )
        self._start_write(write_best_effort(self._writer.report_unscheduled, pod, reason, message, nominated))
