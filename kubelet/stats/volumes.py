"""Measures pods' volumes, and asks CSI drivers about theirs. Upstream: ``volumeStatCalculator``."""

import asyncio
import contextlib
import logging
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple, override

from minik8s.api.volumes import claims_of
from minik8s.apimachinery import meta, v1
from minik8s.kubelet.plugins.handler import DriverError
from minik8s.kubelet.stats.filesystems import FsStats, FsStatsCache
from minik8s.kubelet.volumes.csi.plugin import CSIPlugin
from minik8s.kubelet.volumes.manager import VolumeManager
from minik8s.kubelet.volumes.payload import VolumeError

log = logging.getLogger(__name__)

#: The kinds of volume that have statistics, besides claims.
_MEASURED = frozenset({"configMap", "csi", "downwardAPI", "emptyDir", "nfs", "projected", "secret"})


class VolumeStats(NamedTuple):
    """The usage of a pod's volume. ``claim`` may be empty. ``is_ephemeral`` means that it counts as such storage."""

    pod: v1.Pod
    name: str
    claim: str
    is_ephemeral: bool
    usage: FsStats


class _DriverStatsCache(FsStatsCache):
    """Asks CSI drivers. As upstream, a volume has no statistics if its driver offers none, or fails."""

    def __init__(self, csi: CSIPlugin) -> None:
        super().__init__(inodes=True, max_age=60.0)  # upstream's --volume-stats-agg-period
        self._csi = csi

    @override
    async def _read(self, paths: set[Path]) -> dict[Path, FsStats]:
        stats = {}

        async def ask(path: Path) -> None:
            try:
                if usage := await self._csi.usage(path):
                    stats[path] = FsStats("", *usage)
            except (DriverError, VolumeError, OSError) as error:
                log.info("no statistics of the volume at %s: %s", path, error)

        await asyncio.gather(*map(ask, paths))
        return stats


class VolumeStatsCollector:
    """Measures the volumes that are set up. With ``only_claims``, it leaves out those without a claim."""

    def __init__(self, volumes: VolumeManager, csi: CSIPlugin, *, only_claims: bool) -> None:
        self._volumes = volumes
        self._csi = csi
        self._only_claims = only_claims
        self._directories = FsStatsCache(inodes=True)
        self._drivers = _DriverStatsCache(csi)

    async def get(self, pods: Iterable[v1.Pod]) -> list[VolumeStats]:
        located = []
        for pod in pods:
            claims = claims_of(pod)
            for volume in pod["spec"].get("volumes") or ():
                claim = claims.get(volume["name"], "")
                if claim or not (self._only_claims or _MEASURED.isdisjoint(volume)):
                    with contextlib.suppress(KeyError):  # it is not set up
                        located.append((pod, volume, claim, self._volumes.path(pod, volume)))
        paths = {path for *_, path in located}
        of_drivers = set(filter(self._csi.owns, paths))
        own, asked = await asyncio.gather(self._directories.get(paths - of_drivers), self._drivers.get(of_drivers))
        stats = own | asked
        return [
            VolumeStats(pod, volume["name"], claim, _is_ephemeral(volume), stats[path])
            for pod, volume, claim, path in located
            if path in stats
        ]


def _is_ephemeral(volume: meta.ReadOnlyObject) -> bool:
    return "configMap" in volume or ("emptyDir" in volume and not (volume["emptyDir"] or {}).get("medium"))
