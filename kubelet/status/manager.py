"""Tells the API server each pod's status: the last one wins, only what changed is sent, and a pod that is over is deleted there.

A status that only says "creating" waits a moment: most containers run by then, and one patch tells it all.
"""

import logging

from minik8s.apimachinery.meta import Object, set_condition
from minik8s.kubeclient import ApiError, Client, Controller, WorkQueue
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH
from minik8s.kubelet.container import spec
from minik8s.kubelet.status.conditions import BY_KUBELET

log = logging.getLogger(__name__)

PENDING_DELAY = 0.1
_KEYED = {"conditions": "type", "podIPs": "ip", "hostIPs": "ip"}


def status_patch(old: Object, new: Object) -> Object:
    """The strategic merge patch that turns the one status into the other; empty when they are the same."""
    patch: Object = {}
    for field in old.keys() | new.keys():
        before, after = old.get(field), new.get(field)
        if before == after:
            continue
        if field in _KEYED and before:
            if entries := _merged(before, after or [], _KEYED[field]):  # else they only stand in another order
                patch[field] = entries
        else:
            patch[field] = after
    return patch


def _merged(before: list[Object], after: list[Object], key: str) -> list[Object]:
    known = {entry[key]: entry for entry in before}
    kept = {entry[key] for entry in after}
    changed: list[Object] = []
    for entry in after:
        if entry != known.get(entry[key]):
            earlier = known.get(entry[key], {})
            changed.append({**{name: None for name in earlier if name not in entry}, **entry})
    return changed + [{"$patch": "delete", key: name} for name in known if name not in kept]


class StatusManager:
    def __init__(self, client: Client) -> None:
        self._pods = client.resource("v1", "pods")
        self._queue: WorkQueue[str] = WorkQueue("pod status", max_delay=10.0)
        self._loop = Controller("pod status", self._sync, workers=4, queue=self._queue)
        self._wanted: dict[str, tuple[Object, Object]] = {}  # uid -> (pod, status)
        self._known: dict[str, Object] = {}  # uid -> the status that the server has
        self._to_delete: dict[str, Object] = {}  # uid -> the pod to be deleted
        self._mirrors: dict[str, str] = {}  # uid of a static pod -> that of the pod which shows it, if any

    async def run(self) -> None:
        await self._loop.run()

    def get(self, uid: str) -> Object | None:
        """The status last set, whether or not it was sent."""
        found = self._wanted.get(uid)
        return found[1] if found else None

    def seen(self, pod: Object) -> None:
        """The server showed this pod: its status is what patches are made against."""
        if not spec.is_mirror(pod):
            self._known[pod["metadata"]["uid"]] = pod.get("status") or {}

    def set_mirror_pod(self, pod: Object, mirror: Object | None) -> None:
        """A static pod is told of through its mirror; while there is none, its status waits."""
        uid = pod["metadata"]["uid"]
        self._known[uid] = (mirror or {}).get("status") or {}
        self._mirrors[uid] = mirror["metadata"]["uid"] if mirror is not None else ""
        self._queue.add(uid)

    def set(self, pod: Object, status: Object) -> None:
        uid = pod["metadata"]["uid"]
        self._wanted[uid] = pod, status
        known = self._known.get(uid) or {}
        if not status_patch(known, status):
            return
        waiting = status.get("phase") == "Pending" and (known.get("phase") or "Pending") == "Pending"
        if waiting and not _is_urgent(status):
            self._queue.add_after(uid, PENDING_DELAY)
        else:
            self._queue.add(uid)

    def set_disruption_condition(self, pod: Object, message: str) -> None:
        """Who owns the pod may count that apart from failures of its own (Jobs do)."""
        status = dict(self.get(pod["metadata"]["uid"]) or pod.get("status") or {})
        status["conditions"] = [dict(c) for c in status.get("conditions") or ()]
        condition = {"type": "DisruptionTarget", "status": "True", "reason": BY_KUBELET, "message": message}
        set_condition(status, {**condition, "lastProbeTime": None})  # as the server shows it
        self.set(pod, status)

    def is_terminal_status_synced(self, uid: str) -> bool:
        """Whether the server knows how the pod ended."""
        status = self.get(uid)
        return status is None or (
            status["phase"] in ("Failed", "Succeeded") and not status_patch(self._known.get(uid) or {}, status)
        )

    def delete_pod(self, pod: Object) -> None:
        """Nothing of the pod is left here and its deletion was asked for: the object may go, after its last status."""
        self._to_delete[pod["metadata"]["uid"]] = pod
        self._queue.add(pod["metadata"]["uid"])

    def forget(self, uid: str) -> None:
        self._wanted.pop(uid, None)
        self._known.pop(uid, None)
        self._to_delete.pop(uid, None)
        self._mirrors.pop(uid, None)

    async def _sync(self, uid: str) -> None:
        try:
            await self._patch_status(uid)
            pod = self._to_delete.get(uid)
            if pod is not None:
                meta = pod["metadata"]
                await self._pods.delete(meta["name"], meta["namespace"], grace_period_seconds=0, uid=uid)
                self._to_delete.pop(uid, None)
        except ApiError as error:
            if error.not_found or (error.conflict and "uid" in error.message.lower()):
                self._to_delete.pop(uid, None)  # gone, or another pod of that name: nothing to tell of this one
                return
            raise

    async def _patch_status(self, uid: str) -> None:
        wanted = self._wanted.get(uid)
        shown_as = self._mirrors.get(uid, uid)
        if wanted is None or not shown_as:
            return
        pod, status = wanted
        patch = status_patch(self._known.get(uid) or {}, status)
        if not patch:
            return
        meta = pod["metadata"]
        answer = await self._pods.patch(
            meta["name"],
            {"metadata": {"uid": shown_as}, "status": patch},
            meta["namespace"],
            content_type=STRATEGIC_MERGE_PATCH,
            subresource="status",
        )
        if uid in self._known or uid in self._wanted:
            self._known[uid] = answer.get("status") or {}


def _is_urgent(status: Object) -> bool:
    """Whether a container waits for something that somebody should hear of now."""
    entries = (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ()))
    for entry in entries:
        reason = (entry["state"].get("waiting") or {}).get("reason")
        if reason not in (None, "ContainerCreating", "PodInitializing") or "running" in entry["state"]:
            return True
    return False
