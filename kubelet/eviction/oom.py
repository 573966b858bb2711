"""Kills a container that exceeds its memory limit, on a node where no cgroup does that.

Anonymous memory counts, as do open memfds and shared memory that is mapped for writing. A cgroup would reclaim
the file cache.
The files of a pod's tmpfs count against the limit of the whole pod, since no sample tells who wrote them.
Usage is sampled, so a short peak goes unnoticed.
The native runtime lets programs read the limit (:mod:`kubelet.cri.native.limitview`).
"""

import asyncio
import logging
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from minik8s.apimachinery import quantity, v1
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import migrations
from minik8s.kubelet.container import labels, resources
from minik8s.kubelet.cri.native import usage
from minik8s.kubelet.criapi import ContainerStatus, ProcessLookup, RuntimeFeatures, RuntimeService
from minik8s.kubelet.eviction import memoryfiles
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.pleg import endings
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.volumes.memory import pod_memory_limit

log = logging.getLogger(__name__)

_MIN_PERIOD_SECONDS = 0.5
_MAX_PERIOD_SECONDS = 5.0
_CPU_SHARE = 0.005  # the period grows until sampling takes no more of a CPU
_CONFIRM_SECONDS = 0.1


def is_needed(features: RuntimeFeatures) -> bool:
    return "memory" in features.unenforced_limits


def added_to(features: RuntimeFeatures) -> RuntimeFeatures:
    """Return what a node with this runtime can do, given that it has an :class:`OomKiller` where that is needed."""
    if not is_needed(features):
        return features
    return replace(
        features,
        unenforced_limits=tuple(name for name in features.unenforced_limits if name != "memory"),
        unenforced_pod_limits=tuple(name for name in features.unenforced_pod_limits if name != "memory"),
    )


class _Budget(NamedTuple):
    """The bytes that these containers of a pod may use together."""

    pod: v1.Pod
    limit: int
    containers: list[ContainerStatus]
    with_files: bool = False  # whether the pod's files in memory count too


class OomKiller:
    """Enforces the memory limits of ``pods()``, whose statuses have the resources that their containers have now."""

    def __init__(self, runtime: RuntimeService, cache: PLEG, layout: Layout, pods: Callable[[], list[v1.Pod]]) -> None:
        self._runtime = runtime
        self._cache = cache
        self._layout = layout
        self._pods = pods
        self._pids: dict[str, int] = {}  # by container id

    async def run(self) -> None:
        """Check the limits periodically, until cancelled."""
        while True:
            started = time.process_time()
            try:
                await self.check()
            except (RuntimeServiceError, OSError) as error:
                log.warning("cannot check memory limits: %s", error)
            period = (time.process_time() - started) / _CPU_SHARE
            await asyncio.sleep(min(max(period, _MIN_PERIOD_SECONDS), _MAX_PERIOD_SECONDS))

    async def check(self) -> None:
        """Kill each container that exceeds its limit, and the largest of each pod that exceeds its own."""
        budgets = self._budgets()
        ids = {container.id for budget in budgets for container in budget.containers}
        self._pids = {id: self._pids.get(id) or await self._pid(id) for id in ids}
        for budget in budgets:
            if self._may_exceed(budget) and (victim := await self._victim(budget)):
                await self._kill(victim)

    async def _pid(self, container_id: str) -> int:
        assert isinstance(self._runtime, ProcessLookup)
        return await self._runtime.container_pid(container_id)

    def _budgets(self) -> list[_Budget]:
        """Return the limits of running containers, each pod's last. Those that an earlier release started have none."""
        running = defaultdict(list)
        exempt = set()
        for container in self._cache.running():
            if migrations.is_memory_limited(container):
                running[labels.pod_uid(container)].append(container)
            else:
                exempt.add(labels.pod_uid(container))
        budgets = []
        for pod in self._pods() if running else ():
            containers = running[pod["metadata"]["uid"]]
            own = [_Budget(pod, _limit(pod, container), [container]) for container in containers]
            budgets += own
            budgets.append(_Budget(pod, resources.pod_level_limits(pod).get("memory", 0), containers))
            if containers and pod["metadata"]["uid"] not in exempt:
                budgets.append(_Budget(pod, _whole_limit(pod, own), containers, with_files=True))
        return [budget for budget in budgets if budget.limit and budget.containers]

    def _processes(self, container: ContainerStatus) -> list[int]:
        pid = self._pids[container.id]
        return usage.processes(pid) if pid else []

    def _may_exceed(self, budget: _Budget) -> bool:
        """Compare the limit with a sum that is cheap, but counts a page for each of the forks that share it."""
        files = sum(self._files(budget).values())
        if budget.with_files and not files:  # the other budgets decide
            return False
        pids = [pid for container in budget.containers for pid in self._processes(container)]
        return usage.upper_bound(pids) + files > budget.limit

    def _files(self, budget: _Budget) -> dict[int, int]:
        if not budget.with_files:
            return {}
        pids = {labels.container_name(each): self._pids[each.id] for each in budget.containers}
        return memoryfiles.sizes(budget.pod, self._layout, pids)

    async def _victim(self, budget: _Budget) -> ContainerStatus | None:
        """Return the largest container if two samples show that the budget is exceeded.

        Each process counts with its smaller sample. A fork or an exit during one sample can count a page twice, and
        so does a child of ``vfork`` until its ``exec``.
        """
        first, first_files = await self._sample(budget)
        if sum(sum(sizes.values()) for sizes in first) + first_files <= budget.limit:
            return None
        await asyncio.sleep(_CONFIRM_SECONDS)
        second, second_files = await self._sample(budget)
        pairs = zip(first, second, strict=True)
        totals = [sum(min(size, earlier.get(pid, 0)) for pid, size in later.items()) for earlier, later in pairs]
        current = [(each.limit, each.containers) for each in self._budgets()]
        is_current = (budget.limit, budget.containers) in current  # a resize may have raised the limit
        is_exceeded = sum(totals) + min(first_files, second_files) > budget.limit
        return budget.containers[totals.index(max(totals))] if is_current and is_exceeded else None

    async def _sample(self, budget: _Budget) -> tuple[list[dict[int, int]], int]:
        """Return the bytes of each container's processes, and those of the pod's files."""

        def measure() -> tuple[list[dict[int, int]], int]:
            files = self._files(budget)
            return usage.charged([self._processes(each) for each in budget.containers], files), sum(files.values())

        return await asyncio.to_thread(measure)

    async def _kill(self, container: ContainerStatus) -> None:
        log.info("killing container %s, which exceeds a memory limit", container.id[:12])
        endings.record_oom_kill(self._layout, container)
        await self._runtime.stop_container(container.id, 0)
        await self._cache.refresh(container.pod_sandbox_id, container.id)


def _whole_limit(pod: v1.Pod, own: list[_Budget]) -> int:
    """Return the limit that a pod's cgroup would have, or 0. ``own`` are its containers', which a resize sets later."""
    limit = pod_memory_limit(pod)
    if not limit or resources.pod_level_limits(pod).get("memory"):
        return limit
    return max(limit, sum(budget.limit for budget in own))


def _limit(pod: v1.Pod, container: ContainerStatus) -> int:
    """Return a container's own memory limit after any resize; 0 if it has none, or has no status yet."""
    status = pod.get("status") or {}
    for entry in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        if entry.get("containerID", "").endswith(container.id):
            return quantity.value(((entry.get("resources") or {}).get("limits") or {}).get("memory", "0"))
    return 0
