"""Assigns exclusive CPUs at admission, releases them when pods end, and keeps other containers off them."""

import asyncio
import logging
from collections.abc import Callable
from pathlib import Path

from minik8s.apimachinery import v1
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.admission import Rejection
from minik8s.kubelet.cm.cpus import assignment, checkpoint, cpuset
from minik8s.kubelet.cm.cpus.cpuset import CpuSet
from minik8s.kubelet.container import labels
from minik8s.kubelet.criapi import LinuxResources, RuntimeService
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.util import wait

log = logging.getLogger(__name__)

_PERIOD = 10.0  # upstream's --cpu-manager-reconcile-period; our own changes are applied at once


class CPUManager:
    """Implements the static CPU policy.

    ``active()`` returns the UIDs of all pods that hold resources, or None until all are known. The constructor
    raises ValueError if a reserved CPU does not exist or the checkpoint does not match the machine.
    """

    def __init__(
        self,
        runtime: RuntimeService,
        cache: PLEG,
        folder: Path,
        reserved: CpuSet,
        active: Callable[[], set[str] | None],
    ) -> None:
        self._runtime = runtime
        self._cache = cache
        self._folder = folder
        self._reserved = reserved
        self._active = active
        self._cores = assignment.cores()
        if missing := reserved - self._cores.keys():
            raise ValueError(f"--reserved-cpus: there is no CPU {cpuset.write(missing)} here")
        self._assigned = checkpoint.load(folder, frozenset(self._cores), reserved)
        self._applied: dict[str, str] = {}  # container ID -> the cpuset last applied to it
        self._changed = asyncio.Event()

    @property
    def _shared(self) -> CpuSet:
        return frozenset(self._cores) - checkpoint.taken_by(self._assigned)

    @property
    def allocatable(self) -> CpuSet:
        return frozenset(self._cores) - self._reserved

    def exclusive(self, uid: str, container: str) -> CpuSet:
        return self._assigned.get(uid, {}).get(container, frozenset())

    def cpuset_for(self, uid: str, container: str) -> str:
        """Return the CPUs that a container may run on, in the kernel's list format."""
        return cpuset.write(self.exclusive(uid, container) or self._shared)

    def admit(self, pod: v1.Pod) -> Rejection | None:
        """Assign the pod's exclusive CPUs, or return a rejection if too few are free."""
        self._release_ended_pods()
        uid = pod["metadata"]["uid"]
        if uid in self._assigned:
            return None
        try:
            exclusive = assignment.assign(pod, self._shared - self._reserved, self._cores)
        except assignment.NotEnoughCPUs as error:
            return "UnexpectedAdmissionError", f"Allocate failed due to {error}, which is unexpected"
        if exclusive:
            self._assigned[uid] = exclusive
            self._save()
        return None

    def _release_ended_pods(self) -> None:
        active = self._active()
        ended = set() if active is None else self._assigned.keys() - active
        for uid in ended:
            del self._assigned[uid]
        if ended:
            self._save()

    def _save(self) -> None:
        self._changed.set()
        try:
            checkpoint.save(self._folder, self._shared, self._assigned)
        except OSError as error:
            log.error("cannot write the CPU manager checkpoint: %s", error)

    async def run(self) -> None:
        """Reconcile the containers' cpusets, periodically and after each change, until cancelled."""
        while True:
            self._changed.clear()
            self._release_ended_pods()
            await self._reconcile()
            await wait.for_event(self._changed, _PERIOD)

    async def _reconcile(self) -> None:
        running = self._cache.running()
        self._applied = {c.id: self._applied[c.id] for c in running if c.id in self._applied}
        for container in running:
            cpus = self.cpuset_for(labels.pod_uid(container), labels.container_name(container))
            if self._applied.get(container.id) != cpus:
                try:
                    await self._runtime.update_container_resources(container.id, LinuxResources(cpuset_cpus=cpus))
                    self._applied[container.id] = cpus
                except RuntimeServiceError as error:
                    log.warning("cannot move container %s to CPUs %s: %s", container.id[:12], cpus, error)
