"""The pod lifecycle event generator (PLEG): a cache of the runtime's sandboxes and containers.

Each runtime event refreshes one entry, and a slow relist catches missed events. Every change wakes the pod's worker.
"""

import asyncio
import logging
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from minik8s.api.endedby import EndedBy
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import migrations
from minik8s.kubelet.container.labels import pod_uid
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.criapi import (
    ContainerState,
    ContainerStatus,
    NotFound,
    PodSandboxStatus,
    RuntimeService,
    SandboxState,
)
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.metrics import operations
from minik8s.kubelet.pleg import endings, termination
from minik8s.util import retry
from minik8s.util.backoff import Backoff
from minik8s.util.retrylog import RetryLog

log = logging.getLogger(__name__)

RELIST_SECONDS = 30.0
_FIRST_RELIST_RETRY = Backoff(0.2, cap=5.0)
_LAST_OWN_EXIT_CODE = 128  # a higher one means that a signal ended the process
_STATE_ORDER = {
    ContainerState.CREATED: 0,
    ContainerState.UNKNOWN: 1,
    ContainerState.RUNNING: 1,
    ContainerState.EXITED: 2,
}


def _recency(container: ContainerStatus) -> tuple[int, bool, int]:
    """Order the runs of a container by their attempt, because the wall clock may have been set back between two."""
    return container.metadata.attempt, container.state is ContainerState.RUNNING, container.created_at


