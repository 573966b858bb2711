"""Online volume expansion: grows the file system after the driver's external resizer has grown the volume.

Upstream: ``NodeExpander`` in ``pkg/volume/util/operationexecutor``.
"""

import logging
from dataclasses import dataclass

from minik8s.api import volumes
from minik8s.apimachinery import meta, quantity, v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.kubelet.events import RecordEvent
from minik8s.kubelet.volumes.csi.volumes import CsiVolumes, Refused
from minik8s.kubelet.volumes.payload import VolumeError
from minik8s.kubelet.volumes.volumestate import held_by_sandbox
from minik8s.util.errors import error_text
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

#: Seconds between reads of a running pod's claims.
_POLL_SECONDS = 5.0
_NODE_STATUSES = ("NodeResizePending", "NodeResizeInProgress")
_INFEASIBLE = "NodeResizeInfeasible"
_INFEASIBLE_CODES = ("INVALID_ARGUMENT", "OUT_OF_RANGE", "NOT_FOUND")
_IN_USE_CODE = "FAILED_PRECONDITION"
_ERROR = "NodeResizeError"
_NOT_REQUIRED = "volume.kubernetes.io/node-expansion-not-required"


@dataclass(slots=True)
class _Use:
    """A pod's use of a claim. ``reported`` is the size whose expansion it was told that it cannot carry out."""

    claim: str
    readonly: bool
    due: float = 0.0
    reported: str = ""


@dataclass(slots=True)
class _NodeVolume:
    """What this node knows of a claim's volume. With ``needs_remount``, the driver does not expand it while in use."""

    size: quantity.Quantity
    users: set[str]
    needs_remount: bool = False


