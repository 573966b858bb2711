"""Periodically checks for node pressure and exceeded storage limits, and evicts pods.

Under pressure one pod is evicted at a time, since each eviction frees resources. Nodes that share a machine see the
same pressure.
"""

import asyncio
import logging
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

from minik8s.api.pod import is_terminal
from minik8s.api.tolerations import matching
from minik8s.apimachinery import v1
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.admission import Rejection
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.resources import qos_class
from minik8s.kubelet.criapi import ContainerState, RuntimeService
from minik8s.kubelet.events import RecordNodeEvent
from minik8s.kubelet.eviction import layers, limits, preemption, ranking
from minik8s.kubelet.images import gc
from minik8s.kubelet.images.gc import ImageGCManager
from minik8s.kubelet.kuberuntime.stopper import remove_container
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.metrics import operations
from minik8s.kubelet.node import machine
from minik8s.kubelet.options import Options
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.pods.podworkers import PodWorkers
from minik8s.kubelet.status.manager import StatusManager
from minik8s.kubelet.thresholds import Observations, PressureTracker, Threshold
from minik8s.util.errors import error_text
from minik8s.util.host import du
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

EVICTED = "Evicted"
_IMMEDIATE_GRACE = 1  # seconds; upstream's grace for hard thresholds and limits
_MEMORY_TAINT = {"key": "node.kubernetes.io/memory-pressure", "effect": "NoSchedule"}
_CLEANUP_SECONDS = 30  # how long the next eviction waits for the last pod to be cleaned up
_PAUSE_FACTOR = 10  # the pause between passes is at least this many times the length of a pass


