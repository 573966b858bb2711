"""The interface through which the volume manager uses CSI."""

from pathlib import Path
from typing import Protocol

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject


class VolumePlugin(Protocol):
    """Mounts the volumes of external drivers. :class:`kubelet.volumes.csi.plugin.CSIPlugin` documents the methods."""

    async def set_up(
        self,
        pod: v1.Pod,
        volume: ReadOnlyObject,
        persistent_volume: Object | None = None,
        *,
        claim: str = "",
        readonly: bool = False,
    ) -> Path: ...

    async def refresh(self, pod: v1.Pod, volume: ReadOnlyObject) -> None: ...

    def next_refresh_in(self, uid: str) -> float | None: ...

    async def tear_down(self, uid: str) -> None: ...

    async def unstage(self) -> bool: ...

    async def close(self) -> None: ...
