"""Periodically checks for node pressure and exceeded storage limits, and evicts pods.

Under pressure one pod is evicted at a time, since each eviction frees resources. Nodes that share a machine see the
same pressure.
"""

import asyncio
import logging
from collections.abc import Callable
from pathlib import Path

from minik8s.apimachinery.meta import Object
from minik8s.componentbase.world import current_world
from minik8s.kubelet.admission import Rejection
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.resources import qos_class
from minik8s.kubelet.cri.api import ContainerStats, RuntimeService, RuntimeServiceError
from minik8s.kubelet.eviction import _layers, limits, preemption, ranking
from minik8s.kubelet.images import gc
from minik8s.kubelet.images.gc import ImageGCManager
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.node import machine
from minik8s.kubelet.options import Options
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.pods.podworkers import PodWorkers
from minik8s.kubelet.stats import du
from minik8s.kubelet.status.manager import StatusManager
from minik8s.kubelet.thresholds import Observations, PressureTracker, Threshold

log = logging.getLogger(__name__)

EVICTED = "Evicted"
_IMMEDIATE_GRACE = 1  # seconds; upstream's grace for hard thresholds and limits
_MEMORY_TAINT = {"key": "node.kubernetes.io/memory-pressure", "effect": "NoSchedule"}


class EvictionManager:
    """Evicts pods and reports pressure conditions. Static and system-critical pods are never evicted.

    ``changed()`` runs when the node's pressure conditions change.
    """

    def __init__(
        self,
        options: Options,
        runtime: RuntimeService,
        cache: PLEG,
        layout: Layout,
        status_manager: StatusManager,
        images: ImageGCManager | None,
        is_static: Callable[[Object], bool],
        changed: Callable[[], None],
    ) -> None:
        self._options = options
        self._runtime = runtime
        self._cache = cache
        self._layout = layout
        self._images = images
        self._collected = 0.0
        self._status_manager = status_manager
        self._is_static = is_static
        self._changed = changed
        self.observe: Callable[[Path], Observations] = machine.observe  # tests replace it
        self._pressure = PressureTracker(options.thresholds, options.eviction_pressure_transition_period)
        self._last_evicted = ""  # pod UID

    def conditions(self) -> set[str]:
        """Return the pressure conditions that are true now, such as ``MemoryPressure``."""
        self._observe()
        return self._pressure.conditions

    def _observe(self) -> tuple[list[Threshold], Observations]:
        room = self.observe(self._layout.root)
        return self._pressure.synchronize(room, current_world().monotonic()), room

    def admit(self, pod: Object) -> Rejection | None:
        """Return why the node's pressure rules out admitting this pod, or None."""
        pressed = sorted(self._pressure.conditions)
        if not pressed or self._is_critical(pod):
            return None
        if pressed == ["MemoryPressure"] and (qos_class(pod) != "BestEffort" or _tolerates_memory_pressure(pod)):
            return None
        return EVICTED, f"The node had condition: [{' '.join(pressed)}]. "

    def _is_critical(self, pod: Object) -> bool:
        return spec.is_critical(pod) or self._is_static(pod)

    def preempt_for(self, pod: Object, node: Object, others: list[Object], workers: PodWorkers) -> bool:
        """If ``pod`` is critical (static or system-critical), terminate enough of the admitted pods ``others`` for it
        to fit. Return True if pods were preempted, in which case it may be admitted.
        """
        if not self._is_critical(pod):
            return False
        allocatable = (node.get("status") or {}).get("allocatable") or {}
        gone = preemption.victims(pod, allocatable, others, lambda other: not self._is_critical(other))
        for victim in gone:
            self._status_manager.set_disruption_condition(
                victim, "Pod was preempted by Kubelet to accommodate a critical pod."
            )
            workers.fail(victim, preemption.REASON, preemption.MESSAGE, _IMMEDIATE_GRACE)
        return bool(gone)

    # --- the loop -----------------------------------------------------------------------------------------------

    async def run(self, workers: PodWorkers) -> None:
        """Run evictions and image garbage collection until cancelled. The interval grows when measuring is slow."""
        while True:
            began = current_world().monotonic()
            try:
                await self.synchronize(workers)
                if self._images is not None and (not self._collected or began - self._collected >= gc.SECONDS):
                    self._collected = began
                    await self._images.collect()
            except (RuntimeServiceError, OSError) as error:  # includes TimeoutError
                log.warning("cannot measure pod resource usage: %s", error or type(error).__name__)
            took = current_world().monotonic() - began
            await asyncio.sleep(max(self._options.housekeeping_interval, 10 * took))

    async def synchronize(self, workers: PodWorkers) -> None:
        """Run one pass: update the pressure conditions, enforce storage limits, and evict at most one pod for pressure."""
        before = self._pressure.conditions
        due, room = self._observe()
        if self._pressure.conditions != before:
            self._changed()
        pods = [pod for pod in workers.pods() if not spec.is_terminal(pod) and not spec.is_deleting(pod)]
        if await self._evict_over_limits(pods, workers) or not due or self._cache.pod(self._last_evicted).running:
            return
        threshold = due[0]
        log.warning("the node is low on %s (%s)", threshold.resource, threshold.signal)
        if threshold.condition == "DiskPressure" and self._images is not None and await self._images.free_all():
            return  # that may be enough; the next pass checks
        uses = await self._uses(pods, threshold.resource)
        for pod in ranking.ranked(pods, threshold.resource, uses):
            if not self._is_critical(pod):
                message = ranking.message(pod, threshold, room, uses.get(pod["metadata"]["uid"], {}))
                self._status_manager.set_disruption_condition(pod, message)
                self._evict(workers, pod, message, self._grace(pod, threshold))
                return
        log.error("no evictable pod found")

    async def _evict_over_limits(self, pods: list[Object], workers: PodWorkers) -> bool:
        """Evict the pods that exceed their ephemeral storage limits, and return whether there were any."""
        limited = [pod for pod in pods if limits.is_limited(pod)]
        if not limited:
            return False
        volumes, containers = await self._on_disk(limited)
        await self._add_layers(containers, [pod for pod in limited if _layers.are_limited(pod)])
        gone = False
        for pod in limited:
            uid = pod["metadata"]["uid"]
            if not self._is_critical(pod) and (message := limits.exceeded(pod, volumes[uid], containers[uid])):
                self._evict(workers, pod, message, _IMMEDIATE_GRACE)
                gone = True
        return gone

    def _grace(self, pod: Object, threshold: Threshold) -> int:
        if threshold.grace is None:
            return _IMMEDIATE_GRACE
        return min(spec.termination_grace(pod), max(_IMMEDIATE_GRACE, self._options.eviction_max_pod_grace_period))

    def _evict(self, workers: PodWorkers, pod: Object, message: str, grace: int) -> None:
        log.warning("%s is evicted: %s", spec.full_name(pod), message)
        self._last_evicted = pod["metadata"]["uid"]
        workers.fail(pod, EVICTED, message, grace)

    # --- measuring ----------------------------------------------------------------------------------------------

    async def _uses(self, pods: list[Object], resource: str) -> dict[str, ranking.Use]:
        """Return each pod's usage of a resource by UID, omitting pods without measurements."""
        if resource in ("ephemeral-storage", "inodes"):
            volumes, containers = await self._on_disk(pods, inodes=resource == "inodes")
            await self._add_layers(containers, pods, inodes=resource == "inodes")
            return {uid: {**containers[uid], "": sum(volumes[uid].values())} for uid in volumes}
        found: dict[str, ranking.Use] = {}
        stats = await self._stats()
        for pod in pods:
            uid = pod["metadata"]["uid"]
            seen = [s for c in self._cache.pod(uid).running if (s := stats.get(c.id)) is not None]
            if seen:
                memory = resource == "memory"
                found[uid] = {s.name: s.memory_working_set_bytes if memory else s.processes for s in seen}
        return found

    async def _stats(self) -> dict[str, ContainerStats]:
        return {stats.id: stats for stats in await self._runtime.list_container_stats()}

    async def _on_disk(
        self, pods: list[Object], *, inodes: bool = False
    ) -> tuple[dict[str, dict[str, int]], dict[str, dict[str, int]]]:
        """Measure the pods' disk usage in bytes, or in inodes with ``inodes``. Return two mappings:

        - pod UID -> volume name -> usage of that emptyDir volume;
        - pod UID -> container name -> usage of that container's logs.
        """
        places = []
        for pod in pods:
            of = pod["metadata"]
            uid = of["uid"]
            logs = self._layout.pod_logs(of["namespace"], of["name"], of["uid"])
            places += [(uid, 0, name, self._layout.volume(uid, "empty-dir", name)) for name in limits.empty_dirs(pod)]
            places += [(uid, 1, container["name"], logs / container["name"]) for container in spec.every_container(pod)]
        sizes = await du.used([place for *_, place in places if place.exists()], inodes=inodes)
        found: tuple[dict[str, dict[str, int]], ...] = tuple({p["metadata"]["uid"]: {} for p in pods} for _ in range(2))
        for uid, which, name, place in places:
            found[which][uid][name] = sizes.get(place, 0)
        return found[0], found[1]

    async def _add_layers(self, usage: dict[str, dict[str, int]], pods: list[Object], *, inodes: bool = False) -> None:
        """Add the writable layers of the pods' running containers to ``usage``, by pod UID and container name."""
        uids = [pod["metadata"]["uid"] for pod in pods]
        running = {c.id: (uid, c.metadata.name) for uid in uids for c in self._cache.pod(uid).running}
        for id, size in (await _layers.used(self._runtime, running, inodes=inodes)).items():
            uid, name = running[id]
            usage[uid][name] = usage[uid].get(name, 0) + size


def _tolerates_memory_pressure(pod: Object) -> bool:
    from minik8s.apimachinery.tolerations import matching

    return bool(matching(pod["spec"].get("tolerations") or [], _MEMORY_TAINT))
