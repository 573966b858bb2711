"""The attach/detach controller: creates and deletes VolumeAttachments, and reports the attached volumes in each Node's
status.

Its work queue has one key per CSI volume, and one key per node for updates of ``status.volumesAttached``.
PersistentVolumes with the same driver and handle are one volume, and share their attachments.
"""

import asyncio
import re
from typing import override

from minik8s.api.pod import is_terminal
from minik8s.api.volumes import claims_of
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.componentbase.process import first_failure
from minik8s.controllers.attachdetach import plan
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util import pods
from minik8s.controllers.volumeprotection import index_claims
from minik8s.kubeclient import ApiError, Informer, ResourceClient
from minik8s.kubeclient.informer import without_managed_fields

#: Prefix of node keys; a volume name cannot contain a slash.
_NODE_KEY_PREFIX = "node/"
#: With this annotation, a kubelet leaves the attaching of volumes to this controller.
_MANAGED = "volumes.kubernetes.io/controller-managed-attach-detach"
_GENERATED_NAME = re.compile("csi-[0-9a-f]{64}")
_CONTAINER_STATUSES = ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses")


class AttachDetachController(BaseController):
    """Creates and deletes VolumeAttachments. Starts its watches only when the first CSI volume appears: most clusters
    have none.
    """

    name = "persistentvolume-attach-detach-controller"
    shares_cache = True  # it never modifies a cached object
    workers = 1  # two workers could attach a single-node volume to two nodes

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.pods: Informer[v1.Pod] = self.watch("v1", "pods")
        self._pod_index = self.watch_pods()
        self.nodes: Informer[v1.Node] = self.watch("v1", "nodes")
        self.claims = self.watch("v1", "persistentvolumeclaims")
        self.volumes = self.watch("v1", "persistentvolumes")
        index_claims(self.pods)
        self.volumes.add_index("handle", lambda volume: [plan.unique_name(volume)] if "csi" in volume["spec"] else [])
        self.attachments_api = self.client.resource("storage.k8s.io/v1", "volumeattachments")
        self.nodes_api: ResourceClient[v1.Node] = self.client.resource("v1", "nodes")
        drivers = self.client.resource("storage.k8s.io/v1", "csidrivers")
        self.attachments = Informer(self.attachments_api, transform=without_managed_fields)
        self.drivers = Informer(drivers, transform=without_managed_fields)
        self.attachments.add_index("volume", lambda attachment: [_volume_name(attachment)])
        self.attachments.add_index("node", lambda attachment: [attachment["spec"]["nodeName"]])
        self.events = context.recorder("attachdetach-controller")
        self._has_csi_volumes = asyncio.Event()
        self._unused_since: dict[tuple[str, str], float] = {}  # (volume, node) -> unused since
        self._last_events: dict[str, dict[str, str]] = {}  # volume -> pod uid -> last event message
        self._created: dict[str, Object] = {}  # created attachments that the cache may not show yet
        self._deleted: set[str] = set()  # deleted attachments that the cache may still show
        self._deleted_nodes: dict[str, v1.Node] = {}  # those that still have attachments, without their conditions
        self._managed_nodes: set[str] = set()  # as upstream, one that loses its annotation stays until a restart
        self.volumes.on_any(self._volume_changed)
        self.pods.on_any(self._pod_changed)
        self.claims.on_any(self._claim_changed)
        self.nodes.on(self._node_added, self._node_updated, self._node_deleted)
        self.attachments.on_any(self._attachment_changed)
        self.drivers.on_any(lambda driver: self._enqueue_all())

    @override
    async def run(self) -> None:
        await self._has_csi_volumes.wait()
        self.informers += [self.attachments, self.drivers]
        await first_failure(self.attachments.run(), self.drivers.run(), super().run())

    # --- event handlers

    def _volume_changed(self, volume: Object) -> None:
        if "csi" in volume["spec"]:
            self._has_csi_volumes.set()
            for name in self._names(volume):
                self.queue.add(name)

    def _claim_changed(self, claim: Object) -> None:
        if self._has_csi_volumes.is_set() and claim["spec"].get("volumeName"):
            self.queue.add(claim["spec"]["volumeName"])

    def _pod_changed(self, pod: v1.Pod) -> None:
        if not self._has_csi_volumes.is_set():
            return
        for name in claims_of(pod).values():
            if (claim := self.claims.get(f"{meta.namespace(pod)}/{name}")) is not None:
                self._claim_changed(claim)

    def _node_deleted(self, node: v1.Node) -> None:
        """Remember what the node had mounted: its machine may still be writing, so it counts as an unready node."""
        self._managed_nodes.discard(meta.name(node))
        if self.attachments.by_index("node", meta.name(node)):
            in_use = (node.get("status") or {}).get("volumesInUse") or []
            self._deleted_nodes[meta.name(node)] = {**node, "status": {"volumesInUse": in_use}}
        self._node_changed(node)

    def _node_added(self, node: v1.Node) -> None:
        self._deleted_nodes.pop(meta.name(node), None)
        if _MANAGED in meta.annotations(node):
            self._managed_nodes.add(meta.name(node))
        if self._has_csi_volumes.is_set():
            self._node_changed(node)
            for pod in self._pod_index.on_node(meta.name(node)):
                self._pod_changed(pod)

    def _node_updated(self, old: v1.Node, new: v1.Node) -> None:
        if _MANAGED in meta.annotations(new) and meta.name(new) not in self._managed_nodes:
            self._node_added(new)
        elif self._has_csi_volumes.is_set() and _attachment_inputs(old) != _attachment_inputs(new):
            self._node_changed(new)

    def _node_changed(self, node: v1.Node) -> None:
        for attachment in self.attachments.by_index("node", meta.name(node)):
            self.queue.add(_volume_name(attachment))
        if self._has_csi_volumes.is_set():
            self.queue.add(f"{_NODE_KEY_PREFIX}{meta.name(node)}")

    def _attachment_changed(self, attachment: Object) -> None:
        self._created.pop(meta.name(attachment), None)
        if self.attachments.get(meta.name(attachment)) is None:
            self._deleted.discard(meta.name(attachment))
        if not self.attachments.by_index("node", attachment["spec"]["nodeName"]):
            self._deleted_nodes.pop(attachment["spec"]["nodeName"], None)
        self.queue.add(_volume_name(attachment))
        self.queue.add(f"{_NODE_KEY_PREFIX}{attachment['spec']['nodeName']}")

    def _enqueue_all(self) -> None:
        for volume in self.volumes.list():
            self._volume_changed(volume)

    # --- sync of one volume

    @override
    async def reconcile(self, key: str) -> None:
        if key.startswith(_NODE_KEY_PREFIX):
            await self._update_node_status(key.removeprefix(_NODE_KEY_PREFIX))
            return
        volume = self.volumes.get(key)
        names = [key] if volume is None else self._names(volume)
        if key != names[0]:
            self.queue.add(names[0])
            return
        users = self._users(volume) if volume is not None and self._requires_attachment(volume) else {}
        attachments = self._attachments_by_node(names)
        # A Node that is not managed gets no new attachment, but its pods keep those that they use.
        users = {name: using for name, using in users.items() if name in self._managed_nodes or name in attachments}
        nodes = {name: node for name in (*users, *attachments) if (node := self.nodes.get(name)) is not None}
        nodes |= {name: self._deleted_nodes[name] for name in attachments if name in self._deleted_nodes}
        attachment_names = {node: meta.name(attachment) for node, attachment in attachments.items()}
        unused_seconds = self._unused_seconds(key, attachments.keys() - users.keys())
        actions = plan.plan(volume, users, attachment_names, nodes, unused_seconds)

        for node_name in actions.detach:
            await self._detach(attachments[node_name])
        if actions.held:
            self.queue.add_after(key, plan.FORCE_SECONDS / 10)
        self._prune_event_history(key, users)
        if volume is None:
            return

        for node_name in actions.attach:
            await self._attach(self._used_by(users[node_name][0], volume), node_name)
        for node_name in actions.refused:
            self._record_multi_attach_error(volume, node_name, users, attachments)
        for node_name, attachment in attachments.items():
            self._record_attach_error(volume, users.get(node_name, []), attachment)

    def _names(self, volume: Object) -> list[str]:
        """Return the sorted names of the PersistentVolumes with this one's handle. The first is their sync's key."""
        same = self.volumes.by_index("handle", plan.unique_name(volume)) if "csi" in volume["spec"] else []
        return sorted({meta.name(volume), *map(meta.name, same)})

    def _used_by(self, pod: v1.Pod, volume: Object) -> Object:
        """Return the PersistentVolume through which the pod uses this volume."""
        keys = {f"{meta.namespace(pod)}/{name}" for name in claims_of(pod).values()}
        same = self.volumes.by_index("handle", plan.unique_name(volume))
        return next((each for each in same if _claim_key(each) in keys), volume)

    def _attachments_by_node(self, names: list[str]) -> dict[str, Object]:
        """Return this controller's attachments of these PersistentVolumes, including new ones that are not cached."""
        attachments = [attachment for attachment in self._created.values() if _volume_name(attachment) in names]
        attachments += [attachment for name in names for attachment in self.attachments.by_index("volume", name)]
        return {attachment["spec"]["nodeName"]: attachment for attachment in filter(_is_ours, attachments)}

    def _requires_attachment(self, volume: Object) -> bool:
        if "csi" not in volume["spec"]:
            return False
        driver = self.drivers.get(volume["spec"]["csi"]["driver"])
        return driver is None or bool(driver["spec"].get("attachRequired", True))

    def _users(self, volume: Object) -> dict[str, list[v1.Pod]]:
        """Return the pods that use the volume, grouped by node."""
        pods_by_node: dict[str, list[v1.Pod]] = {}
        for each in filter(self._is_bound, self.volumes.by_index("handle", plan.unique_name(volume))):
            for pod in self.pods.by_index("claim", _claim_key(each)):
                if pods.node_name(pod) and not _is_terminated(pod):
                    pods_by_node.setdefault(pods.node_name(pod), []).append(pod)
        return pods_by_node

    def _is_bound(self, volume: Object) -> bool:
        """Return whether the volume and its claim refer to each other."""
        claim = self.claims.get(_claim_key(volume))
        if claim is None or meta.uid(claim) != volume["spec"]["claimRef"].get("uid"):
            return False
        return bool(claim["spec"].get("volumeName") == meta.name(volume))

    def _unused_seconds(self, volume: str, nodes: set[str]) -> dict[str, float]:
        """Return, for each of these nodes, how many seconds the volume has been unused there."""
        now = self._steady_clock()
        for name, node in list(self._unused_since):
            if name == volume and node not in nodes:
                del self._unused_since[name, node]
        return {node: now - self._unused_since.setdefault((volume, node), now) for node in nodes}

    async def _attach(self, volume: Object, node: str) -> None:
        try:
            attachment = await self.attachments_api.create(plan.attachment(volume, node))
            self._deleted.discard(meta.name(attachment))
            if self.attachments.get(meta.name(attachment)) is None and not self.attachments.has_passed(attachment):
                self._created[meta.name(attachment)] = attachment
            self.attachments.expect(attachment, self._attachment_changed)
        except ApiError as error:
            if not error.already_exists:
                raise

    async def _detach(self, attachment: Object) -> None:
        """Delete the attachment, after removing it from the node's status so that the kubelet stops mounting it."""
        if meta.is_deleting(attachment):
            return
        self._deleted.add(meta.name(attachment))
        await self._update_node_status(attachment["spec"]["nodeName"])
        try:
            await self.attachments_api.delete(meta.name(attachment), uid=meta.uid(attachment))
        except ApiError as error:
            if not error.not_found:
                raise

    # --- events

    def _record_multi_attach_error(
        self, volume: Object, node: str, users: dict[str, list[v1.Pod]], attachments: dict[str, Object]
    ) -> None:
        other_pods = [pod for other in attachments for pod in users.get(other, [])]
        for pod in users[node]:
            if self._last_events.get(meta.name(volume), {}).get(meta.uid(pod), "").startswith("Multi-Attach"):
                continue  # upstream reports it once, also when the other pods go
            name = meta.name(self._used_by(pod, volume))
            self._record_event(pod, volume, f'Multi-Attach error for volume "{name}" {_blockers(pod, other_pods)}')

    def _record_attach_error(self, volume: Object, users: list[v1.Pod], attachment: Object) -> None:
        error = ((attachment.get("status") or {}).get("attachError") or {}).get("message")
        if not error:
            return
        for pod in users:
            name = _volume_name(attachment)
            self._record_event(pod, volume, f'AttachVolume.Attach failed for volume "{name}" : {error}')

    def _prune_event_history(self, volume: str, users: dict[str, list[v1.Pod]]) -> None:
        """Drop the event history of pods that no longer use the volume."""
        user_uids = {meta.uid(pod) for node_pods in users.values() for pod in node_pods}
        history = {uid: message for uid, message in self._last_events.pop(volume, {}).items() if uid in user_uids}
        if history:
            self._last_events[volume] = history

    def _record_event(self, pod: v1.Pod, volume: Object, message: str, *, succeeded: bool = False) -> None:
        """Record an attach event on the pod, unless it repeats the last one."""
        last_messages = self._last_events.setdefault(self._names(volume)[0], {})
        if last_messages.get(meta.uid(pod)) == message:
            return
        last_messages[meta.uid(pod)] = message
        if succeeded:
            self.events.event(pod, "Normal", "SuccessfulAttachVolume", message)
        else:
            self.events.event(pod, "Warning", "FailedAttachVolume", message)

    # --- node status

    async def _update_node_status(self, name: str) -> None:
        """Update the node's ``status.volumesAttached``, which lists the volumes that its kubelet may mount."""
        node = self.nodes.get(name)
        if node is None:
            return
        attached = []
        for attachment in filter(_is_ours, self.attachments.by_index("node", name)):
            volume = self.volumes.get(_volume_name(attachment))
            ready = (attachment.get("status") or {}).get("attached") and not meta.is_deleting(attachment)
            if ready and volume is not None and "csi" in volume["spec"] and meta.name(attachment) not in self._deleted:
                attached.append(volume)
        wanted = sorted(plan.unique_name(volume) for volume in attached)
        reported = {entry["name"] for entry in (node.get("status") or {}).get("volumesAttached") or ()}
        if set(wanted) != reported:
            entries = [{"name": entry, "devicePath": ""} for entry in wanted]
            await self.nodes_api.patch(name, {"status": {"volumesAttached": entries}}, subresource="status")
        for volume in attached:
            if plan.unique_name(volume) not in reported:
                for pod in self._users(volume).get(name, []):
                    self._record_event(
                        pod, volume, f'AttachVolume.Attach succeeded for volume "{meta.name(volume)}" ', succeeded=True
                    )


