"""The drivers of devices on this node, and what the API says of the devices of one that is away."""

import asyncio
import logging
from collections.abc import Callable
from typing import TYPE_CHECKING

from minik8s.apimachinery import meta, resourceclaims
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.kubelet.plugins.handler import PluginInfo
from minik8s.kubelet.volumes.hostpath import HostPaths

if TYPE_CHECKING:  # grpc is for nodes that have a driver
    from minik8s.kubelet.dra.client import DeviceDriver

log = logging.getLogger(__name__)

#: So long a driver may be away, say while it is replaced by a newer one, before nobody is sent to its devices any more.
WIPING_DELAY = 30.0
_RETRY = 5.0


class DeviceDrivers:
    """``node()`` is this node's object; ``came()`` is called when there is a new driver."""

    def __init__(
        self, client: Client, host: HostPaths, node: Callable[[], Object], on_registered: Callable[[], None]
    ) -> None:
        self._slices = client.resource(resourceclaims.API_VERSION, "resourceslices")
        self._host, self._node, self._on_registered = host, node, on_registered
        self._registered: dict[str, DeviceDriver] = {}
        self._watching: dict[str, asyncio.Task[None]] = {}
        self._wipes: dict[str, asyncio.Task[None]] = {}

    def get(self, name: str) -> "DeviceDriver | None":
        return self._registered.get(name)

    async def register_plugin(self, info: PluginInfo) -> None:
        from minik8s.kubelet.dra.client import DeviceDriver, service_of

        driver = DeviceDriver(info.name, self._host.find(info.endpoint), service_of(info.versions))
        await self._close(info.name)
        self._registered[info.name] = driver
        self._watching[info.name] = asyncio.create_task(self._watch(driver), name=f"driver {info.name}")
        log.info("DRA driver %s is registered", info.name)
        self._on_registered()

    async def deregister_plugin(self, name: str) -> None:
        log.info("DRA driver %s is gone", name)
        await self._close(name)
        self._wipe_soon(name)

    async def _close(self, name: str) -> None:
        if (watching := self._watching.pop(name, None)) is not None:
            watching.cancel()
        if (driver := self._registered.pop(name, None)) is not None:
            await driver.close()

    # --- the devices of who is away -----------------------------------------------------------------------------

    async def _watch(self, driver: "DeviceDriver") -> None:
        """A driver that fell leaves its sockets behind."""
        async for answers in driver.states():
            if answers:
                self._cancel_wipe(driver.name)
            else:
                self._wipe_soon(driver.name)

    def _cancel_wipe(self, name: str) -> None:
        if (wipe := self._wipes.pop(name, None)) is not None:
            wipe.cancel()

    def _wipe_soon(self, name: str) -> None:
        if name not in self._wipes:
            self._wipes[name] = asyncio.create_task(self._wipe(name), name=f"devices of {name}")

    async def _wipe(self, name: str) -> None:
        """Take its ResourceSlices out of the API: pods would be sent here in vain."""
        await asyncio.sleep(WIPING_DELAY)
        selector = f"spec.nodeName={meta.name(self._node())},spec.driver={name}"
        while True:
            try:
                await self._slices.delete_collection(field_selector=selector)
                break
            except (ApiError, TransportError) as error:
                log.info("ResourceSlices of %s: %s", name, error or type(error).__name__)
                await asyncio.sleep(_RETRY)
        log.info("the devices of %s are not offered any more: the driver is away", name)
        self._wipes.pop(name, None)

    async def wipe_unregistered(self) -> None:
        """When the kubelet starts: drivers that were here before may not come back."""
        while True:
            try:
                found = await self._slices.list(field_selector=f"spec.nodeName={meta.name(self._node())}")
                break
            except (ApiError, TransportError) as error:
                log.info("ResourceSlices: %s", error or type(error).__name__)
                await asyncio.sleep(_RETRY)
        for name in {slice_["spec"]["driver"] for slice_ in found["items"]} - self._registered.keys():
            self._wipe_soon(name)

    async def close(self) -> None:
        for task in (*self._watching.values(), *self._wipes.values()):
            task.cancel()
        for driver in self._registered.values():
            await driver.close()
