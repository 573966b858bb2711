"""The way in for the rest of the kubelet: most nodes never have a device, and load what that needs with the first claim or driver."""

import asyncio
from collections.abc import Callable, Collection
from functools import cached_property
from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes.hostpath import HostPaths

if TYPE_CHECKING:
    from minik8s.kubelet.dra.claims import PreparedClaims
    from minik8s.kubelet.dra.drivers import DeviceDrivers


class DRAManager:
    """``node()`` is this node's object; ``driver_came()`` is called when there is a new driver."""

    def __init__(
        self,
        client: Client,
        layout: Layout,
        host: HostPaths,
        *,
        node: Callable[[], Object],
        on_registered: Callable[[], None],
    ) -> None:
        self._client, self._layout, self._host, self._node, self._on_registered = (
            client,
            layout,
            host,
            node,
            on_registered,
        )
        self._idle = not layout.devices.exists()  # no earlier kubelet has left anything

    @cached_property
    def _claims(self) -> "PreparedClaims":
        from minik8s.kubelet.dra.claims import PreparedClaims
        from minik8s.kubelet.dra.drivers import DeviceDrivers

        drivers = DeviceDrivers(self._client, self._host, self._node, self._on_registered)
        found = PreparedClaims(self._client, self._layout.root, drivers)
        if self._idle:
            self._idle = False
            found.save()
        return found

    def drivers(self) -> "DeviceDrivers":
        return self._claims.drivers

    async def run(self) -> None:
        """Never returns. The Node is there."""
        if not self._idle:
            await self._claims.drivers.wipe_unregistered()
        await asyncio.Event().wait()

    async def prepare(self, pod: Object) -> None:
        """Raises DeviceFailure."""
        if pod["spec"].get("resourceClaims"):
            await self._claims.prepare(pod)

    def cdi_devices(self, pod: Object, container: Object) -> list[str]:
        """For the runtime; after ``prepare``."""
        return list(self._claims.cdi_devices(pod, container)) if pod["spec"].get("resourceClaims") else []

    def holds(self, uid: str) -> bool:
        """Whether a driver still has devices prepared for the pod."""
        return not self._idle and bool(self._claims.of_pod(uid))

    async def release(self, uid: str) -> None:
        """Raises DeviceFailure."""
        if not self._idle:
            await self._claims.release(uid)

    async def release_orphans(self, known: Collection[str]) -> bool:
        return self._idle or await self._claims.release_orphans(known)

    async def close(self) -> None:
        if not self._idle:
            await self._claims.drivers.close()
