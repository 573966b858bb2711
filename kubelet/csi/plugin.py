"""The way in for the rest of the kubelet: most nodes never have a driver, and load what drivers need with the first volume or socket."""

import logging
from collections.abc import Callable
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.kubelet.csi import csinode
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes.hostpath import HostPaths
from minik8s.kubelet.volumes.tokens import TokenManager

if TYPE_CHECKING:
    from minik8s.kubelet.csi.drivers import RegistrationHandler
    from minik8s.kubelet.csi.expansion import VolumeExpander
    from minik8s.kubelet.csi.volumes import CsiVolumes

log = logging.getLogger(__name__)


class CSIPlugin:
    """``node()`` is this node's object. ``use_changed()`` is called when a volume that is attached comes into use here, or goes
    out of it, ``driver_came()`` when there is a new driver; ``tell`` records events."""

    def __init__(
        self,
        client: Client,
        layout: Layout,
        host: HostPaths,
        tokens: TokenManager,
        *,
        node: Callable[[], Object],
        use_changed: Callable[[], None],
        on_registered: Callable[[], None],
        record_event: Callable[..., None],
    ) -> None:
        self._client, self._layout, self._node, self._record_event = client, layout, node, record_event
        self._more = host, tokens, node, use_changed, on_registered

    @cached_property
    def _volumes(self) -> "CsiVolumes":
        from minik8s.kubelet.csi.volumes import CsiVolumes

        return CsiVolumes(self._client, self._layout, *self._more)

    @cached_property
    def _growth(self) -> "VolumeExpander":
        from minik8s.kubelet.csi.expansion import VolumeExpander

        return VolumeExpander(self._client, self._volumes, self._record_event)

    @property
    def _idle(self) -> bool:
        """There is no volume here, and no earlier kubelet has left one."""
        return not self._layout.csi.exists()

    # --- drivers ------------------------------------------------------------------------------------------------

    def drivers(self) -> "RegistrationHandler":
        return self._volumes.drivers

    async def create_empty_csinode(self) -> None:
        """Provisioners read in a node's CSINode whether it has their driver."""
        try:
            await self._client.resource("storage.k8s.io/v1", "csinodes").create(csinode.empty(self._node()))
        except (ApiError, TransportError) as error:  # the first driver tries it again
            if not (isinstance(error, ApiError) and error.already_exists):
                log.warning("CSINode: %s", error or type(error).__name__)

    def node_changed(self) -> None:
        if not self._idle:
            self._volumes.attachments.node_changed()

    # --- volumes ------------------------------------------------------------------------------------------------

    def in_use(self) -> list[str]:
        """For the Node's status: what must not be detached."""
        return [] if self._idle else self._volumes.in_use()

    async def set_up(
        self, pod: Object, volume: Object, found: Object | None = None, *, claim: str = "", readonly: bool = False
    ) -> Path:
        """``volume`` is the pod's; ``found`` the PersistentVolume of its ``claim``, None when the pod describes it itself.

        Raises VolumeError and OSError.
        """
        path = await self._volumes.set_up(pod, volume, found, readonly=readonly)
        if claim:
            self._growth.follow(pod, volume, claim)
        return path

    async def refresh(self, pod: Object, volume: Object) -> None:
        """What is set up already: publish it again, or have it grow, when that is due. Raises VolumeError."""
        if not self._idle:
            await self._volumes.refresh(pod, volume)
            await self._growth.expand_if_due(pod, volume)

    def next_refresh_in(self, uid: str) -> float | None:
        """In how many seconds the pod's volumes are to be refreshed."""
        return None if self._idle else self._growth.next_refresh_in(uid)

    async def tear_down(self, uid: str) -> None:
        """All of a pod whose containers have ended. Raises VolumeError and OSError while something is still mounted for it."""
        if not self._idle:
            await self._volumes.tear_down(uid)
            self._growth.forget(uid)

    async def unstage(self) -> bool:
        """What no pod has any more; whether all of that is done."""
        return self._idle or await self._volumes.unstage()
