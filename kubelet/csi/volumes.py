"""Mounts CSI volumes: waits for attachment, stages once per node and publishes once per pod; teardown is the reverse.

Mounts are recorded on disk (:mod:`.mountpoints`), so a kubelet can unmount what its predecessor mounted.
"""

import asyncio
import logging
import os
from base64 import b64decode
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any
from weakref import WeakValueDictionary

from minik8s.apimachinery import meta, quantity
from minik8s.apimachinery.meta import Object
from minik8s.componentbase.world import current_world
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.kubelet.container.security import fs_group
from minik8s.kubelet.csi import requests
from minik8s.kubelet.csi.attachments import Attachments
from minik8s.kubelet.csi.drivers import RegistrationHandler
from minik8s.kubelet.csi.mountpoints import MountPoint, MountPoints, VolumeData
from minik8s.kubelet.csi.requests import VolumeSpec
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes import hostpath, mounting, ownership
from minik8s.kubelet.volumes.hostpath import HostPaths
from minik8s.kubelet.volumes.payload import VolumeError
from minik8s.kubelet.volumes.tokens import TokenManager

if TYPE_CHECKING:
    from collections.abc import Coroutine

log = logging.getLogger(__name__)

#: Seconds between publish calls for drivers that set ``requiresRepublish``.
_REPUBLISH_SECONDS = 60.0


@dataclass
class _Published:
    """A published volume that must be republished periodically."""

    wanted: VolumeSpec
    about: Object
    context: dict[str, str]
    at: float


