"""Removes the sandboxes, directories and logs of orphaned pods. Upstream: ``HandlePodCleanups``."""

import asyncio
import logging
from collections.abc import Collection

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cm.dra.manager import DRAManager
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.kuberuntime import loglinks
from minik8s.kubelet.kuberuntime.stopper import ContainerStopper, remove_logs
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.volumes.manager import TearDownFailure, VolumeManager
from minik8s.util.backoff import Backoff

log = logging.getLogger(__name__)

_PERIOD_SECONDS = 30.0
_RETRY = Backoff(1.0, cap=_PERIOD_SECONDS)  # for a volume whose driver has not registered yet


class Housekeeping:
    """Cleans up after orphaned pods: those that have containers or files on this node but no pod worker.

    ``known`` is a live view of the UIDs of the pods that have a worker. Run it only after all pod sources have
    synced.
    """

    def __init__(
        self,
        cache: PLEG,
        stopper: ContainerStopper,
        volumes: VolumeManager,
        devices: DRAManager,
        layout: Layout,
        known: Collection[str],
    ) -> None:
        self._cache = cache
        self._stopper = stopper
        self._volumes = volumes
        self._layout = layout
        self._known = known
        self._devices = devices
        self._removing: set[str] = set()

    async def run(self) -> None:
        """Clean up orphans at once and then periodically, until cancelled."""
        delays = _RETRY.delays()
        while True:
            all_released = await self.clean_up_orphans()
            await asyncio.sleep(_PERIOD_SECONDS if all_released else next(delays))
            delays = _RETRY.delays() if all_released else delays

    async def clean_up_orphans(self) -> bool:
        """Remove all orphaned pods, and return whether all their volumes and devices were released."""
        cache = self._cache
        orphans = {uid for uid in cache.pods() if uid and uid not in self._known} - self._removing
        await asyncio.gather(*(self._remove_orphan(uid, cache.pod(uid)) for uid in orphans))
        leftover_uids = [path.name for path in self._layout.pods.iterdir() if not self._is_present(path.name)]
        results = [await self._remove_directory(uid) for uid in leftover_uids]
        results.append(await self._devices.release_orphans({*self._known, *cache.pods()}))
        results.append(await self._volumes.claims.csi.unstage())
        self._layout.make()  # a pod that mounts /var/log may have emptied it
        containers = [container for uid in cache.pods() if uid for container in cache.pod(uid).containers]
        loglinks.sync(self._layout, containers)
        for path in self._layout.logs.iterdir():
            if not self._is_present(path.name.rpartition("_")[2]):
                await remove_logs(path)
        return all(results)

    def _is_present(self, uid: str) -> bool:
        """Return whether a pod has a worker, a sandbox or a container."""
        return uid in self._known or uid in self._cache.pods()

    async def _remove_directory(self, uid: str) -> bool:
        try:
            await self._volumes.tear_down(uid)
            await self._volumes.remove_pod_directory(uid)
        except TearDownFailure as error:
            log.warning("pod %s: %s", uid, error)
            return False
        return True

    async def _remove_orphan(self, uid: str, observed: ObservedPod) -> None:
        log.info("pod %s is orphaned: removing its %d sandbox(es)", uid, len(observed.sandboxes))
        self._removing.add(uid)
        try:
            await self._stopper.stop_briefly(None, observed)
            await self._stopper.stop_sandboxes(observed)
            await self._stopper.remove(self._cache.pod(uid))
        except RuntimeServiceError as error:
            log.warning("pod %s cannot be removed yet: %s", uid, error)
        finally:
            self._removing.discard(uid)
