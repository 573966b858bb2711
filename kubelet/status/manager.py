"""Sends pod statuses to the API server as minimal patches, and deletes fully terminated pods.

Only a pod's latest status is sent.

A Pending status whose containers are merely being created is delayed briefly: most containers are running by then,
so one patch is enough.
"""

import logging

from minik8s.api.pod import TERMINAL_PHASES
from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject, set_condition
from minik8s.kubeclient import ApiError, Client, Controller, ResourceClient, WorkQueue
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH
from minik8s.kubelet.container import spec
from minik8s.kubelet.metrics import operations
from minik8s.kubelet.status.conditions import BY_KUBELET

log = logging.getLogger(__name__)

PENDING_DELAY = 0.1
_MERGE_KEYS = {"conditions": "type", "podIPs": "ip", "hostIPs": "ip"}
_TOTALS = frozenset(("resources", "allocatedResources"))


def status_patch(old: ReadOnlyObject, new: ReadOnlyObject) -> Object:
    """Return the strategic merge patch from the ``old`` status to the ``new``; empty if they are equal."""
    patch: Object = {}
    for field in old.keys() | new.keys():
        before = old.get(field)
        after = new.get(field)
        if before == after:
            continue
        if field in _MERGE_KEYS and before:
            if entries := _keyed_list_patch(before, after or [], _MERGE_KEYS[field]):  # else only their order differs
                patch[field] = entries
        else:
            patch[field] = after
    # The totals never change alone. They only seem to if the server rewrites them or, before v1.36, drops them.
    return {} if patch.keys() <= _TOTALS else patch


def _keyed_list_patch(before: list[Object], after: list[Object], key: str) -> list[Object]:
    known = {entry[key]: entry for entry in before}
    current_keys = {entry[key] for entry in after}
    changed: list[Object] = []
    for entry in after:
        if entry != known.get(entry[key]):
            earlier = known.get(entry[key], {})
            changed.append({**{name: None for name in earlier if name not in entry}, **entry})
    return changed + [{"$patch": "delete", key: name} for name in known if name not in current_keys]


