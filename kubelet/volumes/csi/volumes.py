"""Mounts CSI volumes: waits for attachment, stages once per node and publishes once per pod; teardown is the reverse.

Mounts are recorded on disk (:mod:`.mountpoints`), so a kubelet can unmount what its predecessor mounted.
"""

import asyncio
import logging
import math
import os
from base64 import b64decode
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any
from weakref import WeakValueDictionary

from minik8s.apimachinery import meta, quantity, v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.kubelet.container.security import fs_group
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.plugins.handler import DriverError
from minik8s.kubelet.volumes import hostpath, mounting, ownership
from minik8s.kubelet.volumes.csi import requests
from minik8s.kubelet.volumes.csi.attachments import Attachments
from minik8s.kubelet.volumes.csi.client import Usage
from minik8s.kubelet.volumes.csi.drivers import RegistrationHandler
from minik8s.kubelet.volumes.csi.mountpoints import MountPoint, MountPoints, VolumeData
from minik8s.kubelet.volumes.csi.requests import VolumeSpec
from minik8s.kubelet.volumes.hostpath import HostPaths
from minik8s.kubelet.volumes.payload import AttachLimitError, VolumeError
from minik8s.kubelet.volumes.tokens import TokenManager
from minik8s.kubelet.volumes.volumestate import held_by_sandbox
from minik8s.util.errors import error_text
from minik8s.util.world import current_world

if TYPE_CHECKING:
    from collections.abc import Coroutine

log = logging.getLogger(__name__)

#: Seconds between publish calls for drivers that set ``requiresRepublish``.
_REPUBLISH_SECONDS = 60.0


class Refused(VolumeError):
    """A driver has answered that a call failed, and is not still carrying it out. ``code`` is gRPC's."""

    def __init__(self, message: str, code: str) -> None:
        super().__init__(message)
        self.code = code