class VolumeExpander:
    """Polls the claims of running pods, and calls NodeExpandVolume for those that have grown."""

    def __init__(self, client: Client, csi: CsiVolumes, record_event: RecordEvent) -> None:
        self._claims = client.resource("v1", "persistentvolumeclaims")
        self._volumes = client.resource("v1", "persistentvolumes")
        self._csi = csi
        self._record_event = record_event
        self._uses: dict[tuple[str, str], _Use] = {}  # by pod UID and volume name
        self._on_node: dict[str, _NodeVolume] = {}  # by the claim's UID

    async def follow(self, pod: v1.Pod, volume: ReadOnlyObject, claim: str, *, readonly: bool) -> None:
        """Finish a pending expansion of ``claim``, which is mounted as the pod's ``volume``, and poll it from now on.

        Raises VolumeError if that fails, unless the pod runs already.
        """
        key = meta.uid(pod), volume["name"]
        use = _Use(claim, readonly)
        if volume["name"] not in held_by_sandbox(pod):
            try:
                await self._expand(pod, use)
            except (VolumeError, ApiError, TransportError) as error:
                raise VolumeError(f"failed while expanding volume: {error_text(error)}") from None
            use.due = current_world().monotonic() + _POLL_SECONDS
        self._uses[key] = use

    def forget(self, uid: str) -> None:
        self._uses = {key: use for key, use in self._uses.items() if key[0] != uid}
        for on_node in self._on_node.values():
            on_node.users.discard(uid)
        self._on_node = {claim: on_node for claim, on_node in self._on_node.items() if on_node.users}

    def next_refresh_in(self, uid: str) -> float | None:
        """Return the seconds until one of the pod's claims is to be checked, or None if it has none."""
        due = [use.due for (pod_uid, _volume), use in self._uses.items() if pod_uid == uid]
        return max(0.1, min(due) - current_world().monotonic()) if due else None

    async def expand_if_due(self, pod: v1.Pod, volume: ReadOnlyObject) -> None:
        """Expand the volume if a check is due and its claim has grown. A failure does not affect the pod."""
        use = self._uses.get((meta.uid(pod), volume["name"]))
        if use is None or current_world().monotonic() < use.due:
            return
        use.due = current_world().monotonic() + _POLL_SECONDS
        try:
            await self._expand(pod, use)
        except VolumeError as error:
            self._record_event(pod, "Warning", "VolumeResizeFailed", str(error))
        except (ApiError, TransportError) as error:
            log.info("claim %s: %s", use.claim, error_text(error))

    async def _expand(self, pod: v1.Pod, use: _Use) -> None:
        """Expand the file system if it is this node's turn. Raises VolumeError, ApiError or TransportError."""
        claim = await self._claims.get(use.claim, meta.namespace(pod))
        capacity = volumes.size_of({"capacity": claim["status"].get("capacity")})
        on_node = self._on_node.setdefault(meta.uid(claim), _NodeVolume(capacity, set()))
        on_node.users.add(meta.uid(pod))
        # Another node has finished the claim's expansion, but each one must grow its own mount.
        is_behind = on_node.size < capacity and _is_expanded_on_each_node(claim)
        if on_node.needs_remount or not (is_behind or volumes.needs_expansion(claim)):
            return
        persistent_volume = await self._volumes.get(claim["spec"]["volumeName"])
        is_pending = _awaits_node(claim, persistent_volume)
        if not (is_pending or is_behind):
            return
        size = persistent_volume["spec"]["capacity"]["storage"]
        subject = f'for volume "{meta.name(persistent_volume)}"'
        if use.readonly:
            if use.reported != size:
                text = f"MountVolume.NodeExpandVolume failed {subject} requested read-only file system"
                self._announce(pod, claim, "Warning", "FileSystemResizeFailed", text)
            use.reported = size
            return
        if not self._csi.can_expand(persistent_volume):
            on_node.size = capacity
            return
        if is_pending and _resize_status(claim) == "NodeResizePending":
            claim = await self._claims.update_status(_with_resize_status(claim, "NodeResizeInProgress"))
        try:
            await self._csi.expand(pod, persistent_volume)
        except VolumeError as error:
            if isinstance(error, Refused):
                await self._record_refusal(claim, error)
                if error.code == _IN_USE_CODE:
                    on_node.needs_remount = True
                    return
            raise VolumeError(f"MountVolume.NodeExpandVolume failed {subject} : {error}") from None
        if is_pending or _other_conditions(claim) != (claim["status"].get("conditions") or []):
            claim = {**claim, "status": {**claim["status"], "conditions": _other_conditions(claim)}}
            status = volumes.resized_status(claim, size) if is_pending else claim["status"]
            await self._claims.update_status({**claim, "status": status})
        on_node.size = volumes.size_of(persistent_volume["spec"])
        text = f"MountVolume.NodeExpandVolume succeeded {subject} {pod['spec'].get('nodeName', '')}"
        self._announce(pod, claim, "Normal", "FileSystemResizeSuccessful", text)

    async def _record_refusal(self, claim: Object, error: Refused) -> None:
        """Give the claim the condition NodeResizeError. An infeasible expansion goes back to the resizer."""
        message = f"failed to expand pvc with {error}"
        updated = claim
        if error.code in _INFEASIBLE_CODES and _resize_status(claim):
            updated = _with_resize_status(claim, _INFEASIBLE)
        elif (meta.get_condition(claim, _ERROR) or {}).get("message") == message:
            return
        condition = {"type": _ERROR, "status": "True", "lastTransitionTime": meta.now_rfc3339(), "message": message}
        status = {**updated["status"], "conditions": [*_other_conditions(claim), condition]}
        await self._claims.update_status({**claim, "status": status})

    def _announce(self, pod: v1.Pod, claim: Object, type_: str, reason: str, message: str) -> None:
        for involved in (pod, claim):
            self._record_event(involved, type_, reason, message)


def _resize_status(claim: Object) -> str:
    return (claim["status"].get("allocatedResourceStatuses") or {}).get("storage", "")


def _with_resize_status(claim: Object, value: str) -> Object:
    statuses = {**claim["status"]["allocatedResourceStatuses"], "storage": value}
    return {**claim, "status": {**claim["status"], "allocatedResourceStatuses": statuses}}


def _other_conditions(claim: Object) -> list[Object]:
    return [condition for condition in claim["status"].get("conditions") or () if condition["type"] != _ERROR]


def _is_expanded_on_each_node(claim: Object) -> bool:
    return "ReadWriteMany" in claim["spec"].get("accessModes", ()) and _NOT_REQUIRED not in meta.annotations(claim)


def _awaits_node(claim: Object, persistent_volume: Object) -> bool:
    """Return whether the resizer has grown the volume, and the claim's status does not say so yet."""
    if not volumes.needs_expansion(claim) or _resize_status(claim) == _INFEASIBLE:
        return False
    # If the claim has grown again since then, the resizer waits until the node has finished the first step.
    has_grown = volumes.size_of(persistent_volume["spec"]) >= volumes.size_of(claim["spec"])
    return has_grown or _resize_status(claim) in _NODE_STATUSES