class _DiskUsage(NamedTuple):
    """One pod's disk usage, in bytes or inodes."""

    volumes: dict[str, int]  # by emptyDir name
    containers: dict[str, int]  # by container name: its logs, and its writable layer once that is added
    files: int  # /etc/hosts and the termination messages, which containers can write

    def of_node_disk(self, pod: v1.Pod) -> ranking.Use:
        """Return the usage for ranking, which leaves out the volumes in memory."""
        sources = limits.empty_dirs(pod)
        on_disk = sum(size for name, size in self.volumes.items() if not sources[name].get("medium"))
        return {**self.containers, "": on_disk + self.files}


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
        is_static: Callable[[v1.Pod], bool],
        changed: Callable[[], None],
        record_node_event: RecordNodeEvent = lambda type_, reason, message: None,
    ) -> None:
        self._options = options
        self._runtime = runtime
        self._cache = cache
        self._layout = layout
        self._images = images
        self._last_image_gc = 0.0
        self._status_manager = status_manager
        self._is_static = is_static
        self._changed = changed
        self._record_node_event = record_node_event
        self.observe: Callable[[Path], Observations] = machine.observe  # tests replace it
        self._pressure = PressureTracker(options.thresholds, options.eviction_pressure_transition_period)
        self._last_evicted = ""  # pod UID
        self._cleanup_deadline = 0.0

    def conditions(self) -> set[str]:
        """Return the pressure conditions that are true now, such as ``MemoryPressure``."""
        self._observe()
        return self._pressure.conditions

    def _observe(self) -> tuple[list[Threshold], Observations]:
        """Measure the node and update its conditions. Return the thresholds that are due, and the measurements."""
        observations = self.observe(self._layout.root)
        return self._pressure.synchronize(observations, current_world().monotonic()), observations

    def admit(self, pod: v1.Pod) -> Rejection | None:
        """Return why the node's pressure rules out admitting this pod, or None."""
        conditions = sorted(self._pressure.conditions)
        if not conditions or self._is_critical(pod):
            return None
        if conditions == ["MemoryPressure"] and (qos_class(pod) != "BestEffort" or _tolerates_memory_pressure(pod)):
            return None
        return EVICTED, f"The node had condition: [{' '.join(conditions)}]. "

    def _is_critical(self, pod: v1.Pod) -> bool:
        return spec.is_critical(pod) or self._is_static(pod)

    def preempt_for(self, pod: v1.Pod, node: v1.Node, others: list[v1.Pod], workers: PodWorkers) -> bool:
        """If ``pod`` is critical (static or system-critical), terminate enough of the admitted pods ``others`` for it
        to fit. Return True if pods were preempted, in which case it may be admitted.
        """
        if not self._is_critical(pod):
            return False
        allocatable = (node.get("status") or {}).get("allocatable") or {}
        victims = preemption.victims(pod, allocatable, others, partial(self._may_preempt, pod))
        for victim in victims:
            self._status_manager.set_disruption_condition(
                victim, "Pod was preempted by Kubelet to accommodate a critical pod."
            )
            workers.fail(victim, preemption.REASON, preemption.MESSAGE, spec.termination_grace(victim))
        return bool(victims)

    def _may_preempt(self, critical: v1.Pod, other: v1.Pod) -> bool:
        """Return whether a critical pod may preempt ``other``. Of two critical pods, the higher priority wins."""
        if not self._is_critical(other):
            return True
        priority = critical["spec"].get("priority")
        other_priority = other["spec"].get("priority")
        return priority is not None and other_priority is not None and priority > other_priority

    # --- the loop -----------------------------------------------------------------------------------------------

    async def run(self, workers: PodWorkers) -> None:
        """Run evictions and image garbage collection until cancelled. The interval grows when measuring is slow."""
        while True:
            started = current_world().monotonic()
            try:
                await self.synchronize(workers)
                await self._collect_images_if_due(started)
            except (RuntimeServiceError, OSError) as error:  # includes TimeoutError
                log.warning("cannot measure pod resource usage: %s", error_text(error))
            elapsed = current_world().monotonic() - started
            await asyncio.sleep(max(self._options.housekeeping_interval, _PAUSE_FACTOR * elapsed))

    async def _collect_images_if_due(self, now: float) -> None:
        is_due = not self._last_image_gc or now - self._last_image_gc >= gc.SECONDS
        if self._images is not None and is_due:
            self._last_image_gc = now
            await self._images.collect()

    async def synchronize(self, workers: PodWorkers) -> None:
        """Update the pressure conditions, enforce storage limits, and evict at most one pod for pressure."""
        previous_conditions = self._pressure.conditions
        due_thresholds, observations = self._observe()
        if self._pressure.conditions != previous_conditions:
            self._changed()

        pods = [pod for pod in workers.pods() if self._is_active(pod)]
        if await self._evict_over_limits(pods, workers):
            return
        if due_thresholds and not self._is_stopping(workers):
            await self._relieve_pressure(due_thresholds[0], observations, pods, workers)

    def _is_active(self, pod: v1.Pod) -> bool:
        """Return whether evicting the pod could free anything. For a deleted one, it cuts the grace period short."""
        if spec.is_deleting(pod):
            return bool(self._cache.pod(pod["metadata"]["uid"]).running)
        return not is_terminal(pod)

    def _is_stopping(self, workers: PodWorkers) -> bool:
        """Return whether the last evicted pod has yet to end. Once its containers have, it gets a limited time."""
        if self._cache.pod(self._last_evicted).running:
            return True
        is_recent = current_world().monotonic() < self._cleanup_deadline
        return is_recent and any(
            pod["metadata"]["uid"] == self._last_evicted and not is_terminal(pod) for pod in workers.pods()
        )

    async def _relieve_pressure(
        self, threshold: Threshold, observations: Observations, pods: list[v1.Pod], workers: PodWorkers
    ) -> None:
        """Remove dead containers or unused images if that can help; otherwise evict the first-ranked pod that is not
        critical.
        """
        log.warning("the node is low on %s (%s)", threshold.resource, threshold.signal)
        self._record_node_event("Warning", "EvictionThresholdMet", f"Attempting to reclaim {threshold.resource}")
        if threshold.condition == "DiskPressure":
            if await self._remove_dead_containers(workers) or (self._images and await self._images.free_all()):
                return  # that may be enough; the next pass checks
            due_thresholds, observations = self._observe()
            if threshold not in due_thresholds:
                return  # another node of this machine has freed the disk

        usage = await self._usage_by_pod(pods, threshold.resource)
        for pod in ranking.ranked(pods, threshold.resource, usage):
            if not self._is_critical(pod):
                message = ranking.message(pod, threshold, observations, usage.get(pod["metadata"]["uid"], {}))
                self._status_manager.set_disruption_condition(pod, message)
                self._evict(workers, pod, threshold.signal, message, self._grace_period(pod, threshold))
                return
        log.error("no evictable pod found")

    async def _remove_dead_containers(self, workers: PodWorkers) -> bool:
        """Remove the containers of finished pods, and return whether any went.

        Until then an evicted pod keeps its writable layers and logs, so its eviction frees nothing.
        """
        finished = [pod["metadata"]["uid"] for pod in workers.pods() if is_terminal(pod)]
        containers = [container for uid in finished for container in self._cache.pod(uid).containers]
        removed = False
        for container in containers:
            if container.state is ContainerState.EXITED:
                try:
                    await remove_container(self._runtime, self._cache, self._layout, container)
                    removed = True
                except RuntimeServiceError as error:
                    log.warning("cannot remove dead container %s: %s", container.id[:12], error)
        return removed

    async def _evict_over_limits(self, pods: list[v1.Pod], workers: PodWorkers) -> bool:
        """Evict the pods that exceed their ephemeral storage limits, and return whether there were any."""
        limited = [pod for pod in pods if limits.is_limited(pod)]
        if not limited:
            return False
        usage = await self._measure_disk(limited)
        await self._add_layer_usage(usage, [pod for pod in limited if layers.are_limited(pod)])

        evicted = False
        for pod in limited:
            if self._is_critical(pod):
                continue
            pod_usage = usage[pod["metadata"]["uid"]]
            signal, message = limits.violation(pod, pod_usage.volumes, pod_usage.containers, pod_usage.files)
            if signal:
                self._evict(workers, pod, signal, message, _IMMEDIATE_GRACE)
                evicted = True
        return evicted

    def _grace_period(self, pod: v1.Pod, threshold: Threshold) -> int:
        """Return the seconds that an evicted pod gets to terminate. Only a soft threshold honours the pod's own."""
        if not threshold.grace:
            return _IMMEDIATE_GRACE
        return min(spec.termination_grace(pod), max(_IMMEDIATE_GRACE, self._options.eviction_max_pod_grace_period))

    def _evict(self, workers: PodWorkers, pod: v1.Pod, signal: str, message: str, grace: int) -> None:
        log.warning("%s is evicted: %s", spec.full_name(pod), message)
        self._last_evicted = pod["metadata"]["uid"]
        self._cleanup_deadline = current_world().monotonic() + grace + _CLEANUP_SECONDS
        if workers.fail(pod, EVICTED, message, grace):
            operations().evictions[signal] += 1

    # --- measuring ----------------------------------------------------------------------------------------------

    async def _usage_by_pod(self, pods: list[v1.Pod], resource: str) -> dict[str, ranking.Use]:
        """Return each pod's usage of a resource by UID, omitting pods without measurements."""
        if resource in ("ephemeral-storage", "inodes"):
            inodes = resource == "inodes"
            disk = await self._measure_disk(pods, inodes=inodes)
            await self._add_layer_usage(disk, pods, inodes=inodes)
            return {pod["metadata"]["uid"]: disk[pod["metadata"]["uid"]].of_node_disk(pod) for pod in pods}

        usage: dict[str, ranking.Use] = {}
        stats_by_id = {stats.id: stats for stats in await self._runtime.list_container_stats()}
        is_memory = resource == "memory"
        for pod in pods:
            uid = pod["metadata"]["uid"]
            measured = [stats_by_id[c.id] for c in self._cache.pod(uid).running if c.id in stats_by_id]
            if measured:
                usage[uid] = {s.name: s.memory_working_set_bytes if is_memory else s.processes for s in measured}
        return usage

    async def _measure_disk(self, pods: list[v1.Pod], *, inodes: bool = False) -> dict[str, _DiskUsage]:
        """Return the usage of each pod's emptyDir volumes, logs and mounted files by UID, in bytes or in inodes."""
        volume_dirs = {pod["metadata"]["uid"]: self._volume_dirs(pod) for pod in pods}
        log_dirs = {pod["metadata"]["uid"]: self._log_dirs(pod) for pod in pods}
        files = {pod["metadata"]["uid"]: self._mounted_files(pod) for pod in pods}
        paths: list[Path] = []
        for uid in volume_dirs:
            paths += [*volume_dirs[uid].values(), *log_dirs[uid].values(), *files[uid]]
        sizes = await du.used([path for path in paths if path.exists()], inodes=inodes)

        def sizes_by_name(directories: dict[str, Path]) -> dict[str, int]:
            return {name: sizes.get(path, 0) for name, path in directories.items()}

        def usage(uid: str) -> _DiskUsage:
            of_files = sum(sizes.get(path, 0) for path in files[uid])
            return _DiskUsage(sizes_by_name(volume_dirs[uid]), sizes_by_name(log_dirs[uid]), of_files)

        return {uid: usage(uid) for uid in volume_dirs}

    def _mounted_files(self, pod: v1.Pod) -> list[Path]:
        uid = pod["metadata"]["uid"]
        messages = [self._layout.container(uid, container["name"]) for container in spec.every_container(pod)]
        return [self._layout.etc_hosts(uid), *messages]

    def _volume_dirs(self, pod: v1.Pod) -> dict[str, Path]:
        uid = pod["metadata"]["uid"]
        return {name: self._layout.volume(uid, "empty-dir", name) for name in limits.empty_dirs(pod)}

    def _log_dirs(self, pod: v1.Pod) -> dict[str, Path]:
        meta = pod["metadata"]
        logs = self._layout.pod_logs(meta["namespace"], meta["name"], meta["uid"])
        return {container["name"]: logs / container["name"] for container in spec.every_container(pod)}

    async def _add_layer_usage(self, usage: dict[str, _DiskUsage], pods: list[v1.Pod], *, inodes: bool = False) -> None:
        """Add the writable layers of the pods' running containers to ``usage``."""
        owners: dict[str, tuple[str, str]] = {}  # container ID -> pod UID and container name
        for pod in pods:
            uid = pod["metadata"]["uid"]
            for container in self._cache.pod(uid).running:
                owners[container.id] = (uid, container.metadata.name)

        sizes = await layers.used(self._runtime, owners, inodes=inodes)
        for container_id, size in sizes.items():
            uid, name = owners[container_id]
            containers = usage[uid].containers
            containers[name] = containers.get(name, 0) + size


def _tolerates_memory_pressure(pod: v1.Pod) -> bool:
    return bool(matching(pod["spec"].get("tolerations") or [], _MEMORY_TAINT))