def _claim_key(volume: Object) -> str:
    reference = volume["spec"].get("claimRef") or {}
    return f"{reference.get('namespace')}/{reference.get('name')}"


def _is_terminated(pod: v1.Pod) -> bool:
    """Return whether the pod has finished, or is being deleted and has no running container."""
    if not meta.is_deleting(pod):
        return is_terminal(pod)
    status: ReadOnlyObject = pod.get("status") or {}
    states = [container.get("state") or {} for field in _CONTAINER_STATUSES for container in status.get(field) or ()]
    return is_terminal(pod) or all("terminated" in state or "waiting" in state for state in states)


def _blockers(pod: v1.Pod, others: list[v1.Pod]) -> str:
    """Say which of the ``others`` keep a volume from the pod. Those of other namespaces are only counted."""
    if not others:
        return "Volume is already exclusively attached to one node and can't be attached to another"
    names = sorted(meta.name(other) for other in others if meta.namespace(other) == meta.namespace(pod))
    parts = [f"pod(s) {', '.join(names)}"] if names else []
    if foreign := len(others) - len(names):
        parts.append(f"{foreign} pod(s) in different namespaces")
    return f"Volume is already used by {' and '.join(parts)}"


def _volume_name(attachment: Object) -> str:
    return attachment["spec"]["source"].get("persistentVolumeName") or ""


def _is_ours(attachment: Object) -> bool:
    """Return whether a VolumeAttachment has a name that this controller generates. Others are left alone."""
    return _GENERATED_NAME.fullmatch(meta.name(attachment)) is not None


def _attachment_inputs(node: v1.Node) -> object:
    """Return the node fields that affect attachment, so that plain heartbeats can be ignored."""
    status = node.get("status") or {}
    return (
        status.get("volumesInUse"),
        status.get("volumesAttached"),
        node["spec"].get("taints"),
        meta.condition_is_true(node, "Ready"),
    )