@dataclass
class _Published:
    """A published volume that must be republished periodically. ``context`` is None if an earlier kubelet got it."""

    spec: VolumeSpec
    csi_driver: Object
    context: dict[str, str] | None
    published_at: float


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
        node: Callable[[], v1.Node],
        use_changed: Callable[[], None],
        on_registered: Callable[[], None],
    ) -> None:
        self._csi_drivers = client.resource("storage.k8s.io/v1", "csidrivers")
        self._secrets = client.resource("v1", "secrets")
        self._layout = layout
        self._mount_points = MountPoints(layout)
        self._tokens = tokens
        self.drivers = RegistrationHandler(client, layout, host, node, on_registered)
        self.attachments = Attachments(client, node)
        self._node = node
        self._use_changed = use_changed
        self._locks: WeakValueDictionary[VolumeData, asyncio.Lock] = WeakValueDictionary()
        self._published: dict[tuple[str, str], _Published] = {}
        #: The targets that this kubelet has recorded, and for which no stage or publish call has succeeded yet.
        self._never_mounted: set[Path] = set()

    def in_use(self) -> list[str]:
        """Return the volumes that must not be detached, for the Node's ``volumesInUse``."""
        records = self._mount_points.used() | {record for _, record in self._mount_points.all_staged()}
        return sorted(record.unique_name for record in records if record.attachment)

    def _lock(self, record: VolumeData) -> asyncio.Lock:
        """Return the lock that serializes staging and unstaging of one volume."""
        return self._locks.setdefault(record, asyncio.Lock())

    # --- setup

    async def set_up(
        self, pod: v1.Pod, volume: ReadOnlyObject, persistent_volume: Object | None, *, readonly: bool = False
    ) -> Path:
        """Mount a pod's volume and return its path. Raises VolumeError or OSError.

        ``persistent_volume`` is None for an inline volume.
        """
        name = (persistent_volume["spec"] if persistent_volume else volume)["csi"]["driver"]
        csi_driver = await self._get_csi_driver(name)
        if persistent_volume:
            spec = requests.persistent(persistent_volume, csi_driver, meta.name(self._node()), readonly=readonly)
        else:
            spec = requests.inline(pod, volume, csi_driver)
        mount_point = self._mount_points.of_pod(meta.uid(pod), spec.name)
        republishes = bool(csi_driver and csi_driver["spec"].get("requiresRepublish"))
        recorded = mount_point.read()
        if recorded not in (None, spec.record):
            raise VolumeError(f"the pod has another volume named {spec.name}")
        # A mount alone does not prove that an earlier attempt was completed, with its fsGroup.
        if recorded and volume["name"] in held_by_sandbox(pod) and mounting.is_mounted(mount_point.target):
            if republishes and csi_driver:
                self._published[meta.uid(pod), volume["name"]] = _Published(spec, csi_driver, None, -math.inf)
            return mount_point.target
        self._mount_points.begin()
        self._record(mount_point, spec.record)
        context: dict[str, str] = {}
        if spec.record.attachment:
            self._use_changed()
            context = await self._wait_for_attachment(name, spec.record, csi_driver)
        async with self._lock(spec.record):
            await self._stage(pod, spec, context)
            await self._publish(pod, spec, csi_driver, context, mount_point)
        if spec.block:
            hostpath.block_device(mount_point.target)
        if republishes and csi_driver:
            self._published[meta.uid(pod), volume["name"]] = _Published(
                spec, csi_driver, context, current_world().monotonic()
            )
        return mount_point.target

    async def _wait_for_attachment(self, name: str, record: VolumeData, csi_driver: Object | None) -> dict[str, str]:
        """Return the volume's publish context once it is attached. Raises VolumeError on timeout.

        That is an AttachLimitError if the driver's limit can change and the node has reached it. The limit is read
        again first, so that the pod's replacement goes elsewhere. Upstream: ``VerifyExhaustedResource``.
        """
        try:
            return await self.attachments.wait(record)
        except VolumeError as error:
            has_mutable_limit = csi_driver and csi_driver["spec"].get("nodeAllocatableUpdatePeriodSeconds")
            if not (has_mutable_limit and await self.attachments.is_over_limit(record)):
                raise
            await self.drivers.refresh_limit(name)
            raise AttachLimitError(f"the node has reached its attachment limit for the driver {name}") from error

    async def refresh(self, pod: v1.Pod, volume: ReadOnlyObject) -> None:
        """Republish the volume with fresh tokens if that is due; otherwise do nothing."""
        published = self._published.get((meta.uid(pod), volume["name"]))
        if published is None or current_world().monotonic() < published.published_at + _REPUBLISH_SECONDS:
            return
        mount_point = self._mount_points.of_pod(meta.uid(pod), published.spec.name)
        if published.context is None:
            record = published.spec.record
            published.context = await self.attachments.wait(record) if record.attachment else {}
        async with self._lock(published.spec.record):
            await self._publish(pod, published.spec, published.csi_driver, published.context, mount_point)
        published.published_at = current_world().monotonic()

    def can_expand(self, persistent_volume: Object) -> bool:
        """Return whether the volume's driver expands it on the node. Raises VolumeError."""
        driver, _ = self.drivers.get(persistent_volume["spec"]["csi"]["driver"])
        return driver.has_capability("EXPAND_VOLUME")

    async def expand(self, pod: v1.Pod, persistent_volume: Object) -> None:
        """Grow the file system to fill its volume. Raises VolumeError."""
        spec = requests.persistent(persistent_volume, None, meta.name(self._node()), readonly=False)
        driver, root = self.drivers.get(spec.record.driver)
        fields: dict[str, Any] = {"secrets": await self._secret(spec.expand_secret)}
        if driver.has_capability("STAGE_UNSTAGE_VOLUME"):
            fields["staging_target_path"] = self._driver_path(self._mount_points.staged(spec.record), root)
        capability = requests.capability(spec, driver.access(spec.access_mode))
        mount_point = self._mount_points.of_pod(meta.uid(pod), spec.name)
        size = quantity.value(persistent_volume["spec"]["capacity"]["storage"])
        async with self._lock(spec.record):
            await _call_driver(
                driver.expand(spec.record.handle, self._driver_path(mount_point, root), capability, size, **fields)
            )

    async def usage(self, target: Path) -> Usage | None:
        """Ask the driver about the volume at a pod's mount point; None if the driver offers no statistics."""
        mount_point = MountPoint(target.parent, target.name)
        if (record := mount_point.read()) is None:
            return None
        driver, root = self.drivers.get(record.driver)
        if not driver.has_capability("GET_VOLUME_STATS"):
            return None
        return await driver.usage(record.handle, self._driver_path(mount_point, root))

    def _record(self, mount_point: MountPoint, record: VolumeData) -> None:
        if mount_point.read() is None:
            self._never_mounted.add(mount_point.target)
        mount_point.write(record)

    async def _stage(self, pod: v1.Pod, spec: VolumeSpec, context: dict[str, str]) -> None:
        """Call NodeStageVolume, unless the driver needs no staging or the volume is staged already."""
        driver, root = self.drivers.get(spec.record.driver)
        mount_point = self._mount_points.staged(spec.record)
        if spec.ephemeral or not driver.has_capability("STAGE_UNSTAGE_VOLUME"):
            return
        if mount_point.read() and mounting.is_mounted(mount_point.target):
            return
        fields = {"publish_context": context, "volume_context": spec.context}
        fields["secrets"] = await self._secret(spec.stage_secret)
        self._record(mount_point, spec.record)
        mount_point.target.mkdir(mode=0o750, exist_ok=True)
        capability = requests.capability(spec, driver.access(spec.access_mode), _mount_group(driver, pod))
        await _call_driver(driver.stage(spec.record.handle, self._driver_path(mount_point, root), capability, **fields))
        self._never_mounted.discard(mount_point.target)

    async def _publish(
        self, pod: v1.Pod, spec: VolumeSpec, csi_driver: Object | None, context: dict[str, str], mount_point: MountPoint
    ) -> None:
        """Call NodePublishVolume, then apply the pod's fsGroup if the driver leaves that to the kubelet."""
        driver, root = self.drivers.get(spec.record.driver)
        fields: dict[str, Any] = {"publish_context": context, "readonly": spec.readonly}
        if not spec.ephemeral and driver.has_capability("STAGE_UNSTAGE_VOLUME"):
            fields["staging_target_path"] = self._driver_path(self._mount_points.staged(spec.record), root)
        fields["secrets"] = await self._secret(spec.publish_secret)
        fields["volume_context"] = requests.pod_context(pod, spec, csi_driver, await self._tokens_for(pod, csi_driver))
        tokens_in_secrets = csi_driver and csi_driver["spec"].get("serviceAccountTokenInSecrets")
        if tokens_in_secrets and requests.TOKENS in fields["volume_context"]:
            fields["secrets"][requests.TOKENS] = fields["volume_context"].pop(requests.TOKENS)
        group = _mount_group(driver, pod)
        capability = requests.capability(spec, driver.access(spec.access_mode), group)
        await _call_driver(
            driver.publish(spec.record.handle, self._driver_path(mount_point, root), capability, **fields)
        )
        self._never_mounted.discard(mount_point.target)
        if group is None and fs_group(pod) is not None and requests.group_owns_files(spec, csi_driver):
            await ownership.set_volume_ownership(pod, mount_point.target)

    def _driver_path(self, mount_point: MountPoint, root: str) -> str:
        """Return a mount point's path as the driver sees it."""
        return f"{root}/{mount_point.target.relative_to(self._layout.root)}"

    # --- API lookups

    async def _get_csi_driver(self, driver: str) -> Object | None:
        try:
            return await self._csi_drivers.get(driver)
        except (ApiError, TransportError) as error:
            if isinstance(error, ApiError) and error.not_found:
                return None
            raise VolumeError(f"error getting CSIDriver {driver}: {error_text(error)}") from None

    async def _secret(self, reference: tuple[str, str] | None) -> dict[str, str]:
        """Return the decoded data of the Secret ``(namespace, name)``, or nothing for None. Raises VolumeError."""
        if reference is None:
            return {}
        namespace, name = reference
        try:
            secret = await self._secrets.get(name, namespace)
            return {key: b64decode(value).decode() for key, value in (secret.get("data") or {}).items()}
        except (ApiError, TransportError, ValueError) as error:
            text = f"failed to find the secret {name} in the namespace {namespace}"
            raise VolumeError(f"{text} with error: {error_text(error)}") from None

    async def _tokens_for(self, pod: v1.Pod, csi_driver: Object | None) -> dict[str, Object]:
        """Return the service account tokens that the CSIDriver requests, by audience."""
        tokens = {}
        for source in (csi_driver or {"spec": {}})["spec"].get("tokenRequests") or ():
            try:
                await self._tokens.ensure(pod, source)
            except (ApiError, TransportError) as error:
                raise VolumeError(f"failed to fetch token: {error_text(error)}") from None
            expires = meta.format_time(self._tokens.expires(pod, source))
            token = {"token": self._tokens.get(pod, source), "expirationTimestamp": expires}
            tokens[source.get("audience") or ""] = token
        return tokens

    # --- teardown

    async def tear_down(self, uid: str) -> None:
        """Unpublish a terminated pod's volumes. Raises VolumeError or OSError if any is still mounted."""
        for key in [key for key in self._published if key[0] == uid]:
            del self._published[key]
        mounts = list(self._mount_points.all_of_pod(uid))
        for mount_point, record in mounts:
            async with self._lock(record):
                if self.drivers.has(record.driver) or os.path.lexists(mount_point.target):  # else never published
                    driver, root = self.drivers.get(record.driver)
                    await self._undo(mount_point, driver.unpublish(record.handle, self._driver_path(mount_point, root)))
                self._remove(mount_point)
        if mounts:
            await self.unstage()
            self._use_changed()

    async def unstage(self) -> bool:
        """Unstage the volumes that no pod uses, and return whether all succeeded.

        No pod waits for this, so the caller must retry.
        """
        succeeded = True
        for mount_point, record in list(self._mount_points.all_staged()):
            async with self._lock(record):
                if record in self._mount_points.used() or mount_point.read() is None:
                    continue
                try:
                    driver, root = self.drivers.get(record.driver)
                    await self._undo(mount_point, driver.unstage(record.handle, self._driver_path(mount_point, root)))
                    self._remove(mount_point)
                    self._use_changed()
                except (VolumeError, OSError) as error:
                    log.warning("UnmountDevice failed for volume %s: %s", record.unique_name, error)
                    succeeded = False
        return succeeded

    async def _undo(self, mount_point: MountPoint, call: Coroutine[Any, Any, None]) -> None:
        """Await an unpublish or unstage call. Raises VolumeError if the volume may still be mounted.

        A driver that could not mount a volume, which may not even exist, often refuses to unmount it too.
        """
        try:
            await _call_driver(call)
        except Refused:
            if mount_point.target not in self._never_mounted or not mount_point.is_vacant():
                raise

    def _remove(self, mount_point: MountPoint) -> None:
        mount_point.remove()
        self._never_mounted.discard(mount_point.target)


def _mount_group(driver: Any, pod: v1.Pod) -> int | None:
    """Return the pod's fsGroup if the driver applies it itself, else None."""
    return ownership.volume_group(pod) if driver.has_capability("VOLUME_MOUNT_GROUP") else None


async def _call_driver(call: Coroutine[Any, Any, None]) -> None:
    try:
        await call
    except DriverError as error:
        raise (Refused(str(error), error.code) if error.is_final else VolumeError(str(error))) from None