class StatusManager:
    """Holds each pod's latest status, and syncs it to the API server, ``workers`` pods at a time."""

    def __init__(self, client: Client, *, workers: int = 4) -> None:
        self._pods: ResourceClient[v1.Pod] = client.resource("v1", "pods")
        self._queue: WorkQueue[str] = WorkQueue("pod status", max_delay=10.0)
        self._loop = Controller("pod status", self._sync, workers=workers, queue=self._queue)
        self._latest: dict[str, tuple[v1.Pod, v1.PodStatus]] = {}  # uid -> (pod, status)
        self._known: dict[str, v1.PodStatus] = {}  # uid -> the status that the server has
        self._versions: dict[str, str] = {}  # uid -> the resourceVersion that the watch brought last
        self._annotations: dict[str, dict[str, str]] = {}  # uid -> those that go with its status
        self._to_delete: dict[str, v1.Pod] = {}  # uid -> the pod to be deleted
        self._mirrors: dict[str, str] = {}  # static pod UID -> mirror pod UID, or "" if it has none

    async def run(self) -> None:
        await self._loop.run()

    def get(self, uid: str) -> v1.PodStatus | None:
        """Return the latest status set for a pod, whether or not it has been sent."""
        _pod, status = self._latest.get(uid, (None, None))
        return status

    def seen(self, pod: v1.Pod) -> None:
        """Record the server's copy of a pod's status, the base of later patches."""
        if not spec.is_mirror(pod):
            self._known[pod["metadata"]["uid"]] = pod.get("status") or {}
            self._versions[pod["metadata"]["uid"]] = pod["metadata"].get("resourceVersion", "")

    def set_mirror_pod(self, pod: v1.Pod, mirror: v1.Pod | None) -> None:
        """Set the mirror pod that receives a static pod's status. While there is none, the status is held back."""
        uid = pod["metadata"]["uid"]
        self._known[uid] = (mirror.get("status") if mirror else None) or {}
        self._mirrors[uid] = mirror["metadata"]["uid"] if mirror is not None else ""
        self._queue.add(uid)

    def set(self, pod: v1.Pod, status: v1.PodStatus) -> None:
        """Store a pod's latest status, and queue a patch if it differs from the server's."""
        uid = pod["metadata"]["uid"]
        known = self._known.get(uid) or {}
        operations().count_terminations(self.get(uid) or known, status)
        self._latest[uid] = pod, status
        if not status_patch(known, status):
            return
        waiting = status.get("phase") == "Pending" and (known.get("phase") or "Pending") == "Pending"
        if waiting and not _is_urgent(status):
            self._queue.add_after(uid, PENDING_DELAY)
        else:
            self._queue.add(uid)

    def send_now(self, uid: str) -> None:
        """Send a pod's latest status, if it differs from the server's, without ``PENDING_DELAY``."""
        self._queue.add(uid)

    def annotate(self, uid: str, annotations: dict[str, str]) -> None:
        """Send annotations with the pod's next status patches, so that no reader sees the status without them."""
        self._annotations[uid] = annotations

    def set_disruption_condition(self, pod: v1.Pod, message: str) -> None:
        """Add the DisruptionTarget condition, which lets owners such as Jobs tell a disruption from a failure."""
        status = (self.get(pod["metadata"]["uid"]) or pod.get("status") or {}).copy()
        status["conditions"] = [c.copy() for c in status.get("conditions") or ()]
        condition: v1.Condition = {
            "type": "DisruptionTarget",
            "status": "True",
            "reason": BY_KUBELET,
            "message": message,
        }
        if generation := pod["metadata"].get("generation"):
            condition["observedGeneration"] = generation
        set_condition(status, {**condition, "lastProbeTime": None})  # the server returns this field as null
        self.set(pod, status)

    def is_synced(self, uid: str) -> bool:
        """Return whether the API server has the pod's latest status."""
        status = self.get(uid)
        return status is None or not status_patch(self._known.get(uid) or {}, status)

    def is_terminal_status_synced(self, uid: str) -> bool:
        """Return whether the API server has the pod's terminal status."""
        status = self.get(uid)
        return status is None or (status["phase"] in TERMINAL_PHASES and self.is_synced(uid))

    def delete_pod(self, pod: v1.Pod) -> None:
        """Queue the final deletion of a terminated pod from the API server, after its last status is sent.

        The pod must already have a ``deletionTimestamp``.
        """
        self._to_delete[pod["metadata"]["uid"]] = pod
        self._queue.add(pod["metadata"]["uid"])

    def forget(self, uid: str) -> None:
        self._latest.pop(uid, None)
        self._known.pop(uid, None)
        self._versions.pop(uid, None)
        self._annotations.pop(uid, None)
        self._to_delete.pop(uid, None)
        self._mirrors.pop(uid, None)

    async def _sync(self, uid: str) -> None:
        try:
            # Read first: a deletion requested during the patch comes with a newer status, which the next sync sends.
            pod = self._to_delete.get(uid)
            await self._patch_status(uid)
            if pod is not None:
                meta = pod["metadata"]
                await self._pods.delete(meta["name"], meta["namespace"], grace_period_seconds=0, uid=uid)
                self._to_delete.pop(uid, None)
        except ApiError as error:
            if error.not_found or (error.conflict and "uid" in error.message.lower()):
                self._to_delete.pop(uid, None)  # deleted, or replaced by another pod of that name
                return
            raise

    async def _patch_status(self, uid: str) -> None:
        """Send the difference between a pod's latest status and the server's, to its mirror pod if it is static."""
        latest = self._latest.get(uid)
        api_uid = self._mirrors.get(uid, uid)
        if latest is None or not api_uid:
            return
        pod, status = latest
        patch = status_patch(self._known.get(uid) or {}, status)
        if not patch:
            return
        meta = pod["metadata"]
        metadata: Object = {"uid": api_uid}
        if annotations := self._annotations.get(uid):
            metadata["annotations"] = annotations
        response = await self._pods.patch(
            meta["name"],
            {"metadata": metadata, "status": patch},
            meta["namespace"],
            content_type=STRATEGIC_MERGE_PATCH,
            subresource="status",
        )
        # The watch may have been faster than this response, and may even have brought somebody's later write.
        watched_version = self._versions.get(uid, "")
        written_version = response["metadata"].get("resourceVersion", "")
        is_tracked = uid in self._known or uid in self._latest
        is_newer = not watched_version or (len(watched_version), watched_version) < (
            len(written_version),
            written_version,
        )
        if is_tracked and is_newer:
            self._known[uid] = response.get("status") or {}


def _is_urgent(status: v1.PodStatus) -> bool:
    """Return whether a status must be sent at once: a container is running, or waiting because of an error."""
    entries = (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ()))
    for entry in entries:
        reason = (entry["state"].get("waiting") or {}).get("reason")
        if reason not in (None, "ContainerCreating", "PodInitializing") or "running" in entry["state"]:
            return True
    return False
