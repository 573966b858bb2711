"""Gives CPUs to pods when they are admitted, takes them back when they have ended, and moves everybody else off them."""

import asyncio
import logging
from collections.abc import Callable
from pathlib import Path

from minik8s.apimachinery.meta import Object
from minik8s.kubelet.admission import Rejection
from minik8s.kubelet.container import labels
from minik8s.kubelet.cpus import assignment, checkpoint, cpuset
from minik8s.kubelet.cpus.cpuset import CpuSet
from minik8s.kubelet.cri.api import LinuxResources, RuntimeService, RuntimeServiceError
from minik8s.kubelet.pleg.cache import PLEG

log = logging.getLogger(__name__)

_PERIOD = 10.0  # upstream's --cpu-manager-reconcile-period; changes of our own are spread at once


class CPUManager:
    """``active()``: the uids of all pods that hold resources here, or None as long as not all are known.

    Raises ValueError when the machine has not the CPUs that it should have, or had others before.
    """

    def __init__(
        self,
        runtime: RuntimeService,
        cache: PLEG,
        folder: Path,
        reserved: CpuSet,
        active: Callable[[], set[str] | None],
    ) -> None:
        self._runtime, self._cache, self._folder = runtime, cache, folder
        self._reserved, self._active = reserved, active
        self._cores = assignment.cores()
        if missing := reserved - self._cores.keys():
            raise ValueError(f"--reserved-cpus: there is no CPU {cpuset.write(missing)} here")
        self._assigned = checkpoint.load(folder, frozenset(self._cores), reserved)
        self._applied: dict[str, str] = {}  # what running containers were last told, by their ids
        self._changed = asyncio.Event()

    @property
    def _shared(self) -> CpuSet:
        return frozenset(self._cores) - checkpoint.taken_by(self._assigned)

    def of(self, uid: str, container: str) -> str:
        """Where a container runs, as the kernel writes it."""
        return cpuset.write(self._assigned.get(uid, {}).get(container) or self._shared)

    def admit(self, pod: Object) -> Rejection | None:
        self._release()
        uid = pod["metadata"]["uid"]
        if uid in self._assigned:
            return None
        try:
            found = assignment.assign(pod, self._shared - self._reserved, self._cores)
        except assignment.NotEnoughCPUs as error:
            return "UnexpectedAdmissionError", f"Allocate failed due to {error}, which is unexpected"
        if found:
            self._assigned[uid] = found
            self._save()
        return None

    def _release(self) -> None:
        active = self._active()
        gone = set() if active is None else self._assigned.keys() - active
        for uid in gone:
            del self._assigned[uid]
        if gone:
            self._save()

    def _save(self) -> None:
        self._changed.set()
        try:
            checkpoint.save(self._folder, self._shared, self._assigned)
        except OSError as error:
            log.error("a kubelet that starts will not know who has which CPUs: %s", error)

    async def run(self) -> None:
        """Never returns."""
        while True:
            self._changed.clear()
            self._release()
            await self._reconcile()
            try:
                async with asyncio.timeout(_PERIOD):
                    await self._changed.wait()
            except TimeoutError:
                pass

    async def _reconcile(self) -> None:
        running = self._cache.running()
        self._applied = {c.id: self._applied[c.id] for c in running if c.id in self._applied}
        for container in running:
            wanted = self.of(labels.pod_uid(container), labels.container_name(container))
            if self._applied.get(container.id) != wanted:
                try:
                    await self._runtime.update_container_resources(container.id, LinuxResources(cpuset_cpus=wanted))
                    self._applied[container.id] = wanted
                except RuntimeServiceError as error:
                    log.warning("container %s stays on other CPUs than %s: %s", container.id[:12], wanted, error)