class PLEG:
    """Caches runtime state by pod, and calls ``on_change(uid)`` when a pod's sandboxes or containers change."""

    def __init__(
        self, runtime: RuntimeService, layout: Layout, node_ips: list[str], on_change: Callable[[str], None]
    ) -> None:
        self._runtime = runtime
        self._layout = layout
        self._node_ips = node_ips
        self._on_change = on_change
        self._sandboxes: dict[str, PodSandboxStatus] = {}
        self._containers: dict[str, ContainerStatus] = {}
        self._ids: dict[str, set[str]] = {}  # pod uid -> ids of its sandboxes and containers
        self._creating: set[str] = set()  # the uids of pods whose sandbox is being created
        self.relisted = 0.0  # loop time of the last successful relist, for the node's health check

    # --- reading ------------------------------------------------------------------------------------------------

    def pod(self, uid: str) -> ObservedPod:
        ids = self._ids.get(uid, ())
        sandboxes = [self._sandboxes[id] for id in ids if id in self._sandboxes]
        containers = [self._containers[id] for id in ids if id in self._containers]
        sandboxes.sort(key=lambda s: (s.metadata.attempt, s.created_at), reverse=True)
        containers.sort(key=_recency, reverse=True)
        return ObservedPod(uid, sandboxes, containers)

    def ips(self, uid: str) -> list[str]:
        """Return the pod's IPs, or the node's if it has none yet or uses the host network."""
        return self.pod(uid).ips or self._node_ips

    def pods(self) -> set[str]:
        """Return the UIDs of all pods that have a sandbox or container."""
        return set(self._ids)

    def container(self, container_id: str) -> ContainerStatus | None:
        return self._containers.get(container_id)

    def running(self) -> list[ContainerStatus]:
        return [c for c in self._containers.values() if c.state is ContainerState.RUNNING]

    # --- refreshing

    @contextmanager
    def creating_sandbox(self, uid: str) -> Iterator[None]:
        """Ignore a pod's sandbox while the block creates it, unless it has its addresses. Refresh it afterwards."""
        self._creating.add(uid)
        try:
            yield
        finally:
            self._creating.discard(uid)

    async def refresh(self, sandbox_id: str, container_id: str = "") -> None:
        """Refresh the cached status of a container if one is given, else of the sandbox."""
        if container_id and container_id != sandbox_id:
            await self._refresh_container(container_id)
        else:
            await self._refresh_sandbox(sandbox_id)

    async def _refresh_sandbox(self, sandbox_id: str) -> None:
        previous = self._sandboxes.get(sandbox_id)
        creating = set(self._creating)
        try:
            status = await self._runtime.pod_sandbox_status(sandbox_id)
        except NotFound:
            # Another task may have removed the entry while we waited.
            if previous is not None and sandbox_id in self._sandboxes:
                self.forget_sandbox(sandbox_id)
                self._on_change(pod_uid(previous))
            return
        if status.state is SandboxState.READY and not status.ips:
            # It would pass for one on the node's network. But Docker's also runs before and after it is attached.
            if pod_uid(status) in creating | self._creating:
                return
            status = replace(status, ips=self._sandboxes.get(sandbox_id, status).ips)
        if len(status.ips) > 1 and not migrations.is_exempt(status):  # the node's first family comes first
            is_ipv6 = ":" in self._node_ips[0]
            status = replace(status, ips=sorted(status.ips, key=lambda ip: (":" in ip) != is_ipv6))
        self._sandboxes[sandbox_id] = status
        self._ids.setdefault(pod_uid(status), set()).add(sandbox_id)
        if previous is None or previous.state is not status.state or previous.ips != status.ips:
            self._on_change(pod_uid(status))

    async def _refresh_container(self, container_id: str) -> None:
        """Fetch a container's status into the cache. On its exit, also find who ended it, and with what message."""
        previous = self._containers.get(container_id)
        try:
            status = await self._runtime.container_status(container_id)
        except NotFound:
            if previous is not None and container_id in self._containers:
                self.forget_container(container_id)
                self._on_change(pod_uid(previous))
            return
        previous = self._containers.get(container_id)
        if previous is not None and _STATE_ORDER[status.state] < _STATE_ORDER[previous.state]:
            return  # a stale response: container states never go backwards
        if endings.was_oom_killed(self._layout, status):
            status.reason = "OOMKilled"
        if status.state is ContainerState.EXITED and (previous is None or previous.state is not ContainerState.EXITED):
            if self._layout.on_disk:
                status.ended_by = await self._who_ended(status)
                status.message = await asyncio.to_thread(termination.message, self._layout, status)
        elif previous is not None and status.state is ContainerState.EXITED:
            status.message = previous.message
            status.ended_by = previous.ended_by
        elif previous is None and status.state is ContainerState.RUNNING:
            endings.forget(self._layout, status)  # it may have outlived an earlier kubelet's attempt to stop it
        self._containers[container_id] = status
        self._ids.setdefault(pod_uid(status), set()).add(container_id)
        if previous is None or previous.state is not status.state:
            self._on_change(pod_uid(status))

    async def _who_ended(self, container: ContainerStatus) -> EndedBy:
        """Return who ended an exited container.

        If the kubelet did not, it was the program, unless the sandbox has ended too. That is recorded now, because the
        sandbox may stop later for other reasons.
        """
        if recorded := endings.read(self._layout, container):
            return recorded
        sandbox = self._sandboxes.get(container.pod_sandbox_id)
        if sandbox is None or container.exit_code > _LAST_OWN_EXIT_CODE:  # the sandbox's event may still be on its way
            try:
                sandbox = await self._runtime.pod_sandbox_status(container.pod_sandbox_id)
            except NotFound:
                sandbox = None
        has_sandbox = sandbox is not None and sandbox.state is SandboxState.READY
        ended_by = EndedBy.PROGRAM if has_sandbox or container.reason == "OOMKilled" else EndedBy.NODE
        endings.record(self._layout, container, ended_by)
        return ended_by

    def forget_container(self, id: str) -> None:
        self._forget(self._containers.pop(id, None))

    def forget_sandbox(self, id: str) -> None:
        self._forget(self._sandboxes.pop(id, None))

    def _forget(self, removed: PodSandboxStatus | ContainerStatus | None) -> None:
        if removed is None:
            return
        uid = pod_uid(removed)
        ids = self._ids.get(uid, set())
        ids.discard(removed.id)
        if not ids:
            self._ids.pop(uid, None)

    async def relist(self) -> None:
        """List all sandboxes and containers, and refresh those that differ from the cache."""
        started = time.perf_counter()
        try:
            await self._relist()
        finally:
            operations().relists.observe(time.perf_counter() - started)

    async def first_relist(self) -> None:
        """Relist until the runtime has answered in full. Before that, a running pod would seem to have been lost."""
        retries = RetryLog(log)
        await retry.on_error(
            self.relist, RuntimeServiceError, partial(retries.failed, "first relist"), _FIRST_RELIST_RETRY
        )

    async def _relist(self) -> None:
        sandboxes = {s.id: s for s in await self._runtime.list_pod_sandbox()}
        containers = {c.id: c for c in await self._runtime.list_containers()}
        for id in sandboxes | self._sandboxes:
            cached_sandbox = self._sandboxes.get(id)
            listed_sandbox = sandboxes.get(id)
            if cached_sandbox is None or listed_sandbox is None or cached_sandbox.state is not listed_sandbox.state:
                await self._refresh_sandbox(id)
        for id in containers | self._containers:
            cached_container = self._containers.get(id)
            listed_container = containers.get(id)
            if (
                cached_container is None
                or listed_container is None
                or cached_container.state is not listed_container.state
            ):
                await self._refresh_container(id)
        self.relisted = asyncio.get_running_loop().time()

    async def run(self) -> None:
        """Follow runtime events and relist periodically, until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self.follow_events(), name="runtime events")
            group.create_task(self._relist_slowly(), name="runtime relist")

    async def follow_events(self) -> None:
        """Refresh the cache on each runtime event, until cancelled. That is enough for a runtime that loses none."""
        retries = RetryLog(log)
        while True:
            try:
                async for event in self._runtime.events():
                    try:
                        await self.refresh(event.pod_sandbox_id, event.container_id)
                    except RuntimeServiceError as error:
                        log.warning("container %s: %s", event.container_id[:12], error)
            except RuntimeServiceError as error:
                retries.failed("runtime events", error, logging.WARNING)
            # The stream ended: relist to catch the missed events.
            await asyncio.sleep(1.0)
            await self._relist_logged()

    async def _relist_slowly(self) -> None:
        while True:
            await asyncio.sleep(RELIST_SECONDS)
            await self._relist_logged()

    async def _relist_logged(self) -> None:
        try:
            await self.relist()
        except RuntimeServiceError as error:
            log.warning("relist: %s", error)