class CsiVolumes:
    """Stages, publishes and tears down CSI volumes.

    ``node()`` returns this Node. ``use_changed()`` runs when an attachable volume starts or stops being in use, and
    ``on_registered()`` when a driver registers.
    """

    def __init__(
        self,
        client: Client,
        layout: Layout,
        host: HostPaths,
        tokens: TokenManager,
        node: Callable[[], Object],
        use_changed: Callable[[], None],
        on_registered: Callable[[], None],
    ) -> None:
        self._csi_drivers = client.resource("storage.k8s.io/v1", "csidrivers")
        self._secrets = client.resource("v1", "secrets")
        self._layout = layout
        self._places = MountPoints(layout)
        self._tokens = tokens
        self.drivers = RegistrationHandler(client, layout, host, node, on_registered)
        self.attachments = Attachments(client, node)
        self._node = node
        self._use_changed = use_changed
        self._locks: WeakValueDictionary[VolumeData, asyncio.Lock] = WeakValueDictionary()
        self._published: dict[tuple[str, str], _Published] = {}

    def in_use(self) -> list[str]:
        """Return the volumes that must not be detached, for the Node's ``volumesInUse``."""
        records = self._places.used() | {record for _, record in self._places.all_staged()}
        return sorted(record.unique_name for record in records if record.attachment)

    def _lock(self, record: VolumeData) -> asyncio.Lock:
        """Return the lock that serializes staging and unstaging of one volume."""
        return self._locks.setdefault(record, asyncio.Lock())

    # --- setup

    async def set_up(self, pod: Object, volume: Object, found: Object | None, *, readonly: bool = False) -> Path:
        """Mount a pod's volume and return its path. ``found`` is its PersistentVolume, or None if inline. Raises
        VolumeError or OSError.
        """
        name = (found["spec"] if found else volume)["csi"]["driver"]
        about = await self._get_csi_driver(name)
        if found:
            wanted = requests.persistent(found, about, meta.name(self._node()), readonly=readonly)
        else:
            wanted = requests.inline(pod, volume, about)
        place = self._places.of_pod(meta.uid(pod), wanted.name)
        again = bool(about and about["spec"].get("requiresRepublish"))
        before = place.read()
        if before not in (None, wanted.record):
            raise VolumeError(f"the pod has another volume named {wanted.name}")
        if before and mounting.is_mounted(place.target) and not again:
            return place.target  # mounted by an earlier kubelet
        self._places.begin()
        place.write(wanted.record)
        context: dict[str, str] = {}
        if wanted.record.attachment:
            self._use_changed()
            context = await self.attachments.wait(wanted.record)
        async with self._lock(wanted.record):
            await self._stage(pod, wanted, context)
            await self._publish(pod, wanted, about, context, place)
        if wanted.block:
            hostpath.block_device(place.target)
        if again and about:
            self._published[meta.uid(pod), volume["name"]] = _Published(
                wanted, about, context, current_world().monotonic()
            )
        return place.target

    async def refresh(self, pod: Object, volume: Object) -> None:
        """Republish the volume with fresh tokens if that is due; otherwise do nothing."""
        given = self._published.get((meta.uid(pod), volume["name"]))
        if given is None or current_world().monotonic() < given.at + _REPUBLISH_SECONDS:
            return
        place = self._places.of_pod(meta.uid(pod), given.wanted.name)
        async with self._lock(given.wanted.record):
            await self._publish(pod, given.wanted, given.about, given.context, place)
        given.at = current_world().monotonic()

    async def expand(self, pod: Object, found: Object) -> bool:
        """Grow the file system to fill its volume. Return False if the driver has no node expansion. Raises
        VolumeError.
        """
        wanted = requests.persistent(found, None, meta.name(self._node()), readonly=False)
        driver, root = self.drivers.get(wanted.record.driver)
        if not driver.has_capability("EXPAND_VOLUME"):
            return False
        more: dict[str, Any] = {"secrets": await self._secret(wanted.expand_secret)}
        if driver.has_capability("STAGE_UNSTAGE_VOLUME"):
            more["staging_target_path"] = self._driver_path(self._places.staged(wanted.record), root)
        able = requests.capability(wanted, driver.access(wanted.access_mode))
        place = self._places.of_pod(meta.uid(pod), wanted.name)
        size = quantity.value(found["spec"]["capacity"]["storage"])
        async with self._lock(wanted.record):
            await _call_driver(driver.expand(wanted.record.handle, self._driver_path(place, root), able, size, **more))
        return True

    async def _stage(self, pod: Object, wanted: VolumeSpec, context: dict[str, str]) -> None:
        driver, root = self.drivers.get(wanted.record.driver)
        place = self._places.staged(wanted.record)
        if wanted.ephemeral or not driver.has_capability("STAGE_UNSTAGE_VOLUME"):
            return
        if place.read() and mounting.is_mounted(place.target):
            return
        more = {"publish_context": context, "volume_context": wanted.context}
        more["secrets"] = await self._secret(wanted.stage_secret)
        place.write(wanted.record)
        place.target.mkdir(mode=0o750, exist_ok=True)
        able = requests.capability(wanted, driver.access(wanted.access_mode), _group(driver, pod))
        await _call_driver(driver.stage(wanted.record.handle, self._driver_path(place, root), able, **more))

    async def _publish(
        self, pod: Object, wanted: VolumeSpec, about: Object | None, context: dict[str, str], place: MountPoint
    ) -> None:
        driver, root = self.drivers.get(wanted.record.driver)
        more: dict[str, Any] = {"publish_context": context, "readonly": wanted.readonly}
        if not wanted.ephemeral and driver.has_capability("STAGE_UNSTAGE_VOLUME"):
            more["staging_target_path"] = self._driver_path(self._places.staged(wanted.record), root)
        more["secrets"] = await self._secret(wanted.publish_secret)
        more["volume_context"] = requests.pod_context(pod, wanted, about, await self._tokens_for(pod, about))
        if about and about["spec"].get("serviceAccountTokenInSecrets") and requests.TOKENS in more["volume_context"]:
            more["secrets"][requests.TOKENS] = more["volume_context"].pop(requests.TOKENS)
        group = _group(driver, pod)
        able = requests.capability(wanted, driver.access(wanted.access_mode), group)
        await _call_driver(driver.publish(wanted.record.handle, self._driver_path(place, root), able, **more))
        if group is None and fs_group(pod) is not None and requests.group_owns_files(wanted, about):
            await ownership.set_volume_ownership(pod, place.target)

    def _driver_path(self, place: MountPoint, root: str) -> str:
        """Return a mount point's path as the driver sees it."""
        return f"{root}/{place.target.relative_to(self._layout.root)}"

    # --- API lookups

    async def _get_csi_driver(self, driver: str) -> Object | None:
        try:
            return await self._csi_drivers.get(driver)
        except (ApiError, TransportError) as error:
            if isinstance(error, ApiError) and error.not_found:
                return None
            raise VolumeError(f"error getting CSIDriver {driver}: {error or type(error).__name__}") from None

    async def _secret(self, where: tuple[str, str] | None) -> dict[str, str]:
        if where is None:
            return {}
        try:
            found = await self._secrets.get(where[1], where[0])
            return {key: b64decode(value).decode() for key, value in (found.get("data") or {}).items()}
        except (ApiError, TransportError, ValueError) as error:
            text = f"failed to find the secret {where[1]} in the namespace {where[0]}"
            raise VolumeError(f"{text} with error: {error or type(error).__name__}") from None

    async def _tokens_for(self, pod: Object, about: Object | None) -> dict[str, Object]:
        """Return the service account tokens that the CSIDriver requests, by audience."""
        found = {}
        for source in (about or {"spec": {}})["spec"].get("tokenRequests") or ():
            try:
                await self._tokens.ensure(pod, source)
            except (ApiError, TransportError) as error:
                raise VolumeError(f"failed to fetch token: {error or type(error).__name__}") from None
            expires = meta.format_time(self._tokens.expires(pod, source))
            token = {"token": self._tokens.get(pod, source), "expirationTimestamp": expires}
            found[source.get("audience") or ""] = token
        return found

    # --- teardown

    async def tear_down(self, uid: str) -> None:
        """Unpublish a terminated pod's volumes. Raises VolumeError or OSError if any is still mounted."""
        for key in [key for key in self._published if key[0] == uid]:
            del self._published[key]
        had = list(self._places.all_of_pod(uid))
        for place, record in had:
            async with self._lock(record):
                if self.drivers.has(record.driver) or os.path.lexists(place.target):  # else it was never published
                    driver, root = self.drivers.get(record.driver)
                    await _call_driver(driver.unpublish(record.handle, self._driver_path(place, root)))
                place.remove()
        if had:
            await self.unstage()
            self._use_changed()

    async def unstage(self) -> bool:
        """Unstage the volumes that no pod uses, and return whether all succeeded. No pod waits for this, so the caller
        must retry.
        """
        done = True
        for place, record in list(self._places.all_staged()):
            async with self._lock(record):
                if record in self._places.used() or place.read() is None:
                    continue
                try:
                    driver, root = self.drivers.get(record.driver)
                    await _call_driver(driver.unstage(record.handle, self._driver_path(place, root)))
                    place.remove()
                    self._use_changed()
                except (VolumeError, OSError) as error:
                    log.warning("UnmountDevice failed for volume %s: %s", record.unique_name, error)
                    done = False
        return done


def _group(driver: Any, pod: Object) -> int | None:
    """Return the pod's fsGroup if the driver applies it itself, else None."""
    return fs_group(pod) if driver.has_capability("VOLUME_MOUNT_GROUP") else None


async def _call_driver(call: "Coroutine[Any, Any, None]") -> None:
    from minik8s.kubelet.plugins.client import DriverError

    try:
        await call
    except DriverError as error:
        raise VolumeError(str(error)) from None
