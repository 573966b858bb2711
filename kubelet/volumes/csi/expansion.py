"""Online volume expansion: grows the file system after the driver's external resizer has grown the volume."""

import logging

from minik8s.api import volumes
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.kubelet.events import RecordEvent
from minik8s.kubelet.volumes.csi.volumes import CsiVolumes
from minik8s.kubelet.volumes.payload import VolumeError
from minik8s.util.errors import error_text
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

#: Seconds between reads of a running pod's claims.
_POLL_SECONDS = 5.0
_NODE_STATUSES = ("NodeResizePending", "NodeResizeInProgress")


class VolumeExpander:
    """Polls the claims of running pods, and calls NodeExpandVolume for those that have grown."""

    def __init__(self, client: Client, csi: CsiVolumes, record_event: RecordEvent) -> None:
        self._claims = client.resource("v1", "persistentvolumeclaims")
        self._volumes = client.resource("v1", "persistentvolumes")
        self._csi = csi
        self._record_event = record_event
        #: (pod UID, volume name) -> (claim name, time of the next check)
        self._polled: dict[tuple[str, str], tuple[str, float]] = {}

    def follow(self, pod: v1.Pod, volume: ReadOnlyObject, claim: str) -> None:
        """Start polling the PersistentVolumeClaim named ``claim``, behind the pod's ``volume``, for expansion.

        The first check is due at once, since the volume may have grown while it was unmounted.
        """
        self._polled[meta.uid(pod), volume["name"]] = claim, current_world().monotonic()

    def forget(self, uid: str) -> None:
        for key in [key for key in self._polled if key[0] == uid]:
            del self._polled[key]

    def next_refresh_in(self, uid: str) -> float | None:
        """Return the seconds until one of the pod's claims is to be checked, or None if it has none."""
        due = [time for (pod_uid, _volume), (_claim, time) in self._polled.items() if pod_uid == uid]
        return max(0.1, min(due) - current_world().monotonic()) if due else None

    async def expand_if_due(self, pod: v1.Pod, volume: ReadOnlyObject) -> None:
        """Expand the volume if a check is due and its claim has grown.

        A failure is reported and does not affect the pod.
        """
        key = meta.uid(pod), volume["name"]
        name, due = self._polled.get(key, ("", 0.0))
        if not name or current_world().monotonic() < due:
            return
        self._polled[key] = name, current_world().monotonic() + _POLL_SECONDS
        try:
            claim = await self._claims.get(name, meta.namespace(pod))
            if volumes.needs_expansion(claim):
                await self._grow(pod, claim)
        except (ApiError, TransportError) as error:
            log.info("claim %s: %s", name, error_text(error))

    async def _grow(self, pod: v1.Pod, claim: Object) -> None:
        """Expand the file system once the resizer has grown the volume, and update the claim's status."""
        persistent_volume = await self._volumes.get(claim["spec"]["volumeName"])
        size = persistent_volume["spec"]["capacity"]["storage"]
        # If the claim has grown again since then, the resizer waits until the node has finished the first step.
        is_nodes_turn = (claim["status"].get("allocatedResourceStatuses") or {}).get("storage") in _NODE_STATUSES
        if not is_nodes_turn and volumes.size_of(persistent_volume["spec"]) < volumes.size_of(claim["spec"]):
            return  # the external resizer has not finished
        try:
            if not await self._csi.expand(pod, persistent_volume):
                return
        except VolumeError as error:
            text = f'MountVolume.NodeExpandVolume failed for volume "{meta.name(persistent_volume)}" : {error}'
            self._record_event(pod, "Warning", "VolumeResizeFailed", text)
            return
        await self._claims.update_status({**claim, "status": volumes.resized_status(claim, size)})
        node = pod["spec"].get("nodeName", "")
        text = f'MountVolume.NodeExpandVolume succeeded for volume "{meta.name(persistent_volume)}" {node}'
        for involved in (pod, claim):
            self._record_event(involved, "Normal", "FileSystemResizeSuccessful", text)
